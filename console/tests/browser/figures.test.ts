// The figures of docs/performance.md. Those that depend on the machine are only measured with NOVA_FIGURES=1.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { get } from "node:http";
import type { Socket } from "node:net";
import { setTimeout } from "node:timers/promises";
import { expect, test } from "vitest";
import { field, node, Rig, sees, status, workflow } from "./rig";

const rig = new Rig();
const timed = test.runIf(process.env.NOVA_FIGURES);

function atMost(name: string, value: number, limit: number) {
  console.log(`${name}: ${value.toFixed(1)}`);
  expect.soft(value, name).toBeLessThanOrEqual(limit);
}

/** Ten chains side by side. */
const chains = (length: number) => ({
  nodes: Array.from({ length }, (_, at) => ({ id: `n${at}`, type: "set", needs: at < 10 ? undefined : [`n${at - 10}`] })),
});
const signals = (length: number) => ({ do: Array.from({ length }, (_, at) => ({ id: `n${at}`, type: "receive", signal: "go" })) });

test("the first page is small", async () => {
  const page = await rig.open("/");
  await sees(page, "Started in the last hour");
  const [bytes = 0, ms = 0] = await page.evaluate(() => [
    performance.getEntries().reduce((sum, it) => sum + ((it as PerformanceResourceTiming).transferSize ?? 0), 0),
    performance.now(),
  ]);
  atMost("first page, KB", bytes / 1000, 150);
  if (process.env.NOVA_FIGURES) atMost("first page with data, ms", ms, 1000);
});

timed("panning 1,000 nodes", async () => {
  await rig.api("/workflows", workflow("wide", chains(1000)));
  const page = await rig.open("workflows/wide/edit");
  await sees(page, "No problems");
  const tools = await page.context().newCDPSession(page);
  await tools.send("Performance.enable");
  await page.locator(".react-flow__pane").evaluate(async (pane) => {
    for (let frame = 0; frame < 300; frame++) {
      pane.dispatchEvent(new WheelEvent("wheel", { deltaY: 30, bubbles: true, view: window }));
      await new Promise(requestAnimationFrame);
    }
  });
  const { metrics } = await tools.send("Performance.getMetrics");
  const perFrame = (names: RegExp) => metrics.reduce((sum, it) => sum + (names.test(it.name) ? it.value : 0), 0) / 0.3;
  await node(page, "n725").waitFor();
  atMost("script, style and layout per frame, ms", perFrame(/^(Script|Layout|RecalcStyle)Duration/), 8);
  atMost("whole main thread per frame, ms", perFrame(/^TaskDuration/), 16);
});

timed.for(["workflows/huge/edit", "executions/ID"])("10,000 nodes in %s", async (path) => {
  const id = await rig.run("huge", chains(10_000));
  await rig.reaches(id, "COMPLETED");
  const page = await rig.open(path.replace("ID", id));
  await status(page, path.includes("ID") ? "Completed" : "Published");
  await field(page, "Find a node").fill("n9999");
  await node(page, "n9999").waitFor();
  atMost("until the last node is found, ms", await page.evaluate(() => performance.now()), 10_000);
  const longest = await page.evaluate(() => {
    const observer = new PerformanceObserver(() => {});
    observer.observe({ type: "longtask", buffered: true });
    return Math.max(50, ...observer.takeRecords().map((it) => it.duration));
  });
  atMost("longest task, ms", longest, 1000);
});

timed("from a request to the screen", async () => {
  const id = await rig.run("steps", signals(30));
  const [page, times] = [await rig.open(`executions/${id}`), [] as number[]];
  await sees(node(page, "n0"), "Waiting");
  for (let at = 0; at < 30; at++) {
    const shown = page.waitForFunction((key) => document.querySelector(`.good[data-key=${key}]`) && Date.now(), `n${at}`);
    const sent = Date.now();
    await rig.api("/signals", { signal: "go", execution: id });
    times.push(Number(await (await shown).jsonValue()) - sent);
  }
  atMost("slowest of 30 events, ms", Math.max(...times), 200);
});

timed.for(["", "executions", "executions/ID"])("1,000 visible tabs at /%s", async (path) => {
  const [id, seconds, requests] = [await rig.run("watched", signals(1)), 60, [] as string[]];
  // One real tab shows what is requested in that time. A thousand sockets then repeat it.
  const page = await rig.open(path.replace("ID", id));
  await setTimeout(5000);
  page.on("request", (it) => requests.push(it.url()));
  await setTimeout(1000 * seconds);
  await page.close();
  const headers = {
    Connection: "Upgrade",
    Upgrade: "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": Buffer.alloc(16).toString("base64"),
  };
  const [sockets, watch] = [[] as Socket[], Buffer.from(JSON.stringify({ type: "watch", execution: id, after: 0 }))];
  while (sockets.length < 1000) sockets.push((await once(get(`${rig.url}/api/v1/socket`, { headers }), "upgrade"))[1].resume());
  const pongs = setInterval(() => sockets.map((it) => it.write(Buffer.from([0x8a, 0x80, 0, 0, 0, 0]))), 20_000);
  const ticks = () =>
    readFileSync(`/proc/${rig.server?.pid}/stat`, "utf8")
      .split(" ")
      .slice(13, 15)
      .reduce((sum, it) => sum + Number(it), 0);
  const before = ticks();
  await Promise.all(
    sockets.map(async (socket, index) => {
      await setTimeout(index * seconds);
      if (path.includes("ID")) socket.write(Buffer.from([0x81, 0x80 | watch.length, 0, 0, 0, 0, ...watch]));
      for (const url of requests) await rig.api(url.replace(/.*\/api\/v1/, ""));
    }),
  );
  atMost(`% of a core for all of nova dev, with ${requests.length} requests per tab`, (ticks() - before) / seconds, 10);
  clearInterval(pongs);
  expect(sockets.filter((it) => it.closed)).toEqual([]);
  for (const socket of sockets) socket.destroy();
});
