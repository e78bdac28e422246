// Texts are written in English. The type checker demands a translation of each.

import { preferences } from "../ui/store";
import type uk from "./uk";

export type Text = keyof typeof uk;

export const { language, zone } = preferences.value;
let translations: Partial<typeof uk> = {};

export async function loadLanguage() {
  if (language === "uk") translations = (await import("./uk")).default;
  document.documentElement.lang = language;
}

export const t = (text: Text, ...values: (string | number)[]) =>
  (translations[text] ?? text).replace(/\{(\d)\}/g, (_, index) => String(values[index]));

const digits = { month: "short", day: "numeric", hour: "2-digit", minute: "2-digit", second: "2-digit", hourCycle: "h23" } as const;
const times = new Intl.DateTimeFormat(language, {
  year: "numeric",
  ...digits,
  timeZoneName: "short",
  timeZone: zone === "UTC" ? zone : undefined,
});

export const time = (at?: string | number | null) => (at ? times.format(new Date(at)) : "");
export const count = new Intl.NumberFormat(language).format;

const UNITS = Object.entries({ day: 86_400_000, hour: 3_600_000, minute: 60_000, second: 1_000, millisecond: 1 }).map(([unit, size]) => ({
  size,
  format: new Intl.NumberFormat(language, { style: "unit", unit, maximumFractionDigits: 1 }).format,
}));

export function duration(ms: number): string {
  const unit = UNITS.find(({ size }) => ms >= size || size === 1);
  return unit?.format(Math.max(0, Math.round(ms)) / unit.size) ?? "";
}
