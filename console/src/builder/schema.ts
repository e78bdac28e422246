// Reads the JSON Schema of the language, from which palette, forms and completion are made.

import { at, type Fields, fieldsOf, listOf, textOf } from "../workflow/value";

export interface Property {
  name: string;
  description: string;
  isRequired: boolean;
  isText: boolean;
  isCondition: boolean;
  choices: unknown[];
  fallback: unknown;
}

/** The first fields of a new node, with which it is valid if that is possible. */
const STARTS: Record<string, Fields> = {
  http: { with: { url: "https://example.com" }, timeout: "1m" },
  process: { with: { argv: ["echo", "hello"] }, timeout: "10m" },
  transform: { with: "${ input }" },
  task: { kind: "noop" },
  sleep: { with: { ms: 1000 } },
  if: { test: true, then: [] },
  switch: { cases: [{ name: "first", when: true, do: [] }] },
  wait: { for: "1s" },
  group: { do: [] },
  race: { nodes: [] },
  foreach: { items: 3, do: [] },
  repeat: { times: 3, do: [] },
  receive: { signal: "go", timeout: "1d" },
  send: { signal: "go", key: "key" },
  approval: { timeout: "2d" },
  raise: { code: "failed" },
};

export class Language {
  readonly types: Map<string, Fields>;
  readonly kinds: string[];

  constructor(readonly schema: unknown) {
    this.types = new Map(listOf(this.named("Typed").oneOf).map((it) => [textOf(at(it, ["properties", "type", "const"])), fieldsOf(it)]));
    this.kinds = Object.keys(fieldsOf(at(schema, ["$defs"]))).flatMap((name) => /^with-(.+)/.exec(name)?.[1] ?? []);
  }

  named = (name: string) => fieldsOf(at(this.schema, ["$defs", name]));

  /** A schema with all that it refers to or offers as alternatives. */
  forms(schema: unknown): Fields[] {
    const own = fieldsOf(schema);
    const others = own.$ref ? [this.named(textOf(own.$ref).split("/").at(-1) ?? "")] : listOf(own.anyOf ?? own.oneOf);
    return [own, ...others.flatMap((it) => this.forms(it))];
  }

  properties(schema: unknown): Property[] {
    const object = this.forms(schema).find((it) => it.properties);
    return Object.entries(fieldsOf(object?.properties)).map(([name, own]) => {
      const forms = this.forms(own);
      const typed = forms.filter((it) => it.type && it.type !== "null" && it.pattern !== "\\$\\{");
      const choices = typed.map((it) => (it.type === "boolean" ? [true, false] : listOf(it.enum ?? ("const" in it && [it.const]))));
      return {
        name,
        description: textOf(forms.find((it) => it.description)?.description).replaceAll("`", ""),
        isRequired: listOf(object?.required).includes(name),
        isText: typed.length > 0 && typed.every((it) => it.type === "string"),
        isCondition: forms.includes(this.named("Condition")),
        choices: choices.every((it) => it.length) ? choices.flat() : [],
        fallback: forms.find((it) => "default" in it)?.default,
      };
    });
  }

  /** The fields of `with`, if they are known. */
  arguments = ({ type, kind, engine }: Fields) => this.properties(this.named(`with-${kind ?? engine ?? type}`));

  palette() {
    const kinds = this.kinds.filter((kind) => !this.types.has(kind));
    return [...this.types.keys(), ...kinds].map((name) => ({
      name,
      description: textOf(
        this.forms(this.types.get(name) ?? this.named(`with-${name}`)).find((it) => it.description)?.description,
      ).replaceAll("`", ""),
      fields: { ...(this.types.has(name) ? { type: name } : { type: "task", kind: name }), ...STARTS[name] },
    }));
  }
}
