import { useQuery } from "@tanstack/react-query";
import { type ReactNode, useEffect, useEffectEvent, useState } from "react";
import { api, cache, ok, type Schema, useData } from "../api/client";
import { duration, t, time } from "../i18n";
import { ExecutionLink, Select, State, stateName } from "../ui/parts";
import { Value, visible } from "../ui/Value";
import type { Step } from "../workflow/graph";
import { type Run, stateOf, visitAt, visitsOf } from "./run";
import { isExpression, useEvaluated } from "./values";

const MAX_LINES = 200_000;

/** The part of the reference that explains a code. It is in the console, so that it fits the version of the server. */
async function explanationOf(code: string): Promise<string> {
  const sections = (await import("../../../docs/reference/errors.md?raw")).default.split(/^#+ /m);
  for (const parts = code.split("."); parts.length; parts.pop()) {
    const found = sections.findLast((it) =>
      it
        .slice(0, it.indexOf("\n"))
        .replace(/\.<[^`]*/g, "")
        .includes(`\`${parts.join(".")}\``),
    );
    if (found) return found.replace(/^.*|\*\*|`/g, "").replace(/\[([^\]]*)\]\([^)]*\)/g, "$1");
  }
  return "";
}

export function Failure({ error }: { error: Schema["ErrorBody"] }) {
  const help = useQuery({ queryKey: ["error", error.code], queryFn: () => explanationOf(error.code) }).data;
  return (
    <>
      <p className="notice bad">
        <code>{visible(error.code)}</code> {visible(error.message, 4_096)}
      </p>
      {help && <small lang="en">{help}</small>}
      <Value label={t("Details")} value={error.detail ?? undefined} />
    </>
  );
}

/** Changes one to two seconds after each event, when the scheduler has acted on it, and at most once a second. */
function useNews(run: Run): number {
  const [numbers, setNumbers] = useState({ seen: 0, shown: 0 });
  const advance = useEffectEvent(() => numbers.shown === run.number || setNumbers({ seen: run.number, shown: numbers.seen }));
  useEffect(() => {
    const timer = setInterval(advance, 1_000);
    return () => clearInterval(timer);
  }, []);
  return numbers.shown;
}

export function useFindings(run: Run, node?: string) {
  const enabled = !!run.accepted && !run.ended;
  const read = () => api.GET("/executions/{id}/explain", { params: { path: { id: run.id }, query: { node } } });
  const { data } = useData(["explain", run.id, node, useNews(run)], read, { every: node ? 5_000 : 60_000, enabled, keep: true });
  // An event that is newer than the answer takes precedence.
  return enabled ? (data?.findings ?? []).filter((it) => !visitAt(run, it.node)?.until) : [];
}

function Log({ run, node }: { run: Run; node: string }) {
  const queryKey = ["log", run.id, run.state];
  const queryFn = async () => {
    let log = cache.getQueryData<Schema["LogBody"]>(queryKey) ?? { lines: [] };
    while (log.lines.length < MAX_LINES) {
      const page = await ok(api.GET("/executions/{id}/logs", { params: { path: { id: run.id }, query: { after: log.next ?? "" } } }));
      if (!page.next) break;
      log = { next: page.next, lines: log.lines.concat(page.lines) };
    }
    return log;
  };
  const lines = useQuery({ queryKey, queryFn, refetchInterval: run.ended ? 0 : 2_000, structuralSharing: false }).data?.lines;
  return <Value label={t("Log")} isText fromEnd value={lines?.flatMap((it) => (it.node === node ? it.text : [])).join("\n")} />;
}

interface Props {
  run: Run;
  step: Step;
  path: string;
  onSelect(path: string): void;
  children: ReactNode;
}

export function StepDetails({ run, step, path, onSelect, children }: Props) {
  const visits = visitsOf(run, step);
  const visit = visitAt(run, path) ?? visits.find((it) => it.state === stateOf(run, step));
  const finding = useFindings(run, visit?.path ?? step.id).find((it) => it.node);
  const argument = useEvaluated(run, step, visit && step.fields.with, visit?.path);
  const isEvaluated = isExpression(step.fields.with) && argument && !argument.error;
  return (
    <>
      <div className="heading">
        <h2>{step.id}</h2>
        <State of={visit?.state ?? (finding && finding.reason !== "order" ? "WAITING" : stateOf(run, step))} />
      </div>
      {visits.length > 1 && (
        <Select
          label={t("Item or round")}
          value={visit?.path}
          options={visits.slice(0, 1_000).map((it) => [it.path, `${it.path} · ${stateName(it.state)}`])}
          onChange={(event) => onSelect(event.target.value)}
        />
      )}
      {finding && (
        <p className="notice warn" lang="en">
          {step.id} {visible(finding.text, 1_000)}
        </p>
      )}
      {visit?.error && <Failure error={visit.error} />}
      <div className="row">{children}</div>
      {visit?.called && (
        <p>
          {t("Execution")} <ExecutionLink id={visit.called} />
        </p>
      )}
      <Value
        label={t(isEvaluated ? "Argument, evaluated again with the data of this run" : "Argument as written")}
        value={isEvaluated ? argument.value : step.fields.with}
      />
      <Value label={t("Output")} value={visit?.output} execution={run.id} />
      {!!visit?.attempts.length && (
        <figure>
          <figcaption>{t("Attempts")}</figcaption>
          <ol>
            {visit.attempts.map((it) => (
              <li key={it.from}>
                {time(it.from)}, {it.until ? duration(it.until - it.from) : t("Running")}{" "}
                <code className="bad">{visible(it.error?.code ?? "")}</code>
              </li>
            ))}
          </ol>
        </figure>
      )}
      {["process", "task"].includes(step.type) && <Log run={run} node={step.id} />}
    </>
  );
}
