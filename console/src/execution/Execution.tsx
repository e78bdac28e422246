import { useMemo, useState } from "react";
import { Link, useLocation, useSearchParams } from "wouter";
import { api, byId, ok, randomKey, statusOf, useData, useSource } from "../api/client";
import { Canvas } from "../canvas/Canvas";
import type { Look } from "../canvas/shapes";
import { count, duration, t, time } from "../i18n";
import { Answer, useApprovals } from "../pages/Approvals";
import { Act, Ask, type Values } from "../ui/actions";
import { ExecutionLink, Heading, Input, Problem, Select, STATES, State, Switch } from "../ui/parts";
import { summary, Value, visible } from "../ui/Value";
import { type Link as Edge, graphOf, keyOf, lineageOf, type Step } from "../workflow/graph";
import "./execution.css";
import { type Run, stateOf, useRun, visitsOf } from "./run";
import { Failure, StepDetails, useFindings } from "./StepDetails";
import { Timeline } from "./Timeline";

/** An execution with its graph. */
export function useExecution(id: string) {
  const run = useRun(id);
  // Only this request notices that it is unknown, rejected or deleted.
  const read = () => api.GET("/executions/{id}/explain", byId(id));
  const { data, error } = useData(["exists", id], read, { every: run.accepted ? 60_000 : 5_000 });
  const source = useSource(run.accepted?.workflow ?? undefined, run.accepted?.version ?? undefined).data;
  const graph = useMemo(() => source && graphOf(source.document), [source]);
  const gone = statusOf(error) === 404 ? new Error(t("This execution does not exist, or was deleted.")) : error;
  return { run, graph, error: gone, status: data?.findings[0]?.text };
}

function lookOf(run: Run, step: Step, waiting: Set<string>): Look {
  const state = stateOf(run, step) === "PENDING" && waiting.has(step.key) ? "WAITING" : stateOf(run, step);
  const [counts = {}, [first]] = [run.steps.get(step.key)?.counts, visitsOf(run, step)];
  const all = Object.values(counts).reduce((sum, it) => sum + it, 0);
  const more =
    all > 1
      ? t("{0} of {1}", count(counts[state] ?? 0), count(all))
      : first?.until && first.until > first.from && duration(first.until - first.from);
  return {
    tone: STATES[state]?.[0],
    note: (
      <>
        <State of={state} /> {more}
      </>
    ),
  };
}

function lookOfLink(run: Run, { from, to }: Edge): Look {
  const isIdle = [from, to].some((step) => ["PENDING", "SKIPPED"].includes(stateOf(run, step)));
  const output = visitsOf(run, from)[0]?.output;
  const isFirst = from.body.links.find((it) => it.from === from)?.to === to;
  return isIdle ? { tone: "idle" } : { tone: "good", note: output != null && isFirst && summary(output) };
}

function Rerun({ run, from }: { run: Run; from?: string }) {
  const [, navigate] = useLocation();
  const [key] = useState(randomKey);
  const own = run.accepted?.version ?? 0;
  const newest = useSource(run.accepted?.workflow ?? undefined).data?.version;
  const rerun = async ({ version }: Values) => {
    const params = { path: { id: run.id }, header: { "Idempotency-Key": key } };
    navigate(`/executions/${(await ok(api.POST("/executions/{id}/rerun", { params, body: { from, version: Number(version) } }))).id}`);
  };
  return (
    <Ask label={from ? t("Run again from {0}", from) : t("Run again")} run={rerun}>
      <p>{t("Earlier nodes keep their results, unless they have changed in the chosen version.")}</p>
      <Select key={newest} label={t("Version")} name="version" options={[...new Set([newest ?? own, own])].map(String)} />
    </Ask>
  );
}

function Controls({ run }: { run: Run }) {
  const ask = (action: "cancel" | "suspend", label: string) => (
    <Ask label={label} run={({ reason }) => ok(api.POST(`/executions/{id}/${action}`, { ...byId(run.id), body: { reason } }))}>
      <Input label={t("Reason")} name="reason" />
    </Ask>
  );
  if (run.ended) return run.state !== "COMPLETED" && <Rerun run={run} />;
  return (
    <>
      {run.state === "SUSPENDED" ? (
        <Act label={t("Resume")} run={() => ok(api.POST("/executions/{id}/resume", { ...byId(run.id), body: {} }))} />
      ) : (
        ask("suspend", t("Suspend"))
      )}
      {ask("cancel", t("Cancel"))}
    </>
  );
}

function Decisions({ id }: { id: string }) {
  const own = useApprovals().data?.filter((it) => it.execution === id) ?? [];
  return own.slice(0, 10).map((it) => (
    <div key={it.id} className="notice warn row spread">
      {visible(it.name ?? it.node)}
      <Answer approval={it} />
    </div>
  ));
}

export default function Execution({ id }: { id: string }) {
  const { run, graph, error, status } = useExecution(id);
  const [params, setParams] = useSearchParams();
  const [view, setView] = useState<"Graph" | "Timeline">("Graph");
  const findings = useFindings(run);
  const path = params.get("node") ?? "";
  const { accepted, ended } = run;
  if (!accepted || !graph)
    return (
      <>
        <Heading title={t("Execution")} />
        <Problem error={error} />
        <p className="muted">{status}</p>
      </>
    );
  const select = (node: string) => setParams(node ? { node } : {}, { replace: true });
  const step = graph.steps.get(keyOf(path));
  const waiting = new Set(findings.map((it) => keyOf(it.node)));
  const failed = [...graph.steps.values()].findLast((it) => it.id === ended?.error?.node);
  const [, kind, origin] = /^(rerun|execution):(\w{32})/.exec(accepted.startedBy ?? "") ?? [];
  const edit = `/workflows/${accepted.workflow}/edit?${new URLSearchParams({ run: id, node: step?.key ?? "" })}`;
  return (
    <>
      <Heading title={`${accepted.workflow}, ${t("version {0}", accepted.version ?? "")}`}>
        {kind === "rerun" && <Link href={`/executions/${origin}/compare/${id}`}>{t("Compare with the original")}</Link>}
        <Link href={edit} className="button">
          {t("Edit")}
        </Link>
        <Controls run={run} />
      </Heading>
      <p className="row">
        <span role="status">
          <State of={run.state} />
        </span>
        <small>
          {time(accepted.at)} · {duration((ended ? Date.parse(ended.at) : Date.now()) - Date.parse(accepted.at))} · {t("Started by")}{" "}
          {origin ? <ExecutionLink id={origin} /> : visible(accepted.startedBy ?? "")} · <code>{id}</code>
        </small>
      </p>
      <Problem error={error} />
      {findings.some((it) => it.reason === "approval") && <Decisions id={id} />}
      <Switch choices={["Graph", "Timeline"]} value={view} onChange={setView} />
      <div className="workspace">
        {view === "Graph" ? (
          <Canvas
            graph={graph}
            selected={keyOf(path)}
            onSelect={select}
            lookOf={(it) => lookOf(run, it, waiting)}
            lookOfLink={(it) => lookOfLink(run, it)}
          />
        ) : (
          <Timeline run={run} graph={graph} onSelect={select} />
        )}
        {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it */}
        <section className="panel" tabIndex={0} aria-label={t("Details")}>
          {step ? (
            <StepDetails key={step.key} run={run} step={step} path={path} onSelect={select}>
              {ended && <Rerun run={run} from={lineageOf(step).at(-1)?.id} />}
              <button type="button" onClick={() => select("")}>
                {t("Show the whole execution")}
              </button>
            </StepDetails>
          ) : (
            <>
              {ended?.error && <Failure error={ended.error} />}
              {failed && (
                <button type="button" onClick={() => select(failed.key)}>
                  {t("Show {0}", failed.id)}
                </button>
              )}
              {findings
                .filter((it) => !["running", "body", "loop"].includes(it.reason))
                .slice(0, 10)
                .map((it) => (
                  <p key={it.node} className="notice warn" lang="en">
                    {it.node || "The execution"} {visible(it.text, 1_000)}
                  </p>
                ))}
              <Value label={t("Input")} value={accepted.input} execution={id} />
              <Value label={t("Output")} value={ended?.output} execution={id} />
            </>
          )}
        </section>
      </div>
    </>
  );
}
