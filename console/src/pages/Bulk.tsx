// Acts on exactly the executions of a preview, whatever starts to match its filter afterwards.

import { useEffect, useRef, useState } from "react";
import { api, byId, ok, type Schema } from "../api/client";
import { count, t, time } from "../i18n";
import { Dialog, type Values } from "../ui/actions";
import { ExecutionLink, Select, Table } from "../ui/parts";
import { Value } from "../ui/Value";

const NAMES = { suspend: "Suspend", resume: "Resume", cancel: "Cancel", rerun: "Run again" } as const;
type Action = keyof typeof NAMES;
const UNDO: Partial<Record<Action, Action>> = { suspend: "resume", resume: "suspend" };
const [MOST, AT_ONCE] = [10_000, 4];

function act(action: Action, id: string) {
  if (action !== "rerun") return ok(api.POST(`/executions/{id}/${action}`, { ...byId(id), body: {} }));
  return ok(api.POST("/executions/{id}/rerun", { params: { path: { id }, header: { "Idempotency-Key": `rerun:${id}` } }, body: {} }));
}

export function Bulk({ filter, onClose }: { filter: Schema["FilterBody"]; onClose(): void }) {
  const [preview, setPreview] = useState<{ action: Action; items: Schema["BulkItem"][]; isCut: boolean }>();
  const [progress, setProgress] = useState<{ action: Action; total: number; done: string[]; failed: string[] }>();
  const isOpen = useRef(true);
  useEffect(
    () => () => {
      isOpen.current = false;
    },
    [],
  );

  async function select(values: Values) {
    const [action, items] = [values.action as Action, [] as Schema["BulkItem"][]];
    let cursor: string | null | undefined;
    do {
      const page = await ok(api.POST("/executions/bulk", { body: { action, filter, all: true, preview: true, limit: 500, cursor } }));
      items.push(...page.executions.filter((it) => it.result === "selected"));
      cursor = page.cursor;
    } while (cursor && items.length < MOST && isOpen.current);
    setPreview({ action, items, isCut: !!cursor });
  }

  async function run(action: Action, ids: string[]) {
    const left = ids.values();
    const now = { action, total: ids.length, done: [] as string[], failed: [] as string[] };
    const work = async () => {
      for (const id of left) {
        if (!isOpen.current) return;
        await act(action, id).then(
          () => now.done.push(id),
          (error: Error) => now.failed.push(`${id}: ${error.message}`),
        );
        setProgress({ ...now });
      }
    };
    await Promise.all(Array.from({ length: AT_ONCE }, work));
  }

  const shared = { title: t("Act on all that match"), onClose, stays: true };
  if (!preview) {
    return (
      <Dialog {...shared} submit={t("Preview")} run={select}>
        <Select
          label={t("Action")}
          name="action"
          defaultValue={filter.state === "FAILED" ? "rerun" : "suspend"}
          options={Object.entries(NAMES).map(([action, name]) => [action, t(name)])}
        />
      </Dialog>
    );
  }
  const { action, items, isCut } = preview;
  if (!progress) {
    return (
      <Dialog
        {...shared}
        submit={`${t(NAMES[action])}: ${count(items.length)}`}
        run={
          items.length
            ? () =>
                run(
                  action,
                  items.map((it) => it.id),
                )
            : undefined
        }
      >
        {isCut && <p className="notice warn">{t("More executions match. Repeat this for the others.")}</p>}
        <Table
          rows={items}
          id={(it) => it.id}
          columns={[
            ["Id", (it) => <ExecutionLink id={it.id} />],
            ["Workflow", (it) => it.workflow],
            ["Started", (it) => time(it.startedAt)],
          ]}
        />
      </Dialog>
    );
  }
  const { total, done, failed } = progress;
  const undo = done.length + failed.length === total && progress.action === action ? UNDO[action] : undefined;
  return (
    <Dialog {...shared} submit={t("Undo")} run={undo && (() => run(undo, done))}>
      <progress aria-label={t(NAMES[progress.action])} value={done.length + failed.length} max={total} />
      <p role="status">
        {t(NAMES[progress.action])}: {t("{0} of {1}", count(done.length), count(total))}
      </p>
      <Value label={t("Failed")} value={failed.join("\n")} isText />
    </Dialog>
  );
}
