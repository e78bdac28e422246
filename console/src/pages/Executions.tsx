// The list of executions. Its filters are in the address.

import { useState } from "react";
import { Link, useSearchParams } from "wouter";
import { api, namespace, type Schema, useData, useWorkflows } from "../api/client";
import { duration, t, time } from "../i18n";
import { Ask, Opener, type Values, valuesOf } from "../ui/actions";
import { ExecutionLink, Heading, Input, Problem, Select, STATES, State, stateName, Table, WorkflowLink } from "../ui/parts";
import { remembered, useStore } from "../ui/store";
import { visible } from "../ui/Value";
import { Bulk } from "./Bulk";

const HOUR = 3_600_000;
const views = remembered<Values>(`views of ${namespace}`, {});

function queryOf({ state, workflow, error, label, input, since, id, cursor }: Values) {
  const startedAfter = since && (new Date(Date.now() - Number(since) * HOUR).toJSON() ?? since);
  return { state, workflow, error, startedAfter, id, cursor, label: label ? [label] : [], input: input ? [input] : [] };
}

function filterOf(values: Values): Schema["FilterBody"] {
  const { state, workflow, error, startedAfter, label, input } = queryOf(values);
  const pairs = (all: string[]) => Object.fromEntries(all.map((it) => it.split(/=(.*)/s)));
  return { state, workflow, error, startedAfter, labels: pairs(label), input: pairs(input) };
}

function Filters({ values, onChange }: { values: Values; onChange(pairs: [string, string][]): void }) {
  const names = useWorkflows().data?.workflows.map((it) => it.name) ?? [];
  const [unsent, setUnsent] = useState<Values>({});
  const typed = (name: string) => ({
    name,
    value: unsent[name] ?? values[name] ?? "",
    onChange: (event: React.ChangeEvent<HTMLInputElement>) => setUnsent({ ...unsent, [name]: event.target.value }),
  });
  const chosen = (name: string, options: string[], label: (value: string) => string) => ({
    name,
    value: values[name] ?? "",
    options: [...new Set(["", ...options, values[name] ?? ""])].map((it): [string, string] => [it, it ? label(it) : t("All")]),
    onChange: (event: React.ChangeEvent<HTMLSelectElement>) => event.target.form?.requestSubmit(),
  });
  const submit = (event: React.SyntheticEvent<HTMLFormElement>) => {
    event.preventDefault();
    onChange(Object.entries(valuesOf(event.currentTarget)).filter(([, value]) => value));
    setUnsent({});
  };
  return (
    <form className="row filters" onSubmit={submit}>
      <Select label={t("State")} {...chosen("state", Object.keys(STATES).slice(0, 6), stateName)} />
      <Select label={t("Workflow")} {...chosen("workflow", names, String)} />
      <Select label={t("Started within")} {...chosen("since", ["1", "24", "168", "720"], (hours) => duration(Number(hours) * HOUR))} />
      <Input label={t("Label")} placeholder="team=orders" {...typed("label")} />
      <Input label={t("Field of the input")} placeholder="customer.id=42" {...typed("input")} />
      <Input label={t("Error")} placeholder="http.5xx" {...typed("error")} />
      <Input label={t("Id")} {...typed("id")} />
      <button type="submit">{t("Search")}</button>
    </form>
  );
}

export function Executions() {
  const [params, setParams] = useSearchParams();
  const saved = useStore(views);
  const [marked, setMarked] = useState<string[]>([]);
  const values = Object.fromEntries(params);
  const { data, error, dataUpdatedAt } = useData(["executions", values], () =>
    api.GET("/executions", { params: { query: queryOf(values) } }),
  );
  const forget = (name: string) => views.set(Object.fromEntries(Object.entries(saved).filter(([it]) => it !== name)));
  const mark = (id: string) => (
    <input
      type="checkbox"
      aria-label={`${t("Compare")} ${id}`}
      checked={marked.includes(id)}
      onChange={(event) => setMarked(event.target.checked ? [...marked.slice(-1), id] : marked.filter((it) => it !== id))}
    />
  );
  return (
    <>
      <Heading title={t("Executions")}>
        {marked.length === 2 && (
          <Link className="button primary" href={`/executions/${marked.join("/compare/")}`}>
            {t("Compare")}
          </Link>
        )}
        <Ask
          label={t("Save this view")}
          run={async ({ name = "" }) =>
            views.set({ ...saved, [name]: String(new URLSearchParams([...params].filter(([key]) => key !== "cursor"))) })
          }
        >
          <Input
            label={t("Name")}
            name="name"
            required
            maxLength={60}
            hint={t("This browser remembers it. To share it, send the address.")}
          />
        </Ask>
        <Opener label={t("Act on all that match")} disabled={!data || !!values.id}>
          {(close) => <Bulk filter={filterOf(values)} onClose={close} />}
        </Opener>
      </Heading>
      <div className="row">
        {Object.entries(saved).map(([name, query]) => (
          <span key={name} className="chip">
            <Link href={`/executions?${query}`}>{name}</Link>
            <button type="button" aria-label={`${t("Delete")} ${name}`} onClick={() => forget(name)}>
              ×
            </button>
          </span>
        ))}
      </div>
      <Filters values={values} onChange={setParams} />
      <Problem error={error} />
      <Table
        rows={data?.executions}
        id={(it) => it.id}
        empty={data?.cursor ? "None of these executions matches. Older ones may." : "There are none."}
        columns={[
          ["Id", (it) => <ExecutionLink id={it.id} />],
          ["Workflow", (it) => <WorkflowLink name={it.workflow} />],
          [
            "State",
            (it) => (
              <span>
                <State of={it.state} /> <small>{visible(it.error?.code ?? "", 40)}</small>
              </span>
            ),
          ],
          ["Started", (it) => time(it.startedAt)],
          ["Duration", (it) => duration((it.endedAt ? Date.parse(it.endedAt) : dataUpdatedAt) - Date.parse(it.startedAt))],
          ["Started by", (it) => visible(it.startedBy, 24)],
          [
            "Labels",
            (it) =>
              visible(
                Object.entries(it.labels)
                  .map((pair) => pair.join("="))
                  .join(" "),
                60,
              ),
          ],
          ["Compare", (it) => mark(it.id)],
        ]}
      />
      <div className="row spread">
        {data && <small>{t("As of {0}", time(dataUpdatedAt - data.ageMs))}</small>}
        {data?.cursor && (
          <Link href={`/executions?${new URLSearchParams({ ...values, cursor: data.cursor })}`}>{t("Older executions")}</Link>
        )}
      </div>
    </>
  );
}
