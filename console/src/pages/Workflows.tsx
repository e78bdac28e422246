import { useState } from "react";
import { Link, useLocation } from "wouter";
import { api, ok, randomKey, useData, useSource, useWorkflows } from "../api/client";
import { t, time } from "../i18n";
import { Ask, Dialog, Opener, type Values } from "../ui/actions";
import { DataFields, dataOf } from "../ui/DataFields";
import { Heading, Input, Problem, Table, WorkflowLink } from "../ui/parts";
import { visible } from "../ui/Value";
import { at } from "../workflow/value";

function RunDialog({ name, onClose }: { name: string; onClose(): void }) {
  const { data, error, isFetchedAfterMount } = useSource(name);
  const [, navigate] = useLocation();
  const [idempotencyKey] = useState(randomKey);
  const schema = at(data?.document, ["spec", "input"]);
  const run = async (values: Values) => {
    const { id } = await ok(
      api.POST("/executions", { body: { workflow: name, version: data?.version, input: dataOf(schema, values), idempotencyKey } }),
    );
    navigate(`/executions/${id}`);
  };
  if (!isFetchedAfterMount) return null;
  return (
    <Dialog title={`${name}, ${t("version {0}", data?.version ?? "?")}`} submit={t("Run")} run={run} onClose={onClose}>
      <Problem error={error} />
      <DataFields schema={schema} />
    </Dialog>
  );
}

export const Run = ({ name, disabled }: { name: string; disabled?: boolean }) => (
  <Opener label={t("Run")} disabled={disabled}>
    {(close) => <RunDialog name={name} onClose={close} />}
  </Opener>
);

export const useDrafts = (enabled = true) => useData(["drafts"], () => api.GET("/drafts"), { enabled });

export function Workflows() {
  const { data, error } = useWorkflows();
  const drafts = useDrafts().data?.drafts.filter((it) => it.authors.length);
  const [, navigate] = useLocation();
  const [search, setSearch] = useState("");
  const taken = new Set([...(data?.workflows ?? []), ...(drafts ?? [])].map((it) => it.name));
  let number = 1;
  while (taken.has(`workflow-${number}`)) number++;
  const edit = (name: string, label = name) => <Link href={`/workflows/${name}/edit`}>{label}</Link>;
  return (
    <>
      <Heading title={t("Workflows")}>
        <input
          type="search"
          aria-label={t("Search")}
          placeholder={t("Search")}
          value={search}
          onChange={(event) => setSearch(event.target.value)}
        />
        <Ask label={t("New workflow")} className="primary" run={async ({ name }) => navigate(`/workflows/${name}/edit`)}>
          <Input
            label={t("Name")}
            name="name"
            required
            maxLength={63}
            pattern="[a-z0-9][a-z0-9\-]*"
            defaultValue={`workflow-${number}`}
            hint={t("Lower-case letters, digits and hyphens")}
          />
        </Ask>
      </Heading>
      <Problem error={error} />
      <Table
        rows={data?.workflows.filter((it) => it.name.includes(search))}
        id={(it) => it.name}
        columns={[
          ["Name", (it) => <WorkflowLink name={it.name} />],
          ["Version", (it) => it.version],
          ["Published", (it) => time(it.createdAt)],
          [
            "Actions",
            (it) => (
              <div className="row">
                <Run name={it.name} />
                {edit(it.name, t("Edit"))}
              </div>
            ),
          ],
        ]}
      />
      <h2>{t("Unpublished drafts")}</h2>
      <Table
        rows={drafts}
        id={(it) => it.name}
        columns={[
          ["Name", (it) => edit(it.name)],
          ["Based on version", (it) => it.base || ""],
          ["Authors", (it) => visible(it.authors.join(", "))],
        ]}
      />
    </>
  );
}
