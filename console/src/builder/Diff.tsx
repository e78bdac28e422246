import { unifiedMergeView } from "@codemirror/merge";
import { EditorState } from "@codemirror/state";
import { EditorView } from "@codemirror/view";
import { useCallback } from "react";
import { t } from "../i18n";
import { code } from "./code";

export function Diff({ before, after }: { before: string; after: string }) {
  const mount = useCallback(
    (parent: HTMLDivElement) => {
      const changes = unifiedMergeView({ original: before, mergeControls: false, collapseUnchanged: {} });
      const phrases = EditorState.phrases.of({ "$ unchanged lines": t("Unchanged lines: {0}", "$") });
      const view = new EditorView({
        parent,
        doc: after,
        extensions: [code(t("Differences")), EditorState.readOnly.of(true), changes, phrases],
      });
      return () => view.destroy();
    },
    [before, after],
  );
  return before === after ? <p className="empty">{t("The texts are the same.")}</p> : <div className="card diff" ref={mount} />;
}
