import { useQuery } from "@tanstack/react-query";
import { api, byId, ok, type Schema, useIdentity } from "../api/client";
import { t, time } from "../i18n";
import { Ask, type Values } from "../ui/actions";
import { DataFields, dataOf } from "../ui/DataFields";
import { ExecutionLink, Heading, Input, Problem, Table, WorkflowLink } from "../ui/parts";
import { preferences } from "../ui/store";
import { visible } from "../ui/Value";

type Approval = Schema["ApprovalBody"];

const MOST = 10_000;

async function readAll(): Promise<Approval[]> {
  const all: Approval[] = [];
  let cursor: string | undefined;
  do {
    const page = await ok(api.GET("/approvals", { params: { query: { limit: 500, cursor } } }));
    all.push(...page.approvals);
    cursor = page.cursor ?? undefined;
  } while (cursor && all.length < MOST);
  return all.sort((a, b) => a.since.localeCompare(b.since));
}

export const useApprovals = () => useQuery({ queryKey: ["approvals"], queryFn: readAll, refetchInterval: 10_000 });

export function Answer({ approval }: { approval: Approval }) {
  const isAnonymous = !useIdentity().data?.name;
  const button = (decision: Schema["Decision"], label: string, form?: unknown) => {
    const run = (values: Values) => {
      const body = { decision, by: values.by, comment: values.comment || undefined, form: form ? dataOf(form, values) : undefined };
      return ok(api.POST("/approvals/{id}", { ...byId(approval.id), body }));
    };
    return (
      <Ask label={label} run={run} disabled={!approval.mayDecide}>
        <strong>{visible(approval.name ?? approval.node, 4_000)}</strong>
        {approval.description && <p>{visible(approval.description, 20_000)}</p>}
        {!!form && <DataFields schema={form} />}
        {isAnonymous && <Input label={t("Your name")} name="by" required defaultValue={preferences.value.name} />}
        <Input label={t("Comment")} name="comment" />
      </Ask>
    );
  };
  return (
    <div className="row">
      {button("approved", t("Approve"), approval.form)}
      {button("rejected", t("Reject"))}
    </div>
  );
}

export function Approvals() {
  const { data, error } = useApprovals();
  return (
    <>
      <Heading title={t("Approvals")} />
      <Problem error={error} />
      <Table
        rows={data}
        id={(it) => it.id}
        empty="Nothing waits for a decision."
        columns={[
          ["Name", (it) => visible(it.name ?? it.node)],
          ["Workflow", (it) => <WorkflowLink name={it.workflow} />],
          ["Execution", (it) => <ExecutionLink id={it.execution} />],
          ["Since", (it) => time(it.since)],
          ["Who may decide", (it) => visible([...it.users, ...it.groups].join(", ")) || t("All")],
          ["Approved", (it) => `${t("{0} of {1}", it.approvedBy.length, it.approvers)} ${visible(it.approvedBy.join(", "))}`],
          ["Actions", (it) => <Answer approval={it} />],
        ]}
      />
    </>
  );
}
