// Opens each screen light and dark, wide and narrow. With NOVA_UPDATE=1, it also writes the pictures of docs/console.md.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import axe from "axe-core";
import { chromium, type Page } from "playwright-core";
import { beforeAll, expect, test, vi } from "vitest";
import { button, CHROMIUM, field, link, NOVA, node, Rig, ROOT, sees } from "./rig";

const rig = new Rig();
const runs: string[] = [];

beforeAll(async () => {
  const shop = spawn(`${dirname(NOVA)}/examples/shop`);
  try {
    const baseUrl = String(await once(shop.stdout, "data"))
      .replace("ready ", "")
      .trim();
    const order = readFileSync(`${ROOT}/examples/order.yaml`, "utf8");
    for (const [text, state] of [
      [order.replace("/results", "/result"), "FAILED"],
      [order, "COMPLETED"],
    ] as const) {
      await rig.api("/workflows", text);
      runs.unshift(await rig.run("order", undefined, { baseUrl, orderId: `A-100${runs.length}` }));
      await rig.reaches(runs[0] ?? "", state);
    }
  } finally {
    shop.kill();
  }
  for (const name of ["hello", "ship", "approval"]) rig.nova("apply", `examples/${name}.yaml`);
  await rig.run("approval", undefined, { order: "A-7", total: 2500 });
  await rig.run("refund", { do: [{ id: "ask", name: "Refund of order A-7", type: "approval", timeout: "2d" }] });
  await rig.api("/triggers", { id: "every-morning", workflow: "hello", type: "cron", schedule: "30 7 * * *", input: { name: "world" } });
  await rig.api("/secrets", { name: "shop-token", value: "only an example" });
  await vi.waitFor(async () => expect((await rig.api("/executions")).executions).toHaveLength(4), 45_000);
});

const after = (name: string, text: string) => (page: Page) =>
  button(page, name)
    .click()
    .then(() => sees(page, text));
const SCREENS: [name: string, path: string, ready: string | ((page: Page) => Promise<void>)][] = [
  ["dashboard", "", "refund"],
  ["workflows", "workflows", "refund"],
  ["workflow", "workflows/order", "Fetch the order"],
  ["runs", "workflows/order", after("Recent runs", "Newest first")],
  ["versions", "workflows/order", after("Versions", "Unchanged lines")],
  [
    "builder",
    "workflows/approval/edit",
    (page) =>
      node(page, "payment")
        .click()
        .then(() => sees(page, "No problems")),
  ],
  ["executions", "executions", "Completed"],
  ["execution", "executions/$1?node=post", "evaluated again"],
  ["timeline", "executions/$0?node=stock", after("Timeline", "evaluated again")],
  ["compare", "executions/$1/compare/$0", "http.4xx.404"],
  ["approvals", "approvals", "Refund of order"],
  ["triggers", "triggers", "every-morning"],
  ["pools", "pools", "Connected"],
  ["settings", "settings", "shop-token"],
];

async function save(name: string, shots: Buffer[], width: number, height: number) {
  const page = await rig.browser.newPage({ viewport: { width, height } });
  await page.setContent(
    `<body style="margin:0;display:flex;flex-wrap:wrap;gap:10px;background:#888">${shots.map((it) => `<img src="data:image/png;base64,${it.toString("base64")}">`).join("")}`,
  );
  const { data } = await (await page.context().newCDPSession(page)).send("Page.captureScreenshot", { format: "webp", quality: 60 });
  writeFileSync(`${ROOT}/docs/console/${name}.webp`, data, "base64");
}

test.for(SCREENS)("%s is accessible and fits the window", async ([name, path, ready]) => {
  const [page, shots] = [await rig.open(path.replace(/\$(\d)/g, (_, index) => runs[index] ?? "")), [] as Buffer[]];
  await (typeof ready === "string" ? sees(page, ready) : ready(page));
  await page.evaluate(axe.source);
  for (const colorScheme of ["light", "dark"] as const) {
    for (const width of [1280, 390]) {
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize({ width, height: 800 });
      const { violations } = await page.evaluate<axe.AxeResults>("axe.run({ resultTypes: ['violations'] })");
      expect
        .soft(violations.map((it) => `${it.id}: ${it.nodes[0]?.html} ${it.nodes[0]?.failureSummary}`).join("\n"), `${colorScheme} ${width}`)
        .toBe("");
      expect.soft(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(width);
      if (process.env.NOVA_UPDATE) shots.push(await page.screenshot());
    }
  }
  if (shots.length) await save(name, shots, 1680, 1610);
  if (shots.length && name === "builder") await save("cover", shots.slice(0, 1), 1280, 800);
});

test("the language is that of the browser, until another one is chosen", async () => {
  const page = await rig.open("/", { locale: "uk-UA" });
  await link(page, "Налаштування").click();
  expect(await page.locator("html").getAttribute("lang")).toBe("uk");
  await field(page, "Мова").selectOption("English");
  await link(page, "Settings").waitFor();
});

test("the browser can install it as an app", async ({ onTestFinished }) => {
  const profile = await chromium.launchPersistentContext(`${rig.data}/profile`, CHROMIUM);
  onTestFinished(() => profile.close());
  const page = await profile.newPage();
  const obstacles = async (path: string) => {
    await page.goto(rig.url + path);
    return (await (await profile.newCDPSession(page)).send("Page.getInstallabilityErrors")).installabilityErrors;
  };
  expect(await obstacles("/readyz")).not.toEqual([]);
  expect(await obstacles("/")).toEqual([]);
});

test("no link passes behind a node", async () => {
  const page = await rig.open("workflows/order");
  const links = page.locator(".react-flow__edge-path");
  await expect.poll(() => links.count()).toBe(14);
  const hidden = await links.evaluateAll((all: SVGPathElement[]) =>
    all.flatMap((path) =>
      [0.2, 0.35, 0.5, 0.65, 0.8].flatMap((share) => {
        const { x, y } = path.getPointAtLength(share * path.getTotalLength()).matrixTransform(path.getScreenCTM() ?? undefined);
        return document.elementFromPoint(x, y)?.closest(".title")?.textContent ?? [];
      }),
    ),
  );
  expect(hidden).toEqual([]);
});
