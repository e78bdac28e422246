// Small parts that all pages use.

import { type ReactNode, useEffect, useId, useState } from "react";
import { Link } from "wouter";
import { Refusal } from "../api/client";
import { type Text, t } from "../i18n";

export function Heading({ title, children }: { title: string; children?: ReactNode }) {
  useEffect(() => {
    document.title = `${title} · NovaFlow`;
  }, [title]);
  return (
    <div className="heading">
      <h1>{title}</h1>
      {children}
    </div>
  );
}

export const STATES: Record<string, [tone: string, icon: string, word: Text]> = {
  RUNNING: ["busy", "▶", "Running"],
  SUSPENDED: ["warn", "‖", "Suspended"],
  COMPLETED: ["good", "✓", "Completed"],
  FAILED: ["bad", "✕", "Failed"],
  CANCELLED: ["idle", "⊘", "Cancelled"],
  REJECTED: ["bad", "⊘", "Rejected"],
  CANCELLING: ["warn", "⊘", "Cancelling"],
  WAITING: ["warn", "◷", "Waiting"],
  RETRYING: ["warn", "↻", "Retrying"],
  SKIPPED: ["idle", "↷", "Skipped"],
  PENDING: ["idle", "○", "Not begun"],
  ACTIVE: ["good", "●", "Active"],
  PAUSED: ["warn", "‖", "Paused"],
  CONNECTED: ["good", "●", "Connected"],
  DRAINING: ["warn", "◷", "Draining"],
  GONE: ["idle", "○", "Gone"],
};

export const stateName = (state: string) => (STATES[state] ? t(STATES[state][2]) : state);

export function State({ of }: { of: string }) {
  return (
    <span className={`state ${STATES[of]?.[0]}`}>
      <span aria-hidden>{STATES[of]?.[1]}</span> {stateName(of)}
    </span>
  );
}

export function Problem({ error }: { error?: Error | null }) {
  if (!error) return null;
  const places = (error instanceof Refusal && error.problem.problems) || [];
  return (
    <p role="alert" className="notice bad">
      {[error.message, ...places.map((it) => `${it.path ?? ""} ${it.message}`.trim())].join("\n")}
    </p>
  );
}

export const ExecutionLink = ({ id }: { id: string }) => (
  <Link href={`/executions/${id}`} className="mono">{`${id.slice(0, 4)}…${id.slice(-8)}`}</Link>
);

export const WorkflowLink = ({ name }: { name?: string }) => name && <Link href={`/workflows/${name}`}>{name}</Link>;

interface TableProps<Row> {
  rows?: Row[];
  id(row: Row): string | number;
  columns: [Text, (row: Row) => ReactNode][];
  empty?: Text;
}

export function Table<Row>({ rows, id, columns, empty = "There are none." }: TableProps<Row>) {
  const [shown, setShown] = useState(100);
  if (!rows?.length) return rows && <p className="empty">{t(empty)}</p>;
  return (
    <>
      <table className="list">
        <thead>
          <tr>
            {columns.map(([name]) => (
              <th key={name}>{t(name)}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.slice(0, shown).map((row) => (
            <tr key={id(row)}>
              {columns.map(([name, cell]) => (
                <td key={name} data-label={t(name)}>
                  {cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {rows.length > shown && (
        <button type="button" onClick={() => setShown(2 * shown)}>
          {t("Show more")}
        </button>
      )}
    </>
  );
}

/** Buttons of which one is pressed. */
export function Switch<Choice extends Text>({
  choices,
  value,
  onChange,
}: {
  choices: Choice[];
  value: Choice;
  onChange(choice: NoInfer<Choice>): void;
}) {
  return (
    <div className="switch">
      {choices.map((it) => (
        <button type="button" key={it} aria-pressed={it === value} onClick={() => onChange(it)}>
          {t(it)}
        </button>
      ))}
    </div>
  );
}

type Options = (string | [value: string, label: string])[];

export function Select({ label, options, ...rest }: { label: string; options: Options } & React.ComponentProps<"select">) {
  const id = useId();
  return (
    <div className="field">
      <label htmlFor={id}>{label}</label>
      <select id={id} {...rest}>
        {options
          .map((it) => (typeof it === "string" ? [it, it] : it))
          .map(([value, name]) => (
            <option key={value} value={value}>
              {name}
            </option>
          ))}
      </select>
    </div>
  );
}

export function Input({
  label,
  hint,
  rows,
  ...rest
}: { label: string; hint?: string; rows?: number } & React.InputHTMLAttributes<HTMLInputElement & HTMLTextAreaElement>) {
  const id = useId();
  const all = { id, "aria-describedby": hint && `${id}-hint`, autoComplete: "off", spellCheck: false, ...rest };
  return (
    <div className="field">
      <label htmlFor={id}>{label}</label>
      {rows ? <textarea rows={rows} {...all} /> : <input {...all} />}
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  );
}
