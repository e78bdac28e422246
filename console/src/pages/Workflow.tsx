// A published workflow: its graph, its recent runs and its versions.

import { useMemo, useState } from "react";
import { Link, useLocation } from "wouter";
import { api, byName, ok, useData, useSource } from "../api/client";
import { Diff } from "../builder/Diff";
import { Canvas } from "../canvas/Canvas";
import { t, time } from "../i18n";
import { Ask } from "../ui/actions";
import { Heading, Problem, Select, STATES, Switch, stateName } from "../ui/parts";
import { Value } from "../ui/Value";
import { graphOf } from "../workflow/graph";
import { Pause } from "./Pause";
import { Run } from "./Workflows";

function Grid({ name }: { name: string }) {
  const { data, error } = useData(["grid", name], () => api.GET("/workflows/{name}/grid", byName(name)));
  if (!data?.runs.length) return error ? <Problem error={error} /> : <p className="empty">{t("There are none.")}</p>;
  const mark = (state?: string) =>
    state && (
      <span role="img" aria-label={stateName(state)} className={`state ${STATES[state]?.[0]}`}>
        {STATES[state]?.[1]}
      </span>
    );
  return (
    <div className="card">
      <table className="grid">
        <thead>
          <tr>
            <th>{t("Newest first")}</th>
            {data.runs.map((run) => (
              <th key={run.id}>
                <Link
                  href={`/executions/${run.id}`}
                  title={time(run.startedAt)}
                  aria-label={`${time(run.startedAt)} ${stateName(run.state)}`}
                >
                  {mark(run.state)}
                  <span className="unseen">{run.id}</span>
                </Link>
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {data.nodes.map((node, index) => (
            <tr key={node}>
              <th scope="row">{node}</th>
              {data.runs.map((run) => (
                <td key={run.id}>{mark(run.states[index])}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

function Versions({ name }: { name: string }) {
  const versions =
    useData(["versions", name], () => api.GET("/workflows/{name}/versions", byName(name)), { every: 0 }).data?.workflows ?? [];
  const [from = (versions[1] ?? versions[0])?.version, setFrom] = useState<number>();
  const [to = versions[0]?.version, setTo] = useState<number>();
  const older = useSource(name, from).data;
  const newer = useSource(name, to).data;
  const options = versions.map((it): [string, string] => [String(it.version), `${it.version} · ${time(it.createdAt)}`]);
  const restore = () =>
    ok(
      api.POST("/workflows", {
        params: { query: { base: versions[0]?.version } },
        body: older?.text ?? "",
        bodySerializer: String,
        headers: { "Content-Type": "application/yaml" },
      }),
    );
  return (
    <>
      <div className="row filters">
        <Select label={t("From version")} options={options} value={from ?? ""} onChange={(event) => setFrom(Number(event.target.value))} />
        <Select label={t("To version")} options={options} value={to ?? ""} onChange={(event) => setTo(Number(event.target.value))} />
        <Ask label={t("Publish version {0} again", from ?? "")} disabled={from === versions[0]?.version} run={restore} />
      </div>
      {older && newer && <Diff before={older.text} after={newer.text} />}
    </>
  );
}

export default function Workflow({ name }: { name: string }) {
  const { data, error } = useSource(name);
  const [, navigate] = useLocation();
  const [view, setView] = useState<"Graph" | "Recent runs" | "Versions">("Graph");
  const [selected, select] = useState("");
  const graph = useMemo(() => graphOf(data?.document), [data]);
  const step = graph.steps.get(selected);
  return (
    <>
      <Heading title={name}>
        <Link href={`/executions?workflow=${name}`}>{t("Executions")}</Link>
        <Ask label={t("Delete")} run={() => ok(api.DELETE("/workflows/{name}", byName(name))).then(() => navigate("/workflows"))}>
          <p>{t("Nothing can start {0} any more. Its executions continue.", name)}</p>
        </Ask>
        <Pause kind="workflow" name={name} />
        <Run name={name} />
        <Link href={`/workflows/${name}/edit`} className="button primary">
          {t("Edit")}
        </Link>
      </Heading>
      <Problem error={error} />
      <Switch choices={["Graph", "Recent runs", "Versions"]} value={view} onChange={setView} />
      {data && view === "Graph" && (
        <div className="workspace">
          <Canvas graph={graph} selected={selected} onSelect={select} />
          {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it */}
          <section className="panel" tabIndex={0} aria-label={t("Details")}>
            <Value label={step?.id ?? t("version {0}", data.version)} value={step?.fields ?? data.text} isText={!step} />
          </section>
        </div>
      )}
      {view === "Recent runs" && <Grid name={name} />}
      {view === "Versions" && <Versions name={name} />}
    </>
  );
}
