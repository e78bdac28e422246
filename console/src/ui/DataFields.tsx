// A form for a value with a JSON Schema: the input of an execution, or the answer to an approval.

import { parseExact } from "../api/exact";
import { t } from "../i18n";
import { at, type Fields, fieldsOf, listOf, textOf } from "../workflow/value";
import type { Values } from "./actions";
import { Input, Select } from "./parts";

const propertiesOf = (schema: unknown) =>
  Object.entries(fieldsOf(at(schema, ["properties"]))).map(([name, it]) => [name, fieldsOf(it)] as const);

export function readJson(label: string, text = ""): Fields {
  try {
    return parseExact(text || "{}") as Fields;
  } catch (error) {
    throw new Error(t("{0} is not JSON: {1}", label, (error as Error).message));
  }
}

export function dataOf(schema: unknown, values: Values): Fields {
  if (!propertiesOf(schema).length) return readJson(t("Input"), values.json);
  const filled = propertiesOf(schema).filter(([name]) => values[`.${name}`]);
  return Object.fromEntries(
    filled.map(([name, { type }]) => [name, type === "string" ? values[`.${name}`] : readJson(name, values[`.${name}`])]),
  );
}

export function DataFields({ schema }: { schema: unknown }) {
  if (!propertiesOf(schema).length) return <Input label={`${t("Input")} (JSON)`} name="json" rows={4} defaultValue="{}" />;
  return propertiesOf(schema).map(([name, it]) => {
    const written = (value: unknown) => (it.type === "string" ? textOf(value) : JSON.stringify(value));
    const required = listOf(at(schema, ["required"])).includes(name);
    const shared = { label: textOf(it.title ?? name), name: `.${name}`, required, defaultValue: written(it.default) };
    const choices = it.type === "boolean" ? [true, false] : listOf(it.enum);
    if (choices.length)
      return <Select key={name} {...shared} options={["", ...choices.map((one): [string, string] => [written(one), textOf(one)])]} />;
    return <Input key={name} {...shared} hint={textOf(it.description)} placeholder={textOf(it.type ?? "JSON")} />;
  });
}
