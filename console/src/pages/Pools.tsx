import { api, byName, namespace, ok, type Schema, useData, usePools } from "../api/client";
import { count, duration, t } from "../i18n";
import { Act, Ask, type Values } from "../ui/actions";
import { Heading, Input, Problem, State, Table } from "../ui/parts";
import { visible } from "../ui/Value";
import { Pause } from "./Pause";

type Pool = Schema["PoolBody"];

const slots = (busy: number, all: number) => (
  <span>
    <meter aria-label={t("Slots in use")} value={busy} max={all || 1} /> {t("{0} of {1}", count(busy), count(all))}
  </span>
);

function queueOf({ queued, workers, busy, slots, oldestMs }: Pool): string {
  if (!queued) return "0";
  const why = !workers
    ? "no worker takes tasks"
    : busy >= slots
      ? "all slots are in use"
      : oldestMs
        ? "no free worker offers their kind"
        : "a limit holds them back";
  return `${count(queued)}${oldestMs ? `, ${duration(oldestMs)}` : ""}: ${t(why)}`;
}

function Actions({ pool: { name, autoscale, size, workers, shares } }: { pool: Pool }) {
  const scale = (values: Values) => {
    const [min, max] = [Number(values.min), Number(values.max)];
    return ok(
      api.POST("/pools/{name}/size", { ...byName(name), body: min === max ? { size: min } : { autoscale: { ...autoscale, min, max } } }),
    );
  };
  const share = async ({ weight, limit }: Values) => {
    await ok(api.POST("/pools/{name}/weight", { ...byName(name), body: { namespace, weight: Number(weight) } }));
    await ok(api.POST("/pools/{name}/limit", { ...byName(name), body: { namespace, slots: limit ? Number(limit) : null } }));
  };
  return (
    <div className="row">
      <Ask label={t("Scale")} run={scale}>
        <p>{t("Between these numbers, the wanted size follows the backlog. The operator, KEDA or a webhook starts the workers.")}</p>
        <Input label={t("At least")} name="min" type="number" min={0} required defaultValue={autoscale?.min ?? size ?? workers} />
        <Input label={t("At most")} name="max" type="number" min={0} required defaultValue={autoscale?.max ?? size ?? workers} />
      </Ask>
      <Ask label={t("Set the share")} run={share}>
        <p>
          {t("Namespace")}: {namespace}
        </p>
        <Input label={t("Weight")} name="weight" type="number" min={1} max={1000} required defaultValue={shares[namespace]?.weight ?? 1} />
        <Input label={t("Limit of slots")} name="limit" type="number" min={0} defaultValue={shares[namespace]?.limits?.["*"]} />
      </Ask>
      <Pause kind="pool" name={name} />
    </div>
  );
}

export function Pools() {
  const { data, error } = usePools();
  const workers = useData(["workers"], () => api.GET("/workers")).data?.workers;
  const drain = (name: string, draining: boolean) => (
    <Act
      label={t(draining ? "Drain" : "Resume")}
      run={() => ok(api.POST("/workers/{name}/drain", { ...byName(name), body: { draining } }))}
    />
  );
  return (
    <>
      <Heading title={t("Pools")} />
      <Problem error={error} />
      <Table
        rows={data?.pools}
        id={(it) => it.name}
        columns={[
          ["Name", (it) => visible(it.name)],
          ["State", (it) => <State of={it.pause ? "PAUSED" : "ACTIVE"} />],
          ["Workers", (it) => (it.size == null ? it.workers : t("{0} of {1}", it.workers, it.size))],
          ["Slots in use", (it) => slots(it.busy, it.slots)],
          ["Waiting tasks", queueOf],
          ["Actions", (it) => <Actions pool={it} />],
        ]}
      />
      <h2>{t("Workers")}</h2>
      <Table
        rows={workers?.toSorted((a, b) => a.state.localeCompare(b.state))}
        id={(it) => it.name}
        columns={[
          ["Name", (it) => visible(it.name)],
          ["Pool", (it) => visible(it.pool)],
          ["State", (it) => <State of={it.state} />],
          ["Slots in use", (it) => slots(it.leases, it.slots)],
          ["Kinds of task", (it) => <small>{visible(it.kinds.join(", "))}</small>],
          ["Actions", (it) => it.state !== "GONE" && drain(it.name, it.state === "CONNECTED")],
        ]}
      />
    </>
  );
}
