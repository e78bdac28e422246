// One field of the form of a step, with help for its expressions.

import { useState } from "react";
import { parse } from "yaml";
import type { Run } from "../execution/run";
import { suggestionsFor, useEvaluated } from "../execution/values";
import { t } from "../i18n";
import { Input, Select } from "../ui/parts";
import { summary, Value, visible } from "../ui/Value";
import type { Step } from "../workflow/graph";
import { inline } from "../workflow/splice";
import type { Property } from "./schema";
import { useSettled } from "./settled";

/** What is typed is text, unless the field takes other values and it looks like one. */
function read(text: string, { isText, isCondition }: Property): unknown {
  if (!text) return undefined;
  if (isText || isCondition || !/^\s*([[{"]|(true|false|null|-?(0|[1-9]\d*)(\.\d+)?)\s*$)/.test(text)) return text;
  return parse(text, (_, it) => (typeof it === "bigint" && Number.isSafeInteger(Number(it)) ? Number(it) : it), { intAsBigInt: true });
}

function attempt(text: string, property: Property): { value?: unknown; error?: string } {
  try {
    const value = read(text, property);
    JSON.stringify(value);
    return { value };
  } catch (error) {
    return { error: error instanceof TypeError ? t("Write so large a number in the text.") : (error as Error).message.split("\n")[0] };
  }
}

interface Props {
  property: Property;
  value: unknown;
  step: Step;
  run: Run;
  /** Returns whether the value was taken. */
  onChange(value: unknown): boolean;
}

function Help({ property, step, run, text, onPick }: Omit<Props, "value" | "onChange"> & { text: string; onPick(text: string): void }) {
  const settled = useSettled(text, 200);
  const result = useEvaluated(
    run,
    step,
    property.isCondition && settled && !settled.includes("${") ? `\${ ${settled} }` : attempt(settled, property).value,
  );
  const isOpen = text.lastIndexOf("${") > text.lastIndexOf("}");
  const word = isOpen || property.isCondition ? (/[\w.]*$/.exec(text)?.[0] ?? "") : "";
  const completed = (path: string) =>
    text.slice(0, text.length - word.length) + (isOpen ? `${path} }` : property.isCondition ? path : `\${ ${path} }`);
  return (
    <div className="help">
      {result?.error ? (
        <small className="bad">{visible(result.error)}</small>
      ) : (
        <Value label={t("With the data of the last run")} value={result?.value} />
      )}
      {suggestionsFor(run, step)
        .filter(([path]) => path.includes(word))
        .slice(0, 6)
        .map(([path, value]) => (
          <button type="button" key={path} onMouseDown={(event) => event.preventDefault()} onClick={() => onPick(completed(path))}>
            <code>{visible(path)}</code> <small>{summary(value)}</small>
          </button>
        ))}
    </div>
  );
}

export function Field({ property, value, step, run, onChange }: Props) {
  const [typed, setTyped] = useState<string>();
  const [hasHelp, setHelp] = useState(false);
  const { name, description, choices, fallback, isRequired } = property;
  if (choices.length && (value === undefined || choices.includes(value))) {
    const options = [["", fallback === undefined ? "" : `(${fallback})`] as [string, string], ...choices.map(String)];
    return (
      <Select
        label={name}
        title={description}
        options={options}
        value={String(value ?? "")}
        onChange={(event) => onChange(choices.find((it) => String(it) === event.target.value))}
      />
    );
  }
  const stored = value === undefined ? "" : typeof value === "string" && attempt(value, property).value === value ? value : inline(value);
  const text = typed ?? stored;
  const result = attempt(text, property);
  const commit = (now: string, { value, error } = attempt(now, property)) =>
    setTyped(now === stored || (!error && onChange(value)) ? undefined : now);
  const onKeyDown = (event: React.KeyboardEvent) => {
    if (event.key !== "Enter" || event.shiftKey) return;
    event.preventDefault();
    commit(text);
  };
  return (
    <div className="expression">
      <Input
        label={name}
        rows={1}
        required={isRequired}
        hint={result.error ?? description}
        aria-invalid={!!result.error}
        placeholder={fallback === undefined ? "" : inline(fallback)}
        value={text}
        onChange={(event) => {
          setTyped(event.target.value);
          if (property.isCondition || event.target.value.includes("${")) setHelp(true);
        }}
        onKeyDown={onKeyDown}
        onBlur={() => commit(text)}
      />
      {name !== "id" && (
        <button type="button" aria-label={t("Data for {0}", name)} aria-expanded={hasHelp} onClick={() => setHelp(!hasHelp)}>
          {"${ }"}
        </button>
      )}
      {hasHelp && <Help property={property} step={step} run={run} text={text} onPick={commit} />}
    </div>
  );
}
