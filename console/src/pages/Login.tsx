// The login appears above the page, which keeps all that was typed into it.

import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { api, cache, homeOf, namespace, needsLogin, ok, Refusal } from "../api/client";
import { t } from "../i18n";
import { Dialog, type Values } from "../ui/actions";
import { Input } from "../ui/parts";
import { prefer } from "../ui/store";

const isFirst = () => !cache.getQueryData(["identity"]);

async function logIn({ key = "" }: Values) {
  const wasFirst = isFirst();
  const answer = await fetch("/auth/session", { method: "POST", headers: { Authorization: `Bearer ${key.trim()}` } });
  if (!answer.ok) throw new Refusal(await answer.json());
  const names = (await ok(api.GET("/namespaces"))).namespaces.map((it) => it.name);
  if (wasFirst && names[0] && !names.includes(namespace)) {
    prefer({ namespace: names[0] });
    location.assign(homeOf(names[0]));
  }
  needsLogin.set(false);
}

export function Login() {
  const ways = useQuery<{ provider: boolean }>({ queryKey: ["login"], queryFn: () => fetch("/auth/session").then((it) => it.json()) });
  const [isOpen, setOpen] = useState(true);
  if (!isOpen)
    return (
      <p className="notice warn">
        <button type="button" onClick={() => setOpen(true)}>
          {t("Log in")}
        </button>
      </p>
    );
  return (
    <Dialog title={t("Log in")} run={logIn} onClose={() => setOpen(false)}>
      {!isFirst() && <p>{t("Your login has expired. What you have typed is kept.")}</p>}
      {ways.data?.provider && (
        <a href={`/auth/login?to=${encodeURIComponent(location.pathname + location.search)}`} target={isFirst() ? undefined : "_blank"}>
          {t("Log in with your identity provider")}
        </a>
      )}
      <Input
        label={t("API key")}
        name="key"
        type="password"
        required
        hint={t("An administrator creates the first one with: {0}", "nova admin create-key")}
      />
    </Dialog>
  );
}
