// Evaluates the expressions of a step with the data of a run.

import { useQuery } from "@tanstack/react-query";
import { api, ok, type Schema } from "../api/client";
import { parseExact } from "../api/exact";
import { member } from "../workflow/edits";
import { lineageOf, type Step, stepsBefore } from "../workflow/graph";
import { at, type Fields, fieldsOf } from "../workflow/value";
import { type Run, visitBeside } from "./run";

function valuesOf(run: Run, step: Step, path?: string, isWanted: (step: Step) => boolean = () => true): Fields {
  const { input, workflow, version, startedBy, at: startedAt } = run.accepted ?? {};
  const nodes = stepsBefore(step)
    .filter(isWanted)
    .map((before) => {
      const { output = null, error, state, attempts } = visitBeside(run, before, path) ?? {};
      return [before.id, { output, error, state, attempts: attempts?.length }];
    });
  const vars = Object.assign(
    {},
    ...lineageOf(step)
      .map((it) => it.body.vars)
      .reverse(),
    run.vars,
  );
  return { input, nodes: Object.fromEntries(nodes), vars, execution: { id: run.id, workflow, version, startedAt, startedBy } };
}

async function evaluate(run: Run, step: Step, template: unknown, path?: string): Promise<Schema["EvaluatedBody"]> {
  const text = JSON.stringify(template);
  const values = valuesOf(run, step, path, (it) => text.includes(it.id));
  const around = (type: string) => lineageOf(step.body.owner).find((it) => it.type === type);
  const numberIn = (loop?: Step) => loop && Number(path?.split("/")[loop.key.split("/").length - 1]?.match(/\[(\d+)\]/)?.[1] ?? 0);
  const [loop, index] = [around("foreach"), numberIn(around("foreach"))];
  if (loop?.fields.items && !loop.fields.batch && text.includes("item")) {
    const items = (await evaluate(run, loop, loop.fields.items, path)).value;
    values.item = typeof items === "number" ? index : at(items, [index ?? 0]);
  }
  const body = { template, values: { ...values, index, round: numberIn(around("repeat")) } };
  return fieldsOf(parseExact(await ok(api.POST("/expressions/evaluate", { body, parseAs: "text" }))));
}

export const isExpression = (value: unknown) => JSON.stringify(value ?? "").includes("${");

export function useEvaluated(run: Run, step: Step, template: unknown, path?: string) {
  const enabled = !!run.accepted && isExpression(template);
  const queryKey = ["evaluated", run.id, run.state, step.key, path, template];
  return useQuery({ queryKey, queryFn: () => evaluate(run, step, template, path), enabled, gcTime: 0 }).data;
}

/** What an expression of the step can read, with the values of the run. */
export function suggestionsFor(run: Run, step: Step): [path: string, value: unknown][] {
  const found: [string, unknown][] = [];
  const add = (path: string, value: unknown, depth = 0) => {
    if (found.length >= 500) return;
    found.push([path, value]);
    for (const [key, item] of Object.entries(fieldsOf(value)).slice(0, depth < 3 ? 25 : 0))
      if (key !== "rawJSON") add(path + member(key), item, depth + 1);
  };
  const { input, nodes, vars } = valuesOf(run, step);
  add("input", input);
  if (lineageOf(step.body.owner).some((it) => it.type === "foreach")) add("item", undefined);
  for (const [name, value] of Object.entries(fieldsOf(vars))) add(`vars${member(name)}`, value);
  for (const [id, node] of Object.entries(fieldsOf(nodes))) add(`nodes${member(id)}.output`, fieldsOf(node).output ?? undefined);
  return found;
}
