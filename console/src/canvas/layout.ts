// Positions of steps and bodies, from top to bottom. No link leaves a body, so each is laid out alone, innermost first.

import dagre from "@dagrejs/dagre";
import type { Body, Graph, Link, Step } from "../workflow/graph";

export interface Box {
  x: number;
  y: number;
  width: number;
  height: number;
  /** Of the links that end here. */
  routes?: Map<Link, Route>;
}

/** Where a link passes each row, from that of its source to that of its target, relative to its end. */
export type Route = { x: number; top: number; bottom: number }[];

export const STEP = { width: 184, height: 52 };
const [GAP, ROW_GAP, PAD, LABEL] = [24, 44, 12, 32];
/** Beyond so many steps and links, avoiding crossings takes longer than a person waits. */
const TIDY = 250;
const ROW = 30;

/** Rows by the longest path to each step. Steps in a cycle come last. */
function rowsOf(body: Body): Step[][] {
  if (!body.isGraph) return body.steps.map((step) => [step]);
  const state = new Map(body.steps.map((step) => [step, { open: step.incoming.length, next: [] as Step[] }]));
  for (const link of body.links) state.get(link.from)?.next.push(link.to);
  const isFreed = (step: Step, own = state.get(step)) => own && --own.open === 0;
  const rows: Step[][] = [];
  for (let row = body.steps.filter((step) => !step.incoming.length); row.length; ) {
    for (let from = 0; from < row.length; from += ROW) rows.push(row.slice(from, from + ROW));
    row = row.flatMap((step) => state.get(step)?.next ?? []).filter((step) => isFreed(step));
  }
  return rows.concat(body.steps.filter((step) => state.get(step)?.open).map((step) => [step]));
}

/** Puts boxes side by side around x = 0, and returns their bottom. */
function placeRow(boxes: Box[], y: number, gap: number): number {
  let x = -boxes.reduce((sum, box) => sum + box.width + gap, -gap) / 2;
  for (const box of boxes) [box.x, box.y, x] = [x, y, x + box.width + gap];
  return y + Math.max(...boxes.map((box) => box.height));
}

/** With few crossings, and with room for links to pass between steps. */
function placeTidily(body: Body, boxOf: (step: Step) => Box) {
  const plan = new dagre.graphlib.Graph().setGraph({ nodesep: GAP, ranksep: ROW_GAP, edgesep: GAP });
  const endsOf = (link: Link) => ({ v: `:${link.from.key}`, w: `:${link.to.key}` });
  for (const step of body.steps) plan.setNode(`:${step.key}`, boxOf(step));
  for (const link of body.links) plan.setEdge(endsOf(link), {});
  dagre.layout(plan);
  // Positions are those of centres here. They are mirrored, because dagre puts the first steps on the right.
  const [boxes, halfHeights] = [body.steps.map(boxOf), new Map<number, number>()];
  for (const { y, height } of boxes) halfHeights.set(y, Math.max(height / 2, halfHeights.get(y) ?? 0));
  for (const link of body.links) {
    const end = boxOf(link.to);
    const points: { x: number; y: number }[] = [boxOf(link.from), ...plan.edge(endsOf(link)).points.slice(1, -1), end];
    const route = points.flatMap(({ x, y }) => {
      const [half, middle] = [halfHeights.get(y), y - end.y + end.height / 2];
      return half ? { x: end.x - x, top: middle - half, bottom: middle + half } : [];
    });
    end.routes = (end.routes ?? new Map()).set(link, route);
  }
  for (const box of boxes) [box.x, box.y] = [-box.x - box.width / 2, box.y - box.height / 2];
}

/** Moves boxes into a new one. */
function enclose(boxes: Box[], top: number): Box {
  const left = boxes.reduce((least, box) => Math.min(least, box.x), Infinity);
  const around = { x: 0, y: 0, width: STEP.width, height: top };
  for (const box of boxes) {
    [box.x, box.y] = [box.x - left + PAD, box.y + top];
    [around.width, around.height] = [Math.max(around.width, box.x + box.width + PAD), Math.max(around.height, box.y + box.height + PAD)];
  }
  return around;
}

/** The boxes of all that is not inside a folded step, outer ones first. */
export function layOut(graph: Graph, folded: Set<string>): Map<Step | Body, Box> {
  const relative = new Map<Step | Body, Box>();
  let budget = 4 * TIDY;
  const inner = (it: Step | Body): (Step | Body)[] => ("steps" in it ? it.steps : folded.has(it.key) ? [] : it.bodies);
  const boxOf = (it: Step | Body): Box => {
    const box = relative.get(it) ?? ("steps" in it ? ofBody(it) : ofStep(it));
    relative.set(it, box);
    return box;
  };

  function ofStep(step: Step): Box {
    const boxes = inner(step).map(boxOf);
    placeRow(boxes, 0, PAD);
    return enclose(boxes, STEP.height);
  }

  function ofBody(body: Body): Box {
    const [boxes, size] = [body.steps.map(boxOf), body.steps.length + body.links.length];
    if (body.isGraph && body.links.length && size <= Math.min(TIDY, budget)) {
      budget -= size;
      placeTidily(body, boxOf);
    } else {
      rowsOf(body).reduce((y, row) => placeRow(row.map(boxOf), y, GAP) + ROW_GAP, 0);
    }
    return enclose(boxes, LABEL);
  }

  const all = new Map<Step | Body, Box>();
  const place = (it: Step | Body, left: number, top: number) => {
    const { x, y, width, height, routes } = boxOf(it);
    all.set(it, { x: x + left, y: y + top, width, height, routes });
    for (const part of inner(it)) place(part, x + left, y + top);
  };
  placeRow(graph.roots.map(boxOf), 0, GAP);
  for (const root of graph.roots) place(root, 0, 0);
  return all;
}
