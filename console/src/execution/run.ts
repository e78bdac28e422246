// The state of an execution, from its events alone. They count in the order of their numbers, and each only once.

import { useEffect, useState } from "react";
import type { Schema } from "../api/client";
import { listen, send } from "../api/socket";
import { keyOf, type Step } from "../workflow/graph";
import type { Fields } from "../workflow/value";

type Event = Schema["EventBody"];

export interface Attempt {
  from: number;
  until?: number;
  error?: Event["error"];
}

/** One run of a step: in a loop, that of one item or round. */
export interface Visit {
  path: string;
  state: string;
  from: number;
  until?: number;
  attempts: Attempt[];
  output?: unknown;
  error?: Event["error"];
  called?: string | null;
}

export interface Progress {
  /** Numbers of visits by state. */
  counts: Record<string, number>;
  /** Those that are open, and the first ones of each end. */
  visits: Map<string, Visit>;
}

const KEPT = 200;
const OF_NODE: Partial<Record<Event["type"], string>> = {
  nodeStarted: "WAITING",
  workflowCalled: "WAITING",
  attemptStarted: "RUNNING",
  attemptFailed: "RETRYING",
  nodeCompleted: "COMPLETED",
  nodeFailed: "FAILED",
  nodeSkipped: "SKIPPED",
  nodeCancelled: "CANCELLED",
};
const OF_RUN: Partial<Record<Event["type"], string>> = {
  accepted: "RUNNING",
  resumed: "RUNNING",
  suspended: "SUSPENDED",
  cancelRequested: "CANCELLING",
};
const OPEN = ["RUNNING", "RETRYING", "WAITING"];

export interface Run {
  id: string;
  number: number;
  state: string;
  accepted?: Event;
  ended?: Event;
  vars: Fields;
  steps: Map<string, Progress>;
}

const emptyRun = (id: string): Run => ({ id, number: 0, state: "PENDING", vars: {}, steps: new Map() });
export const visitAt = (run: Run, path: string) => run.steps.get(keyOf(path))?.visits.get(path);
const parentOf = (path: string) => path.replace(/(\[[^\]]*\])?((^|\/)(catch|finally|compensate))*(^|\/)[^/]*$/, "");

function change(run: Run, path: string, state: string, at: number): Visit {
  const progress = run.steps.get(keyOf(path)) ?? ({ counts: {}, visits: new Map<string, Visit>() } as Progress);
  const { counts, visits } = progress;
  run.steps.set(keyOf(path), progress);
  const known = visits.get(path);
  // No event says that a group or loop has begun.
  if (!known && parentOf(path) && !visitAt(run, parentOf(path))) change(run, parentOf(path), "RUNNING", at);
  if (known) counts[known.state] = (counts[known.state] ?? 1) - 1;
  const visit: Visit = { path, from: at, attempts: [], ...known, state, until: OPEN.includes(state) ? undefined : at };
  counts[state] = (counts[state] ?? 0) + 1;
  visit.until && counts[state] > KEPT ? visits.delete(path) : visits.set(path, visit);
  return visit;
}

function take(run: Run, event: Event) {
  if (event.number <= run.number) return;
  [run.number, run.state] = [event.number, event.state ?? OF_RUN[event.type] ?? run.state];
  if (event.type === "accepted" || event.type === "ended") run[event.type] = event;
  if (event.var) run.vars[event.var] = event.value;
  const [state, at] = [OF_NODE[event.type], Date.parse(event.at)];
  if (!state || !event.node) return;
  const visit = change(run, event.node, state, at);
  const last = visit.attempts.at(-1);
  if (last && !last.until) Object.assign(last, { until: at, error: event.error });
  if (state === "RUNNING") visit.attempts = [...visit.attempts.slice(-KEPT), { from: at }];
  Object.assign(visit, { output: event.output, error: event.error, called: event.execution ?? visit.called });
}

export function useRun(id = ""): Run {
  const [shown, setShown] = useState(() => emptyRun(id));
  useEffect(() => {
    if (!id) return;
    const run = emptyRun(id);
    const stop = listen({
      opened: () => run.ended || send({ type: "watch", execution: id, after: run.number }),
      received(message) {
        if (message.type !== "events" || message.execution !== id) return;
        for (const event of message.events) take(run, event);
        setShown({ ...run });
      },
    });
    return () => {
      stop();
      send({ type: "unwatch", execution: id });
    };
  }, [id]);
  return shown;
}

/** The state that matters most among the visits of a step. */
export function stateOf(run: Run, step: Step): string {
  const found = [...OPEN, "FAILED", "CANCELLED", "COMPLETED", "SKIPPED"].find((state) => run.steps.get(step.key)?.counts[state]);
  return found ?? (step.body.owner && ["COMPLETED", "SKIPPED"].includes(stateOf(run, step.body.owner)) ? "SKIPPED" : "PENDING");
}

export const visitsOf = (run: Run, step: Step) => [...(run.steps.get(step.key)?.visits.values() ?? [])];

/** The visit of another step in the same item or round. */
export function visitBeside(run: Run, step: Step, path = ""): Visit | undefined {
  const depth = step.key.split("/").length - 1;
  return path ? visitAt(run, [...path.split("/").slice(0, depth), step.id].join("/")) : visitsOf(run, step)[0];
}

/** When a visit could have begun: at the end of the last step before it. */
export function readyAt(run: Run, step: Step, visit: Visit): number {
  const ends = step.incoming.map((link) => visitBeside(run, link.from, visit.path)?.until ?? Infinity).filter((end) => end <= visit.from);
  if (ends.length) return Math.max(...ends);
  const { owner, label } = step.body;
  const around = owner && visitBeside(run, owner, visit.path);
  if (/^(catch|finally|compensate)/.test(label) || owner?.type === "repeat") return visit.from;
  return around ? readyAt(run, owner, around) : Date.parse(run.accepted?.at ?? "");
}
