import { autocompletion, type CompletionContext } from "@codemirror/autocomplete";
import { defaultKeymap } from "@codemirror/commands";
import { lintGutter, setDiagnostics } from "@codemirror/lint";
import { searchKeymap } from "@codemirror/search";
import { EditorView, keymap } from "@codemirror/view";
import { type Ref, useEffect, useEffectEvent, useImperativeHandle, useRef } from "react";
import { yCollab, yUndoManagerKeymap } from "y-codemirror.next";
import type { Schema } from "../api/client";
import type { Run } from "../execution/run";
import { suggestionsFor } from "../execution/values";
import { t } from "../i18n";
import { summary } from "../ui/Value";
import { code } from "./code";
import type { Draft } from "./draft";
import type { Language } from "./schema";

export type Finding = Schema["Place"] & { severity: "error" | "warning" };

export interface Lines {
  show(line: number, focus?: boolean): void;
}

/** The innermost step that has a line. */
export const keyAtLine = (draft: Draft, line = 0) =>
  [...(draft.view.value?.lines ?? [])].findLast(([, [first, last]]) => first <= line && line <= last)?.[0] ?? "";

export function Editor({
  draft,
  language,
  run,
  findings,
  ref,
}: {
  draft: Draft;
  language: Language;
  run: Run;
  findings: Finding[];
  ref: Ref<Lines>;
}) {
  const parent = useRef<HTMLDivElement>(null);
  const editor = useRef<EditorView>(null);

  const complete = useEffectEvent((context: CompletionContext) => {
    const [line, word] = [context.state.doc.lineAt(context.pos), context.matchBefore(/[\w.]*/)];
    if (!word || !(word.text || context.explicit)) return null;
    const before = line.text.slice(0, word.from - line.from);
    const step = draft.view.value?.graph.steps.get(keyAtLine(draft, line.number) || keyAtLine(draft, line.number - 1));
    const fields = step
      ? [...language.properties(language.types.get(step.type)), ...language.arguments(step.fields)]
      : language.properties(language.named("Spec"));
    const key = /(\w+)"?:\s*"?$/.exec(before)?.[1];
    if (step && /\$\{[^}]*$|\b(when|test|until|while):[^,]*$/.test(before)) {
      return { from: word.from, options: suggestionsFor(run, step).map(([label, value]) => ({ label, detail: summary(value) })) };
    }
    const values =
      key === "type"
        ? [...language.types.keys()]
        : key === "kind" && step
          ? language.kinds
          : (fields.find((it) => it.name === key)?.choices ?? []);
    const keys = /(^|[-{,])\s*$/.test(before) ? fields.map((it) => ({ label: it.name, apply: `${it.name}: `, info: it.description })) : [];
    return { from: word.from, options: [...keys, ...values.map((it) => ({ label: String(it) }))] };
  });

  useEffect(() => {
    const extensions = [
      code(t("Text")),
      lintGutter(),
      autocompletion({ override: [complete], icons: false }),
      keymap.of([...yUndoManagerKeymap, ...defaultKeymap, ...searchKeymap]),
      yCollab(draft.text, draft.awareness, { undoManager: draft.history }),
    ];
    editor.current = new EditorView({ parent: parent.current ?? undefined, doc: draft.text.toString(), extensions });
    return () => editor.current?.destroy();
  }, [draft]);

  useEffect(() => {
    const state = editor.current?.state;
    if (!state) return;
    const marks = findings.map(({ line, column, severity, message, help }) => {
      const own = state.doc.line(Math.min(line || 1, state.doc.lines));
      const from = Math.min(own.to, own.from + (column || 1) - 1);
      return { from, to: state.wordAt(from)?.to ?? own.to, severity, message: [message, help].filter(Boolean).join("\n") };
    });
    editor.current?.dispatch(setDiagnostics(state, marks));
  }, [findings]);

  useImperativeHandle(ref, () => ({
    show(line, focus) {
      const view = editor.current;
      if (!view) return;
      const anchor = view.state.doc.line(Math.min(line, view.state.doc.lines)).from;
      view.scrollDOM.scrollTop = view.lineBlockAt(anchor).top - 40;
      if (!focus) return;
      view.dispatch({ selection: { anchor } });
      view.focus();
    },
  }));
  return <div className="editor" ref={parent} />;
}
