// Data of users, of any size and with any characters.

import { useMemo } from "react";
import { apiPath } from "../api/client";
import { count, t } from "../i18n";
import { at, isFields, textOf } from "../workflow/value";

const [MAX_CHARACTERS, MAX_LINES] = [3_000, 40];

/** The beginning of a text. Characters that would reorder or hide their neighbours are spelled out. */
export function visible(text: string, most = 300): string {
  const spelled = text
    .slice(0, most)
    .replace(/(?![\n\t])[\p{Cc}\p{Bidi_Control}]/gu, (it) => `\\u${it.charCodeAt(0).toString(16).padStart(4, "0")}`);
  return text.length > most ? `${spelled}…` : spelled;
}

export function summary(value: unknown): string {
  if (Array.isArray(value)) return `[… ${count(value.length)}]`;
  return visible(isFields(value) && !("rawJSON" in value) ? `{ ${Object.keys(value).slice(0, 9).join(", ")} }` : textOf(value), 24);
}

export function download(name: string, text: string) {
  const href = URL.createObjectURL(new Blob([text], { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(URL.revokeObjectURL, 60_000, href);
}

interface Props {
  label: string;
  value: unknown;
  /** The execution that has the value if it is only a reference. */
  execution?: string;
  isText?: boolean;
  fromEnd?: boolean;
}

export function Value({ label, value, execution, isText, fromEnd }: Props) {
  const text = useMemo(() => (isText ? textOf(value) : JSON.stringify(value, null, 2)), [value, isText]);
  if (!text) return null;
  const lines = fromEnd ? text.slice(-MAX_CHARACTERS).split("\n").slice(-MAX_LINES) : text.slice(0, MAX_CHARACTERS).split("\n", MAX_LINES);
  const { length } = lines.join("\n");
  const hash = at(value, ["$stored", "hash"]);
  return (
    <figure>
      <figcaption>{label}</figcaption>
      <pre>{visible(fromEnd ? text.slice(-length) : text, length)}</pre>
      {length < text.length && (
        <button type="button" onClick={() => download(`${label}.${isText ? "txt" : "json"}`, text)}>
          {t("Download all {0} characters", count(text.length))}
        </button>
      )}
      {execution && /^[0-9a-f]{64}$/.test(textOf(hash)) && (
        <a download href={`${apiPath}/executions/${execution}/payloads/${hash}`}>
          {t("Download")}
        </a>
      )}
    </figure>
  );
}
