import { useState } from "react";
import { useLocation } from "wouter";
import { api, byId, ok, type Schema, useData, useTriggers, useWorkflows } from "../api/client";
import { t, time } from "../i18n";
import { Act, Ask, Dialog, Opener, type Values } from "../ui/actions";
import { readJson } from "../ui/DataFields";
import { ExecutionLink, Heading, Input, Problem, Select, State, Table, WorkflowLink } from "../ui/parts";
import { visible } from "../ui/Value";
import { textOf } from "../workflow/value";

const inputOf = (text?: string) => (text ? readJson(t("Input"), text) : undefined);

function Details({ id, onClose }: { id: string; onClose(): void }) {
  const { data, error } = useData(["trigger", id], () => api.GET("/triggers/{id}", byId(id)));
  const zone = new Intl.DateTimeFormat("en", { timeZone: data?.zone ?? "UTC", timeZoneName: "shortOffset" });
  const offset = (at: number) => zone.formatToParts(at).at(-1)?.value;
  const zoneAt = (at: string) =>
    `${data?.zone} ${offset(Date.parse(at))} ${offset(Date.parse(at)) === offset(Date.now()) ? "" : t("(after a change of the clocks)")}`;
  return (
    <Dialog title={id} onClose={onClose}>
      <Problem error={error} />
      <Table
        rows={data?.upcoming ?? undefined}
        id={String}
        columns={[
          ["Next times", time],
          ["Time zone", zoneAt],
        ]}
      />
      <h3>{t("Times and records that started nothing")}</h3>
      <Table
        rows={data?.problems?.map((it, index) => ({ ...it, index }))}
        id={(it) => it.index}
        columns={[
          ["Time", (it) => time(it.at)],
          ["Error", (it) => visible(`${it.code}: ${it.message}`)],
        ]}
      />
    </Dialog>
  );
}

function NewTrigger({ taken }: { taken: unknown[] }) {
  const names = useWorkflows().data?.workflows.map((it) => it.name) ?? [];
  const [type, setType] = useState("cron");
  const create = async ({ input, ...values }: Values) => {
    if (taken.includes(values.id)) throw new Error(t("This id is not valid, or already used."));
    await ok(api.POST("/triggers", { body: { ...values, input: inputOf(input) } }));
  };
  return (
    <Ask label={t("New trigger")} className="primary" run={create}>
      <Input label={t("Id")} name="id" required />
      <Select label={t("Workflow")} name="workflow" options={names} required />
      <Select label={t("Type")} name="type" options={["cron", "kafka"]} value={type} onChange={(event) => setType(event.target.value)} />
      {type === "kafka" && <Input label={t("Topic")} name="topic" required />}
      {type === "cron" && (
        <>
          <Input
            label={t("Schedule")}
            name="schedule"
            required
            defaultValue="0 9 * * *"
            hint={t("Minute, hour, day, month, day of the week")}
          />
          <Input label={t("Time zone")} name="timezone" required defaultValue={Intl.DateTimeFormat().resolvedOptions().timeZone} />
          <Input label={`${t("Input")} (JSON)`} name="input" rows={3} />
        </>
      )}
    </Ask>
  );
}

function Actions({ trigger }: { trigger: Schema["TriggerBody"] }) {
  const id = textOf(trigger.id);
  const [, navigate] = useLocation();
  const fire = async ({ input }: Values) =>
    navigate(`/executions/${(await ok(api.POST("/triggers/{id}/fire", { ...byId(id), body: { input: inputOf(input) } }))).id}`);
  const toggle = () => ok(trigger.paused ? api.DELETE("/triggers/{id}/pause", byId(id)) : api.POST("/triggers/{id}/pause", byId(id)));
  return (
    <div className="row">
      <Opener label={t("Details")}>{(close) => <Details id={id} onClose={close} />}</Opener>
      <Act label={t(trigger.paused ? "Resume" : "Pause")} run={toggle} />
      <Ask label={t("Fire now")} run={fire} disabled={!trigger.workflow}>
        <Input label={`${t("Input")} (JSON)`} name="input" rows={4} hint={t("If it is empty, a schedule uses its own input.")} />
      </Ask>
      <Ask label={t("Delete")} run={() => ok(api.DELETE("/triggers/{id}", byId(id)))}>
        <p>{id}</p>
      </Ask>
    </div>
  );
}

export function Triggers() {
  const { data, error } = useTriggers();
  return (
    <>
      <Heading title={t("Triggers")}>
        <NewTrigger taken={data?.triggers.map((it) => it.id) ?? []} />
      </Heading>
      <Problem error={error} />
      <Table
        rows={data?.triggers}
        id={(it) => textOf(it.id)}
        columns={[
          ["Id", (it) => textOf(it.id)],
          ["State", (it) => <State of={it.paused ? "PAUSED" : "ACTIVE"} />],
          ["Workflow", (it) => <WorkflowLink name={textOf(it.workflow)} />],
          [
            "Type",
            (it) => (
              <span>
                {textOf(it.type)} <code>{textOf(it.schedule ?? it.topic)}</code>
              </span>
            ),
          ],
          ["Next time", (it) => time(it.nextAt)],
          [
            "Last result",
            (it) =>
              it.lastExecution ? <ExecutionLink id={it.lastExecution} /> : it.problem && <span className="bad">{it.problem.code}</span>,
          ],
          ["Actions", (it) => <Actions trigger={it} />],
        ]}
      />
    </>
  );
}
