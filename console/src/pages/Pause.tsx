import { api, byName, ok, usePauses } from "../api/client";
import { t } from "../i18n";
import { Act, Ask } from "../ui/actions";
import { Input } from "../ui/parts";

const PATHS = { pool: "/pools/{name}/pause", workflow: "/workflows/{name}/pause", namespace: "/pause" } as const;

/** The button that pauses or resumes. */
export function Pause({ kind, name }: { kind: keyof typeof PATHS; name: string }) {
  const isPaused = usePauses().data?.pauses.some((it) => it.kind === kind && it.name === name);
  if (isPaused) return <Act label={t("Resume")} run={() => ok(api.DELETE(PATHS[kind], byName(name)))} />;
  return (
    <Ask label={t("Pause")} run={({ reason }) => ok(api.POST(PATHS[kind], { ...byName(name), body: { reason } }))}>
      <p>{t("Executions that need {0} are suspended, also new ones, and their timers stand still.", name)}</p>
      <Input label={t("Reason")} name="reason" />
    </Ask>
  );
}
