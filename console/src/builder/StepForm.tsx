import { useState } from "react";
import type { Run } from "../execution/run";
import { t } from "../i18n";
import { Ask, type Values } from "../ui/actions";
import { Select } from "../ui/parts";
import { connect, disconnect, type Edit, isId, remove, rename } from "../workflow/edits";
import { branchesOf, type Graph, type Step, stepsBefore } from "../workflow/graph";
import { at, fieldsOf, isFields, listOf, type Path, textOf } from "../workflow/value";
import { Field } from "./Field";
import type { Language, Property } from "./schema";

interface Props {
  graph: Graph;
  step: Step;
  language: Language;
  run: Run;
  edit(edits: Edit[] | Error, select?: string): boolean;
}

/** Fields that the canvas shows. */
const DRAWN = ["type", "needs", "edges", "do", "nodes", "then", "else", "cases", "catch", "finally", "compensate"];
const BODIES: Record<string, unknown> = { else: [], catch: [{ do: [] }], finally: [], compensate: [] };

function Links({ graph, step, edit }: Props) {
  const before = new Set(step.body.isGraph ? stepsBefore(step) : []);
  const targets = step.body.steps.filter((it) => it !== step && !before.has(it));
  const link = async ({ target = "", port = "ok" }: Values, to = graph.steps.get(target)) => to && edit(connect(graph, step, port, to));
  return (
    <div className="row">
      {step.incoming
        .filter((it) => it.path)
        .slice(0, 50)
        .map((it) => (
          <span className="chip" key={String(it.path)}>
            {t("after {0}", it.port === "ok" ? it.from.id : `${it.from.id}.${it.port}`)}
            <button type="button" aria-label={t("Disconnect from {0}", it.from.id)} onClick={() => edit(disconnect(graph, [it]))}>
              ×
            </button>
          </span>
        ))}
      <Ask label={t("Connect to")} disabled={!targets.length} run={(values) => link(values)}>
        <Select label={t("Node")} name="target" options={targets.map((it) => [it.key, it.id])} />
        {step.body.isGraph && <Select label={t("Port")} name="port" options={["ok", ...branchesOf(step), "error", "timeout", "ended"]} />}
      </Ask>
      <button type="button" onClick={() => edit(remove(graph, step), "")}>
        {t("Delete")}
      </button>
    </div>
  );
}

export function StepForm(props: Props) {
  const { graph, step, language, run, edit } = props;
  const [isAll, setAll] = useState(false);
  const set = (path: Path, value: unknown) =>
    edit([value === undefined ? { op: "remove", path: [...step.path, ...path] } : { op: "set", path: [...step.path, ...path], value }]);
  const setId = (value: unknown, id = textOf(value)) => {
    const isFree = isId(id) && [...graph.steps.values()].every((it) => it.id !== id);
    return edit(isFree ? rename(graph, step, id) : new Error(t("This id is not valid, or already used.")), step.key.replace(/[^/]*$/, id));
  };
  const fields = (properties: Property[], place: Path = []) =>
    properties
      .filter((it) => !DRAWN.includes(it.name) || place[0] === "with")
      .filter(
        (it) => isAll || it.isRequired || it.name in fieldsOf(at(step.fields, place)) || (place[0] === "with" && properties.length < 6),
      )
      .sort((a, b) => Number(b.name === "id") - Number(a.name === "id") || Number(b.isRequired) - Number(a.isRequired))
      .map((it) => {
        const path = [...place, it.name];
        const property = String(path) === "kind" ? { ...it, choices: language.kinds } : it;
        return (
          <Field
            key={String(path)}
            property={property}
            value={at(step.fields, path)}
            step={step}
            run={run}
            onChange={(value) => (String(path) === "id" ? setId(value) : set(path, value))}
          />
        );
      });
  const own = language.properties(language.types.get(step.type));
  const cases = listOf(step.fields.cases);
  const argument = isFields(step.fields.with ?? {}) ? language.arguments(step.fields) : [];
  const newCase = { name: `case${cases.length + 1}`, when: true, do: [] };
  return (
    <section className="panel" aria-label={t("Form")}>
      <h2>
        {step.id} <small>{step.type}</small>
      </h2>
      <Links {...props} />
      {fields(own.filter((it) => it.name !== "with" || !argument.length))}
      {argument.length > 0 && (
        <fieldset className="stack">
          <legend>with</legend>
          {fields(argument, ["with"])}
        </fieldset>
      )}
      {[...cases.keys()].map((number) => (
        <fieldset key={number} className="stack">
          <legend>case {number + 1}</legend>
          {fields(language.properties(language.named("Case")), ["cases", number])}
          <button type="button" onClick={() => set(["cases", number], undefined)}>
            {t("Delete")}
          </button>
        </fieldset>
      ))}
      <div className="row">
        <button type="button" aria-expanded={isAll} onClick={() => setAll(!isAll)}>
          {t("All fields")}
        </button>
        {step.type === "switch" && (
          <button type="button" onClick={() => edit([{ op: "insert", path: [...step.path, "cases", cases.length], value: newCase }])}>
            + case
          </button>
        )}
        {own
          .filter(({ name }) => name in BODIES)
          .map(({ name }) => (
            <button type="button" key={name} onClick={() => set([name], name in step.fields ? undefined : BODIES[name])}>
              {name in step.fields ? "−" : "+"} {name}
            </button>
          ))}
      </div>
    </section>
  );
}
