import { Link } from "wouter";
import { api, type Schema, useData, usePauses, usePools, useTriggers } from "../api/client";
import { count, duration, type Text, t, time } from "../i18n";
import { Heading, Problem, Table, WorkflowLink } from "../ui/parts";
import { visible } from "../ui/Value";

type Usage = Schema["UsageBody"];

const MINUTE = 60_000;
const every = MINUTE;
const hourAgo = () => (Math.floor(Date.now() / MINUTE) - 59) * MINUTE;
const useUsage = (query: { step?: "minute"; total?: boolean }) => {
  const { data, ...rest } = useData(
    ["usage", query],
    () => api.GET("/usage", { params: { query: { from: new Date(hourAgo()).toISOString(), ...query } } }),
    { every },
  );
  return { ...rest, ...(data as Partial<Schema["UsageList"]>) };
};

function Chart({ minutes }: { minutes: Usage[] }) {
  const most = Math.max(1, ...minutes.map((it) => it.completed + it.failed));
  return (
    <figure className="card">
      <figcaption>{t("Completed and failed executions per minute, at most {0}", count(most))}</figcaption>
      <svg className="chart" viewBox={`0 0 60 ${most}`} preserveAspectRatio="none" role="img" aria-label={t("The last hour")}>
        {minutes.map(({ from, completed, failed }) => (
          <g key={from} transform={`translate(${(Date.parse(from) - hourAgo()) / MINUTE})`}>
            <title>{`${time(from)}\n${t("Completed")}: ${completed}\n${t("Failed")}: ${failed}`}</title>
            <rect className="busy" width={0.8} y={most - completed} height={completed} />
            <rect className="bad" width={0.8} y={most - completed - failed} height={failed} />
          </g>
        ))}
      </svg>
      <small className="row spread">
        <span>{time(hourAgo())}</span>
        {t("now")}
      </small>
    </figure>
  );
}

export function Dashboard() {
  const minutes = useUsage({ step: "minute", total: true });
  const workflows = useUsage({});
  const pools = usePools(every).data?.pools;
  const triggers = useTriggers(every).data?.triggers;
  const pauses = usePauses().data?.pauses;
  const sum = (field: "started" | "failed") => minutes.usage?.reduce((all, it) => all + it[field], 0);
  const tile = (label: Text, href: string, value: number | undefined, alarm: number, format: (value: number) => string = count) =>
    value !== undefined && (
      <Link href={href} className="card tile">
        <strong className={value >= alarm ? "bad" : ""}>{format(value)}</strong> {t(label)}
      </Link>
    );
  const failures = (it: Usage) => <Link href={`/executions?state=FAILED&workflow=${it.workflow}`}>{count(it.failed)}</Link>;
  const mean = (it: Usage, ended = it.completed + it.failed + it.cancelled) => ended > 0 && duration(it.wallMs / ended);
  return (
    <>
      <Heading title={t("Dashboard")}>
        {minutes.usage && <small>{t("As of {0}", time(minutes.dataUpdatedAt - (minutes.ageMs ?? 0)))}</small>}
      </Heading>
      <Problem error={minutes.error} />
      {pauses?.map((it) => (
        <p key={it.kind + it.name} className="notice warn">
          {t("Paused")}: {it.kind} {visible(`${it.name} ${it.reason && `(${it.reason})`}`)}
        </p>
      ))}
      <div className="tiles">
        {tile("Started in the last hour", "/executions?since=1", sum("started"), Infinity)}
        {tile("Failed in the last hour", "/executions?state=FAILED", sum("failed"), 1)}
        {tile("Oldest waiting task", "/pools", pools && Math.max(0, ...pools.map((it) => it.oldestMs)), MINUTE, duration)}
        {tile("Full pools", "/pools", pools?.filter((it) => it.queued && it.busy >= it.slots).length, 1)}
        {tile("Triggers with a problem", "/triggers", triggers?.filter((it) => it.problem && !it.lastExecution).length, 1)}
      </div>
      <Chart minutes={minutes.usage ?? []} />
      <h2>{t("The last hour")}</h2>
      <Table
        rows={workflows.usage?.toSorted((a, b) => b.failed - a.failed || b.started - a.started)}
        id={(it) => it.workflow}
        empty="Nothing has run. Create or start a workflow on the page Workflows."
        columns={[
          ["Workflow", (it) => <WorkflowLink name={it.workflow} />],
          ["Started", (it) => count(it.started)],
          ["Completed", (it) => count(it.completed)],
          ["Failed", failures],
          ["Mean duration", (it) => mean(it)],
        ]}
      />
    </>
  );
}
