// What each action on the canvas changes in a document.

import { type Body, type Graph, type Link, lineageOf, type Step, stepsBefore } from "./graph";
import { at, type Fields, isFields, listOf, type Path } from "./value";

export type Edit =
  | { op: "set" | "insert"; path: Path; value: unknown }
  | { op: "remove"; path: Path }
  /** Within a list, to the place after the item `after`. */
  | { op: "move"; path: Path; after: number };

const need = (id: string, port: string) => (port === "ok" ? id : `${id}.${port}`);
const indexOf = (step: Step) => Number(step.path.at(-1));
const isNeed = (link: Link) => link.path?.at(-2) === "needs";

function insert(graph: Graph, list: Path, value: unknown, index?: number): Edit {
  const { length } = listOf(at(graph.document, list));
  return length ? { op: "insert", path: [...list, index ?? length], value } : { op: "set", path: list, value: [value] };
}

export function freeId(graph: Graph, stem: string): string {
  const taken = new Set([...graph.steps.values()].map((step) => step.id));
  let number = 1;
  while (taken.has(stem + number)) number++;
  return stem + number;
}

/** Adds a step at the end of a body, after a step, or on a link. */
export function add(graph: Graph, place: Body | Step | Link, fields: Fields & { id: string }): Edit[] {
  if ("steps" in place) return [insert(graph, place.path, fields)];
  const [from, port] = "from" in place ? [place.from, place.port] : [place, "ok"];
  if (!from.body.isGraph) return [insert(graph, from.body.path, fields, indexOf(from) + 1)];
  const added = insert(graph, from.body.path, { ...fields, needs: [need(from.id, port)] }, indexOf(from) + 1);
  if (!("from" in place) || !place.path) return [added];
  return [{ op: "set", path: place.path, value: isNeed(place) ? fields.id : { source: fields.id, target: place.to.id } }, added];
}

export const canConnect = (from: Step, to: Step) =>
  from !== to && from.body === to.body && !(from.body.isGraph && stepsBefore(from).includes(to));

/** In a list, this makes `to` the step after `from`. */
export function connect(graph: Graph, from: Step, port: string, to: Step): Edit[] {
  if (!from.body.isGraph) return indexOf(to) === indexOf(from) + 1 ? [] : [{ op: "move", path: to.path, after: indexOf(from) }];
  const exists = to.incoming.some((link) => link.from === from && link.port === port);
  return exists ? [] : [insert(graph, [...to.path, "needs"], need(from.id, port))];
}

/** The links must be in the order of the document. A list that becomes empty is removed. */
export function disconnect(graph: Graph, links: Link[]): Edit[] {
  const left = new Map<unknown, number>();
  return links.toReversed().flatMap(({ path }): Edit[] => {
    if (!path) return [];
    const list = at(graph.document, path.slice(0, -1));
    left.set(list, (left.get(list) ?? listOf(list).length) - 1);
    return [{ op: "remove", path: left.get(list) === 0 ? path.slice(0, -1) : path }];
  });
}

export function remove(graph: Graph, step: Step): Edit[] {
  const links = step.body.links.filter((link) => link.from === step || link.to === step);
  const isOptional = step.body.steps.length === 1 && !["do", "nodes", "then"].includes(String(step.body.path.at(-1)));
  return [...disconnect(graph, links), { op: "remove", path: isOptional ? step.body.path : step.path }];
}

export const isId = (text: string) => /^[A-Za-z][\w-]{0,62}$/.test(text);
export const member = (name: string) => (/^[A-Za-z_]\w*$/.test(name) ? `.${name}` : `['${name.replace(/['\\]/g, "\\$&")}']`);

/** Changes an id, with the links and expressions that name it. */
export function rename(graph: Graph, step: Step, id: string): Edit[] {
  const edits: Edit[] = [];
  const set = (path: Path, value: string) => edits.push({ op: "set", path, value });
  set([...step.path, "id"], id);
  for (const link of step.body.links) {
    if (!link.path) continue;
    if (link.from === step && step.body.isGraph) isNeed(link) ? set(link.path, need(id, link.port)) : set([...link.path, "source"], id);
    if (link.to === step && !isNeed(link)) set(step.body.isGraph ? [...link.path, "target"] : link.path, id);
  }
  if (!isId(step.id)) return edits;
  const reference = new RegExp(`(?<![\\w./])nodes(\\.${step.id}\\b|\\[['"]${step.id}['"]\\])`, "g");
  const others = new Set<unknown>(
    [...graph.steps.values()].filter((it) => lineageOf(it).every((around) => around.body !== step.body)).map((it) => it.fields),
  );
  const visit = (value: unknown, path: Path) => {
    const inner = isFields(value) ? Object.entries(value) : listOf(value).entries();
    for (const [key, item] of inner) if (!others.has(item)) visit(item, [...path, key]);
    if (typeof value === "string" && value.match(reference)) set(path, value.replace(reference, `nodes${member(id)}`));
  };
  const scope = step.body.path.slice(0, -1);
  visit(at(graph.document, scope), scope);
  return edits;
}
