// The graph of a document, also of one with errors. Nodes are called steps here, because the canvas and YAML have nodes too.

import { at, type Fields, fieldsOf, isFields, listOf, type Path, textOf } from "./value";

export interface Step {
  /** Its path in events, without the numbers of items and rounds. */
  key: string;
  id: string;
  type: string;
  path: Path;
  fields: Fields;
  body: Body;
  bodies: Body[];
  incoming: Link[];
}

export interface Link {
  from: Step;
  to: Step;
  port: string;
  /** Where the document states it. The order of a list is stated nowhere. */
  path?: Path;
}

export interface Body {
  key: string;
  label: string;
  path: Path;
  isGraph: boolean;
  vars: Fields;
  owner?: Step;
  steps: Step[];
  links: Link[];
}

export interface Graph {
  document: unknown;
  /** The main body comes first. */
  roots: Body[];
  steps: Map<string, Step>;
  bodies: Map<string, Body>;
}

const MAX_PATH = 100;
const CONTAINERS = ["group", "foreach", "repeat", "race"];

export const keyOf = (path: string) => path.replace(/\[\d+\]/g, "");

/** The ports between which a step chooses. */
export function branchesOf({ type, fields, bodies }: Step): string[] {
  if (type === "if") return ["true", "false"];
  if (type === "approval") return ["approved", "rejected"];
  if (type === "race") return bodies[0]?.steps.map((step) => step.id) ?? [];
  return type === "switch" ? [...listOf(fields.cases).map((it) => textOf(fieldsOf(it).name)), textOf(fields.default ?? "default")] : [];
}

function linksOf(document: unknown, body: Body): Link[] {
  const byId = new Map<unknown, Step>(body.steps.map((step) => [step.id, step]));
  const links: Link[] = [];
  const add = (from: Step | undefined, to: Step | undefined, port: string, path?: Path) =>
    from && to && links.push({ from, to, port, path });
  body.steps.forEach((step, index) => {
    const { needs, next, cases } = step.fields;
    if (body.isGraph) {
      listOf(needs).forEach((need, number) => {
        const [id, port = "ok"] = textOf(need).split(".");
        add(byId.get(id), step, port, [...step.path, "needs", number]);
      });
      return;
    }
    if (next === undefined || "when" in step.fields) add(step, body.steps[index + 1], "ok");
    add(step, byId.get(next), "next", [...step.path, "next"]);
    for (const [number, it] of listOf(cases).map(fieldsOf).entries())
      add(step, byId.get(it.next), textOf(it.name), [...step.path, "cases", number, "next"]);
  });
  const edges = body.path.with(-1, "edges");
  for (const [number, it] of listOf(body.isGraph && at(document, edges))
    .map(fieldsOf)
    .entries()) {
    add(byId.get(it.source), byId.get(it.target), textOf(it.port ?? "ok"), [...edges, number]);
  }
  return links;
}

export function graphOf(document: unknown): Graph {
  const graph: Graph = { document, roots: [], steps: new Map(), bodies: new Map() };

  function readBody(path: Path, label: string, prefix: string, owner?: Step): Body {
    const body: Body = {
      key: `${prefix}#${label}`,
      label,
      path,
      isGraph: path.at(-1) === "nodes",
      vars: fieldsOf(at(document, path.with(-1, "vars"))),
      owner,
      steps: [],
      links: [],
    };
    graph.bodies.set(body.key, body);
    listOf(at(document, path)).forEach((fields, index) => {
      if (!isFields(fields) || path.length > MAX_PATH) return;
      const [id, type] = [textOf(fields.id ?? "?"), textOf(fields.type ?? "group")];
      const key = graph.steps.has(prefix + id) ? `${prefix}${id}~${graph.steps.size}` : prefix + id;
      const step: Step = { key, id, type, path: [...path, index], fields, body, bodies: [], incoming: [] };
      graph.steps.set(key, step);
      step.bodies = readBodies(step.path, step);
      body.steps.push(step);
    });
    body.links = linksOf(document, body);
    for (const link of body.links) link.to.incoming.push(link);
    return body;
  }

  function readBodies(path: Path, owner?: Step): Body[] {
    const [fields, inside] = [fieldsOf(at(document, path)), owner ? `${owner.key}/` : ""];
    const bodies: Body[] = [];
    const add = (place: Path, label: string, prefix: string, always = false) => {
      if (always || at(fields, place) !== undefined) bodies.push(readBody([...path, ...place], label, prefix, owner));
    };
    const form = (holder: Fields) => ("nodes" in holder ? "nodes" : "do");
    add([form(fields)], "", inside, !owner || CONTAINERS.includes(owner.type));
    for (const [number, it] of listOf(fields.cases).map(fieldsOf).entries()) {
      add(["cases", number, form(it)], textOf(it.name), `${owner?.key}[${textOf(it.name)}]/`);
    }
    add(["then"], "then", `${owner?.key}[true]/`, owner?.type === "if" && ("else" in fields || !owner.body.isGraph));
    add(["else"], "else", `${owner?.key}[${owner && branchesOf(owner).at(-1)}]/`, owner?.type === "if" && bodies.length > 0);
    for (const [number, it] of listOf(fields.catch).map(fieldsOf).entries())
      add(["catch", number, form(it)], `catch ${number + 1}`, `${inside}catch/`);
    for (const name of ["finally", "compensate"]) add([name], name, `${inside}${name}/`);
    return bodies;
  }

  graph.roots = readBodies(["spec"]);
  return graph;
}

/** The steps that end before this one begins, nearest first. */
export function stepsBefore(step: Step): Step[] {
  const found = new Set([step]);
  if (step.body.isGraph) for (const next of found) for (const link of next.incoming) found.add(link.from);
  const own = step.body.isGraph ? [...found].slice(1) : step.body.steps.slice(0, step.body.steps.indexOf(step)).reverse();
  return step.body.owner ? own.concat(stepsBefore(step.body.owner)) : own;
}

/** The step and those that contain it, innermost first. */
export const lineageOf = (step?: Step): Step[] => (step ? [step, ...lineageOf(step.body.owner)] : []);
