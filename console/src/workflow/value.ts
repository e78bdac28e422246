// Values of documents. They come from people, so nothing about their shape is assumed.

export type Path = (string | number)[];
export type Fields = Record<string, unknown>;

export const isFields = (value: unknown): value is Fields => typeof value === "object" && value !== null && !Array.isArray(value);
export const fieldsOf = (value: unknown): Fields => (isFields(value) ? value : {});
export const listOf = (value: unknown): unknown[] => (Array.isArray(value) ? value : []);
export const textOf = (value: unknown): string => (typeof value === "string" ? value : (JSON.stringify(value) ?? ""));

export function at(value: unknown, path: Path): unknown {
  return path.reduce(
    (found, key) => (found && typeof found === "object" && Object.hasOwn(found, key) ? (found as Fields)[key] : undefined),
    value,
  );
}
