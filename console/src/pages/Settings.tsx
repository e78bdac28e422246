import { useState } from "react";
import { api, byId, byName, namespace, ok, useData, useIdentity } from "../api/client";
import { t, time } from "../i18n";
import { Act, Ask, type Values } from "../ui/actions";
import { Heading, Input, Problem, Select, Table } from "../ui/parts";
import { prefer, preferences } from "../ui/store";
import { Value, visible } from "../ui/Value";
import { Pause } from "./Pause";

function Appearance() {
  const choice = (name: "language" | "theme" | "zone") => ({
    defaultValue: preferences.value[name],
    onChange(event: React.ChangeEvent<HTMLSelectElement>) {
      prefer({ [name]: event.target.value });
      location.reload();
    },
  });
  return (
    <div className="row filters">
      <Select
        label={t("Language")}
        options={[
          ["en", "English"],
          ["uk", "Українська"],
        ]}
        {...choice("language")}
      />
      <Select
        label={t("Theme")}
        options={[
          ["system", t("As the system")],
          ["light", t("Light")],
          ["dark", t("Dark")],
        ]}
        {...choice("theme")}
      />
      <Select label={t("Time zone")} options={[["local", t("As the system")], "UTC"]} {...choice("zone")} />
      {!useIdentity().data?.name && (
        <Input
          label={t("Your name")}
          maxLength={60}
          defaultValue={preferences.value.name}
          onChange={(event) => prefer({ name: event.target.value })}
        />
      )}
    </div>
  );
}

function Secrets() {
  const { data, error } = useData(["secrets"], () => api.GET("/secrets"), { every: 0 });
  const remove = (name: string) => (
    <Ask label={t("Delete")} run={() => ok(api.DELETE("/secrets/{name}", byName(name)))}>
      <p>{name}</p>
    </Ask>
  );
  return (
    <>
      <div className="heading">
        <h2>{t("Secrets")}</h2>
        <Ask label={t("Set a secret")} run={({ name = "", value = "" }) => ok(api.POST("/secrets", { body: { name, value } }))}>
          <Input label={t("Name")} name="name" required />
          <Input label={t("Value")} name="value" rows={3} required hint={t("Nobody can read it afterwards.")} />
        </Ask>
      </div>
      <Problem error={error} />
      <Table
        rows={data?.secrets}
        id={(it) => it.name}
        columns={[
          ["Name", (it) => it.name],
          ["Changed", (it) => `${time(it.updatedAt)} ${visible(it.updatedBy)}`],
          ["Actions", (it) => remove(it.name)],
        ]}
      />
    </>
  );
}

function Keys() {
  const { data, error } = useData(["keys"], () => api.GET("/keys"), { every: 0 });
  const [token, setToken] = useState<string | null>();
  const create = async ({ name = "", role }: Values) =>
    setToken((await ok(api.POST("/keys", { body: { name, grants: [`${role}@${namespace}`] } }))).token);
  return (
    <>
      <div className="heading">
        <h2>{t("API keys")}</h2>
        <Ask label={t("New key")} run={create}>
          <Input label={t("Name")} name="name" required />
          <Select label={t("Role in this namespace")} name="role" options={["viewer", "operator", "editor", "admin"]} />
        </Ask>
      </div>
      <Problem error={error} />
      <Value label={t("Copy the key now. It is not shown again.")} value={token} isText />
      <Table
        rows={data?.keys}
        id={(it) => it.id}
        columns={[
          ["Name", (it) => visible(it.name)],
          ["Permissions", (it) => it.grants.join(", ")],
          ["Expires", (it) => time(it.expiresAt)],
          [
            "Actions",
            (it) => (
              <Ask label={t("Revoke")} run={() => ok(api.DELETE("/keys/{id}", byId(it.id)))}>
                <p>{visible(it.name)}</p>
              </Ask>
            ),
          ],
        ]}
      />
    </>
  );
}

export function Settings() {
  const identity = useIdentity().data;
  return (
    <>
      <Heading title={t("Settings")}>
        {identity?.name && <Act label={t("Log out")} run={() => fetch("/auth/logout", { method: "POST" }).then(() => location.reload())} />}
      </Heading>
      <Appearance />
      <div className="heading">
        <h2>
          {t("Namespace")}: {namespace}
        </h2>
        <Pause kind="namespace" name={namespace} />
      </div>
      <Secrets />
      <Keys />
    </>
  );
}
