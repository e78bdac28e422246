// Opens the draft of a workflow, and begins one if there is none.

import { useEffect, useMemo, useState } from "react";
import { api, ok, readSource, statusOf, useData, useIdentity } from "../api/client";
import { connection } from "../api/socket";
import { t } from "../i18n";
import { Act } from "../ui/actions";
import { Heading, Problem } from "../ui/parts";
import { preferences, useStore } from "../ui/store";
import { download } from "../ui/Value";
import "./builder.css";
import { Draft, drafts } from "./draft";
import { Language } from "./schema";
import { Workbench } from "./Workbench";

const blank = (name: string) => `apiVersion: nova/v1\nkind: Workflow\nmetadata:\n  name: ${name}\nspec:\n  timeout: 7d\n  nodes: []\n`;

async function begin(name: string, author: string): Promise<Draft> {
  const known = drafts.get(name);
  if (known && !known.status.value.isSaved) return known;
  const { version, text } = await ok(readSource(name)).catch((error) =>
    statusOf(error) === 404 ? { version: 0, text: blank(name) } : Promise.reject(error),
  );
  const record = await ok(api.POST("/drafts", { body: { name, base: version, text } }));
  const draft = known?.record.id === record.id ? known : new Draft(record, author);
  drafts.set(name, draft);
  return draft;
}

function Trouble({ draft, reopen }: { draft: Draft; reopen(): void }) {
  const { problem } = useStore(draft.status);
  const { name } = draft.record;
  if (!problem) return null;
  const isGone = problem.status === 404;
  return (
    <div role="alert" className="notice bad row">
      {isGone
        ? t("Somebody has discarded this draft. Its text is only in this tab now.")
        : t("The draft is not saved: {0}", problem.detail ?? problem.title)}
      <button type="button" onClick={() => download(`${name}.yaml`, draft.text.toString())}>
        {t("Download")}
      </button>
      <Act
        label={t(isGone ? "Open a new draft" : "Try again")}
        run={async () => (isGone ? drafts.delete(name) && reopen() : draft.join())}
      />
    </div>
  );
}

export default function Builder({ name }: { name: string }) {
  const [draft, setDraft] = useState<Draft>();
  const [error, setError] = useState<Error>();
  const schema = useData(["schema"], () => api.GET("/schemas/workflow"), { every: 0 }).data;
  const identity = useIdentity().data;
  const isOnline = useStore(connection) === "open";
  const language = useMemo(() => schema && new Language(schema), [schema]);
  const author = identity && (identity.name || preferences.value.name || t("Guest"));
  useEffect(() => {
    if (!draft && author && isOnline) begin(name, author).then(setDraft, setError);
  }, [draft, name, author, isOnline]);
  useEffect(() => {
    draft?.open();
    return () => draft?.close();
  }, [draft]);
  if (!draft || !language)
    return (
      <>
        <Heading title={name} />
        <Problem error={error} />
      </>
    );
  return (
    <>
      <Trouble draft={draft} reopen={() => setDraft(undefined)} />
      <Workbench draft={draft} language={language} />
    </>
  );
}
