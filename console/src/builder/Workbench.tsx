// Palette, canvas, form and text of a draft.

import { useQuery } from "@tanstack/react-query";
import { useEffect, useMemo, useRef, useState } from "react";
import { Link, useLocation, useSearchParams } from "wouter";
import { api, byName, ok, useData, useSource } from "../api/client";
import { Canvas } from "../canvas/Canvas";
import { type Look, nameOf } from "../canvas/shapes";
import { useRun } from "../execution/run";
import { t } from "../i18n";
import { Run } from "../pages/Workflows";
import { Ask, Opener } from "../ui/actions";
import { Heading, Problem, STATES, State } from "../ui/parts";
import { useStore } from "../ui/store";
import { visible } from "../ui/Value";
import { add, canConnect, connect, type Edit, freeId, remove } from "../workflow/edits";
import type { Body, Link as Edge, Step } from "../workflow/graph";
import { Publish, type Tested, TestRun } from "./dialogs";
import { type Draft, drafts } from "./draft";
import { Editor, type Finding, keyAtLine, type Lines } from "./Editor";
import { Palette } from "./Palette";
import { StepForm } from "./StepForm";
import type { Language } from "./schema";
import { useSettled } from "./settled";

/** What the server says about a text. */
function useFindings(draft: Draft, text = "") {
  const body = useSettled(text, 250);
  const queryFn = async () => ({
    text: body,
    ...(await ok(api.POST("/workflows/validate", { body, bodySerializer: String, headers: { "Content-Type": "application/yaml" } }))),
  });
  const { data } = useQuery({ queryKey: ["validate", body], queryFn, enabled: !!body, gcTime: 0, placeholderData: (last) => last });
  const findings = useMemo(() => {
    const all: Finding[] = [
      ...(data?.problems ?? []).map((it) => ({ ...it, severity: "error" as const })),
      ...(data?.warnings ?? []).map((it) => ({ ...it, severity: "warning" as const })),
    ];
    return all.map((it) => ({ ...it, key: keyAtLine(draft, it.line ?? 0), tone: it.severity === "error" ? "bad" : "warn" }));
  }, [data, draft]);
  return { findings, isValid: !!data?.valid && data.text === text };
}

function useShortcuts(draft: Draft, search: React.RefObject<HTMLInputElement | null>) {
  useEffect(() => {
    const pressed = (event: KeyboardEvent) => {
      if ((event.target as Element).closest("input, textarea, select, dialog, .cm-editor")) return;
      if (event.code === "KeyZ" && (event.ctrlKey || event.metaKey)) event.shiftKey ? draft.history.redo() : draft.history.undo();
      else if (event.key === "/") search.current?.focus();
      else return;
      event.preventDefault();
    };
    addEventListener("keydown", pressed);
    return () => removeEventListener("keydown", pressed);
  }, [draft, search]);
}

const labelOf = (place: Step | Body | Edge) =>
  "steps" in place
    ? t("Add to {0}", nameOf(place))
    : "from" in place
      ? t("Add between {0} and {1}", place.from.id, place.to.id)
      : t("Add after {0}", place.id);
const keyOfLink = (link: Edge) => `${link.from.key} ${link.port} ${link.to.key}`;

export function Workbench({ draft, language }: { draft: Draft; language: Language }) {
  const view = useStore(draft.view);
  const { isSaved } = useStore(draft.status);
  const people = useStore(draft.people);
  const { name } = draft.record;
  const [params] = useSearchParams();
  const [, navigate] = useLocation();
  const published = useSource(name).data;
  // The key of a step, a body or a link.
  const [selected, select] = useState(params.get("node") ?? "");
  const [error, setError] = useState<Error>();
  const [tested, setTested] = useState<Tested>();
  const search = useRef<HTMLInputElement>(null);
  const editor = useRef<Lines>(null);
  const last = useData(["last run", name], () => api.GET("/executions", { params: { query: { workflow: name, limit: 1 } } }), { every: 0 });
  const run = useRun(params.get("run") ?? last.data?.executions[0]?.id);
  const { findings, isValid } = useFindings(draft, view?.text);
  useShortcuts(draft, search);
  useEffect(() => {
    draft.awareness.setLocalStateField("step", selected);
    const line = draft.view.value?.lines.get(selected)?.[0];
    if (line) editor.current?.show(line);
  }, [draft, selected]);
  if (!view?.graph.roots[0]) return <Heading title={name} />;

  const [{ graph }, step] = [view, view.graph.steps.get(selected)];
  const link = graph.steps.get(selected.split(" ")[2] ?? "")?.incoming.find((it) => keyOfLink(it) === selected);
  const place = step ?? graph.bodies.get(selected) ?? link ?? view.graph.roots[0];
  const isPublished = published?.text === view.text;

  function edit(edits: Edit[] | Error, next = selected): boolean {
    try {
      if (edits instanceof Error) throw edits;
      draft.edit(graph, edits);
      select(next);
      setError(undefined);
      return true;
    } catch (error) {
      setError(error as Error);
      return false;
    }
  }

  function addNode(at: Step | Body | Edge, type: string) {
    const id = freeId(graph, type);
    const body = "steps" in at ? at : "from" in at ? at.from.body : at.body;
    edit(add(graph, at, { id, ...language.palette().find((it) => it.name === type)?.fields }), body.key.replace(/#.*/, id));
  }

  function lookOf({ key, id }: Step): Look {
    const finding = findings.find((it) => it.key === key);
    const person = people.find((it) => it.step === key);
    const state = tested?.source === view?.text && tested?.result.nodes[id];
    if (person) return { tone: "busy", note: `✎ ${visible(person.name)}` };
    if (state) return { tone: STATES[state]?.[0], note: <State of={state} /> };
    return finding ? { tone: finding.tone, note: <span className={finding.tone}>⚠ {visible(finding.message)}</span> } : {};
  }

  async function discard() {
    await ok(api.DELETE("/drafts/{name}", byName(name)));
    drafts.delete(name);
    navigate("/workflows");
  }

  return (
    <>
      <Heading title={name}>
        {people.map((it) => (
          <bdi key={it.id} className="chip">
            ✎ {visible(it.name, 30)}
          </bdi>
        ))}
        <small role="status">
          {!isSaved ? t("Not saved yet") : isPublished ? t("Published as version {0}", published.version) : t("Draft saved")}
        </small>
        {params.has("run") && (
          <Link href={`/executions/${params.get("run")}?${new URLSearchParams({ node: params.get("node") ?? "" })}`}>
            {t("Back to the execution")}
          </Link>
        )}
        <button type="button" aria-label={t("Undo")} title={t("Undo")} onClick={() => draft.history.undo()}>
          ↶
        </button>
        <button type="button" aria-label={t("Redo")} title={t("Redo")} onClick={() => draft.history.redo()}>
          ↷
        </button>
        <Ask label={t("Discard")} run={discard}>
          <p>{t("The unpublished changes of all authors are lost.")}</p>
        </Ask>
        <Opener label={t("Test run")} disabled={!isValid}>
          {(close) => (
            <TestRun draft={draft} graph={graph} language={language} run={run} last={tested} onTested={setTested} onClose={close} />
          )}
        </Opener>
        <Run name={name} disabled={!isPublished} />
        <Opener label={t("Publish")} className="primary" disabled={!isValid || isPublished}>
          {(close) => <Publish draft={draft} onClose={close} />}
        </Opener>
      </Heading>
      <div className="workspace builder">
        <Palette ref={search} language={language} label={labelOf(place)} onAdd={(type) => addNode(place, type)} />
        <div className="column">
          <Canvas
            graph={graph}
            selected={selected}
            onSelect={select}
            lookOf={lookOf}
            canConnect={canConnect}
            onConnect={(from, port, to) => edit(connect(graph, from, port, to))}
            onRemove={(it) => edit(remove(graph, it), "")}
            onDrop={addNode}
            onAdd={(at) => {
              select("from" in at ? keyOfLink(at) : at.key);
              search.current?.focus();
            }}
          />
          <section className="findings" aria-label={t("Problems")} aria-live="polite">
            <Problem error={error} />
            {!view.document && (
              <p className="notice warn">
                {t(
                  isValid
                    ? "This format can only be edited as text."
                    : "The text cannot be read, so the graph shows its last readable state.",
                )}
              </p>
            )}
            {findings.map((it) => (
              <button type="button" key={`${it.line} ${it.column} ${it.message}`} onClick={() => editor.current?.show(it.line || 1, true)}>
                <span className={it.tone}>{t(it.severity === "error" ? "Error in line {0}" : "Warning in line {0}", it.line ?? "")}</span>{" "}
                <span lang="en">
                  {visible(it.message)} <small>{it.help}</small>
                </span>
              </button>
            ))}
            {isValid && !findings.length && <p className="good">✓ {t("No problems")}</p>}
          </section>
        </div>
        <div className="column">
          {step && <StepForm key={step.key} graph={graph} step={step} language={language} run={run} edit={edit} />}
          <Editor ref={editor} draft={draft} language={language} run={run} findings={findings} />
        </div>
      </div>
    </>
  );
}
