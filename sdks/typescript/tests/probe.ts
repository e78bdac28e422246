// The program that sdks/tests runs.

import { once } from "node:events";
import { type ApiError, Client, type ExecutionError, type Task, TaskError, Worker } from "../src/index.js";

async function probe(argument: { do: string; value: unknown }, task: Task) {
  if (argument.do === "fail") throw new TaskError("card.declined", "no funds", { detail: argument.value });
  if (argument.do === "crash") throw new Error("broken");
  if (argument.do === "huge") return "x".repeat(100_000_000);
  if (argument.do !== "hang") return argument.value;
  const saved = await task.restore();
  if (saved) return [saved, task.attempt];
  await task.checkpoint("halfway");
  task.heartbeat("alive");
  task.log("hanging");
  await once(task.signal, "abort");
  console.log("cancelled", task.execution);
}

if (process.argv[2] === "worker") {
  await new Worker({ slots: 256 }).task("probe", probe).task("beating", probe, { heartbeatMs: 2000 }).run();
} else {
  const [client, events] = [new Client(), [] as string[]];
  const [first, second] = [await client.submit("waits", { n: 1 }), await client.submit("waits", { n: 2 })];
  for await (const { type } of client.watch(first)) {
    events.push(type);
    if (type === "accepted") await client.signal(first, "go", "привіт");
  }
  await client.cancel(second);
  const state = await client.wait(second).catch((error: ExecutionError) => error.state);
  const many = await client.submitMany(
    "counts",
    Array.from({ length: 1101 }, (_, n) => ({ n: n - 1 })),
  );
  const ends = [(many[0] as ApiError).code, await client.wait(String(many.at(-1)))];
  console.log(JSON.stringify([events, await client.wait(first), (await client.get(first)).workflow, state, ...ends]));
}
