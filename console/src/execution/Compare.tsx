// Two runs side by side.

import { useState } from "react";
import { duration, t } from "../i18n";
import { ExecutionLink, Heading, Problem, State, Switch, Table } from "../ui/parts";
import { Value } from "../ui/Value";
import { useExecution } from "./Execution";
import { type Run, visitAt } from "./run";

const resultOf = (run: Run, path: string) => {
  const { state = "PENDING", error, output } = visitAt(run, path) ?? {};
  return path ? { state, value: error ?? output ?? undefined } : { state: run.state, value: run.accepted?.input };
};

function Side({ run, path }: { run: Run; path: string }) {
  const [{ state, value }, visit] = [resultOf(run, path), visitAt(run, path)];
  return (
    <div>
      <State of={state} /> <small>{visit?.until && duration(visit.until - visit.from)}</small>
      {!path && (
        <p>
          <ExecutionLink id={run.id} /> {run.accepted?.workflow}, {t("version {0}", run.accepted?.version ?? "")}
        </p>
      )}
      <Value label={t(!path ? "Input" : visit?.error ? "Error" : "Output")} value={value} execution={run.id} />
    </div>
  );
}

export default function Compare({ left, right }: { left: string; right: string }) {
  const first = useExecution(left);
  const second = useExecution(right);
  const [view, setView] = useState<"Differences" | "All">("Differences");
  const paths = [first, second].flatMap(({ run }) => [...run.steps.values()].flatMap((it) => [...it.visits.keys()]));
  const differs = (path: string) => JSON.stringify(resultOf(first.run, path)) !== JSON.stringify(resultOf(second.run, path));
  return (
    <>
      <Heading title={t("Compare")} />
      <Problem error={first.error ?? second.error} />
      <Switch choices={["Differences", "All"]} value={view} onChange={setView} />
      <Table
        rows={["", ...new Set(paths.filter((path) => view === "All" || differs(path)))]}
        id={String}
        columns={[
          ["Node", (path) => path || t("Execution")],
          ["First run", (path) => <Side run={first.run} path={path} />],
          ["Second run", (path) => <Side run={second.run} path={path} />],
        ]}
      />
    </>
  );
}
