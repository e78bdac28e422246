// JSON whose numbers keep their digits: an id of 19 digits, or the 1.0 that expressions tell from 1.

const { rawJSON } = JSON as { rawJSON?: (text: string) => unknown };

export function parseExact(text: string): unknown {
  return JSON.parse(text, (_, value, { source }: { source?: string } = {}) =>
    typeof value === "number" && rawJSON && source && source !== String(value) ? rawJSON(source) : value,
  );
}
