// Random documents in all styles, edited with the actions of the canvas.

import fc from "fast-check";
import { expect, test } from "vitest";
import { Document, visit } from "yaml";
import { layOut } from "../src/canvas/layout";
import * as edits from "../src/workflow/edits";
import { type Graph, graphOf, lineageOf, type Step } from "../src/workflow/graph";
import { parse } from "../src/workflow/parse";
import { spliced, splicesOf } from "../src/workflow/splice";
import { at, type Fields } from "../src/workflow/value";

type Pick = <T>(all: T[]) => T;
const VALUES = ["plain", "a: b # c", "two\nlines\n", "true", "", "привіт 🙂", 1.5, null, [1, "x"], { a: { b: [] } }, [{ a: 1 }, { b: 2 }]];

function randomText(pick: Pick): string {
  let count = 0;
  const body = (depth: number): Fields => {
    const [form, steps, edges] = [pick(["do", "nodes"]), [] as Fields[], [] as Fields[]];
    for (let left = pick([1, 2, 3, 4]); left--; ) {
      const [id, before] = [`n${count++}`, form === "nodes" ? steps.filter(() => pick([true, false])) : []];
      const step: Fields =
        depth < 2 && pick([0, 0, 1])
          ? { id, type: "group", ...body(depth + 1) }
          : { id, type: "transform", with: { a: structuredClone(pick(VALUES)) } };
      if (pick([0, 0, 1])) edges.push(...before.map((it) => ({ source: it.id, target: id })));
      else if (before.length) step.needs = before.map((it) => it.id + pick(["", ".error"]));
      steps.push(step);
    }
    return { [form]: steps, ...(edges.length && { edges }) };
  };
  const value = { apiVersion: "nova/v1", spec: body(0), metadata: { name: "w" } };
  if (pick([0, 0, 0, 1])) return JSON.stringify(value, null, pick([0, 2]));
  const tree = new Document(value);
  visit(tree, {
    Collection(key, node, path) {
      node.flow = path.length > 3 && pick([false, false, true]);
      if (typeof key === "number" && pick([0, 1])) node.commentBefore = ` note ${count++}`;
      if (node.flow && pick([0, 0, 1])) node.comment = ` remark ${count++}`;
    },
  });
  return tree.toString({ indentSeq: pick([true, false]), lineWidth: pick([0, 60]) });
}

const links = (graph: Graph) => [...graph.bodies.values()].flatMap((body) => (body.isGraph ? body.links : []));
const named = (link: { from: { id: string }; port: string; to: { id: string } }) => `${link.from.id} ${link.port} ${link.to.id}`;

/** What the canvas shows: each step with the one around it, and the links. */
function picture(graph: Graph): string[] {
  const steps = [...layOut(graph, new Set()).keys()].flatMap((it) => ("id" in it ? `${it.id} in ${it.body.owner?.id}` : []));
  return [...steps, ...links(graph).map(named)];
}

interface Action {
  edits: edits.Edit[];
  /** The steps whose lines may change. */
  touched: Step[];
  shows: string[];
  holds?: (graph: Graph) => void;
}

function randomAction(pick: Pick, graph: Graph): Action {
  const [step, now, id] = [pick([...graph.steps.values()]), picture(graph), edits.freeId(graph, "new")];
  const [other, link, value] = [pick(step.body.steps), pick(links(graph)), pick(VALUES)];
  const neighbours = [step, ...step.body.links.filter((it) => it.from === step && it.path).map((it) => it.to)];
  const follows = (second: string) => (after: Graph) =>
    expect(after.bodies.get(step.body.key)?.links.map(named)).toContain(`${step.id} ok ${second}`);
  const linked = (second: string) => (step.body.isGraph ? [`${step.id} ok ${second}`] : []);
  const kind = pick(["add", "append", "split", "connect", "disconnect", "remove", "rename", "set"]);
  if (kind === "add") {
    return {
      edits: edits.add(graph, step, { id, type: "group" }),
      touched: [],
      shows: [...now, `${id} in ${step.body.owner?.id}`, ...linked(id)],
      holds: follows(id),
    };
  } else if (kind === "append") {
    const body = pick([...graph.bodies.values()]);
    return {
      edits: edits.add(graph, body, { id, type: "set" }),
      touched: body.steps.length ? [] : lineageOf(body.owner).slice(0, 1),
      shows: [...now, `${id} in ${body.owner?.id}`],
    };
  } else if (kind === "connect" && edits.canConnect(step, other)) {
    return {
      edits: edits.connect(graph, step, "ok", other),
      touched: [other],
      shows: [...now, ...linked(other.id)],
      holds: follows(other.id),
    };
  } else if (link && (kind === "disconnect" || kind === "split")) {
    const shows = now.filter((it) => it !== named(link));
    if (kind === "disconnect") return { edits: edits.disconnect(graph, [link]), touched: [link.to], shows };
    shows.push(`${id} in ${link.to.body.owner?.id}`, named({ ...link, to: { id } }), `${id} ok ${link.to.id}`);
    return { edits: edits.add(graph, link, { id, type: "set" }), touched: [link.to], shows };
  } else if (kind === "remove") {
    const gone = [...graph.steps.values()].filter((it) => lineageOf(it).includes(step)).map((it) => it.id);
    return {
      edits: edits.remove(graph, step),
      touched: neighbours,
      shows: now.filter((it) => !it.split(" ").some((word) => gone.includes(word))),
    };
  } else if (kind === "rename") {
    return {
      edits: edits.rename(graph, step, id),
      touched: neighbours,
      shows: now.map((it) => it.replace(new RegExp(`\\b${step.id}\\b`), id)),
    };
  }
  const path = [...step.path, "with", pick(["a", "b"])];
  return {
    edits: [{ op: "set", path, value }],
    touched: [step],
    shows: now,
    holds: (after) => expect(at(after.document, path)).toEqual(value),
  };
}

/** Lines outside of the touched steps are still there, in their order. A list may only gain or lose a comma, an item or its brackets. */
function checkLines(before: string, after: string, action: Action) {
  const { lines } = parse(before);
  const ranges = action.touched.map((step) => lines.get(step.key) ?? [0, 0]);
  const changesEdges = action.edits.some((it) => it.path.includes("edges"));
  const bare = (line: string) => line.replace(/,| \[\]/g, "");
  const now = after.split("\n").map(bare);
  let [from, edgesIndent] = [0, Infinity];
  for (const [index, line] of before.split("\n").entries()) {
    const indent = line.search(/\S/) + Number(/^\s*[-#\]]/.test(line));
    edgesIndent = line.includes("edges") ? indent : indent > edgesIndent ? edgesIndent : Infinity;
    const sharesLine = /\[.*\bid"?:/.test(line) && action.edits.some((it) => it.op !== "set");
    if (
      sharesLine ||
      (changesEdges && edgesIndent < Infinity) ||
      ranges.some(([first = 0, last = 0]) => first <= index + 1 && index < last)
    )
      continue;
    from = now.indexOf(bare(line), from) + 1;
    if (!from) throw new Error(`line ${index + 1} was changed`);
  }
}

test("only the touched lines change, and the text means what the graph shows", () => {
  const property = fc.property(fc.gen(), (generate) => {
    const pick: Pick = (all) => all[generate(fc.nat) % all.length] as never;
    let text = randomText(pick);
    for (let round = 0, graph = graphOf(parse(text).document); round < 6 && graph.steps.size; round++) {
      const action = randomAction(pick, graph);
      try {
        const after = spliced(text, splicesOf(text, action.edits));
        graph = graphOf(text.startsWith("{") ? JSON.parse(after) : parse(after).document);
        expect(new Set(picture(graph))).toEqual(new Set(action.shows));
        action.holds?.(graph);
        checkLines(text, after, action);
        text = after;
      } catch (cause) {
        throw new Error(`${JSON.stringify(action.edits)} in\n${text}`, { cause });
      }
    }
  });
  fc.assert(property, { numRuns: Number(process.env.RUNS ?? 150), seed: Number(process.env.SEED ?? 1) });
});

test("a new id reaches expressions, and an edit through an anchor is refused", () => {
  const text = "spec:\n  do:\n    - { id: a, with: &same { n: 1 } }\n    - { id: b, with: *same, when: nodes.a.output > nodes.ab } # why\n";
  const graph = graphOf(parse(text).document);
  const renamed = spliced(text, splicesOf(text, edits.rename(graph, graph.steps.get("a") as Step, "my-a")));
  expect(renamed).toContain(`when: "nodes['my-a'].output > nodes.ab" } # why`);
  expect(() => splicesOf(text, [{ op: "set", path: ["spec", "do", 0, "with", "n"], value: 2 }])).toThrow();
});
