// Testing and publishing a draft.

import { useState } from "react";
import { parse } from "yaml";
import { api, byName, ok, type Schema, statusOf, useSource } from "../api/client";
import { type Run, visitsOf } from "../execution/run";
import { t } from "../i18n";
import { useDrafts } from "../pages/Workflows";
import { Dialog, type Values } from "../ui/actions";
import { Input, State } from "../ui/parts";
import { Value, visible } from "../ui/Value";
import type { Graph } from "../workflow/graph";
import { inline } from "../workflow/splice";
import { textOf } from "../workflow/value";
import { Diff } from "./Diff";
import type { Draft } from "./draft";
import type { Language } from "./schema";

export function Publish({ draft, onClose }: { draft: Draft; onClose(): void }) {
  // What others type from now on is not in the diff, so it is not published.
  const [source] = useState(() => draft.text.toString());
  const { name } = draft.record;
  const found = useSource(name);
  const all = useDrafts();
  const newest = statusOf(found.error) === 404 ? undefined : found.data;
  const record = all.data?.drafts.find((it) => it.name === name) ?? draft.record;
  const base = newest?.version ?? 0;
  if (!found.isFetchedAfterMount || !all.isFetchedAfterMount) return null;
  return (
    <Dialog
      title={t("Publish")}
      onClose={onClose}
      run={() => ok(api.POST("/drafts/{name}/publish", { ...byName(name), body: { source, base } }))}
    >
      <p>
        {t("Authors")}: {visible(record.authors.join(", ") || draft.author)}
      </p>
      {base > record.base && (
        <label key={base} className="notice warn">
          <input type="checkbox" required /> {t("Version {0} was published after this draft began. Replace it as shown below.", base)}
        </label>
      )}
      <Diff before={newest?.text ?? ""} after={source} />
    </Dialog>
  );
}

export interface Tested {
  source: string;
  test: string;
  result: Schema["TestResult"];
}

/** Kinds of task that have no effect, and so need no mock. */
const HARMLESS = ["noop", "echo", "sleep", "fail"];

/** A test with the input and the outputs of a run. */
function testOf(graph: Graph, language: Language, run: Run): string {
  const steps = [...graph.steps.values()];
  const tasks = steps.filter(
    ({ type, fields }) =>
      fields.engine || ([...language.kinds, "task", "workflow"].includes(type) && !HARMLESS.includes(textOf(fields.kind))),
  );
  const short = (value: unknown, text = JSON.stringify(value ?? {})) => (text.length < 5_000 ? text : "{}");
  // The run only knows what `output` has made of a result.
  const mocks = new Map(
    tasks.map((it) => [it.id, `\n  ${it.id}: { output: ${short(it.fields.output ? {} : visitsOf(run, it)[0]?.output)} }`]),
  );
  const approvals = steps.filter((it) => it.type === "approval").map((it) => ({ node: it.id, decision: "approved" }));
  return `input: ${short(run.accepted?.input)}\nmocks:${[...mocks.values()].join("") || " {}"}\n${approvals.length ? `approvals: ${inline(approvals)}\n` : ""}`;
}

interface TestProps {
  draft: Draft;
  graph: Graph;
  language: Language;
  run: Run;
  last?: Tested;
  onTested(tested: Tested): void;
  onClose(): void;
}

export function TestRun({ draft, graph, language, run, last, onTested, onClose }: TestProps) {
  const source = draft.text.toString();
  const start = async ({ test = "" }: Values) =>
    onTested({ source, test, result: await ok(api.POST("/workflow-tests", { body: { source, test: parse(test) ?? {} } })) });
  const result = last?.source === source && last.result;
  return (
    <Dialog title={t("Test run")} run={start} onClose={onClose} stays>
      <Input
        label={t("Input and mocks")}
        name="test"
        rows={9}
        defaultValue={last?.test ?? testOf(graph, language, run)}
        hint={t("Nothing leaves the server, and waiting takes no time. A mock has an output or an error, as in the files of nova test.")}
      />
      {result && (
        <div role="status" className="stack">
          {result.state && <State of={result.state} />}
          {result.problems.length > 0 && <p className="notice bad">{visible(result.problems.join("\n"), 4_000)}</p>}
          <Value label={t("Output")} value={result.output ?? undefined} />
        </div>
      )}
    </Dialog>
  );
}
