import type { Locator, Page } from "playwright-core";
import { expect, test } from "vitest";
import { button, confirm, field, link, node, Rig, sees, status, submit, type } from "./rig";

const rig = new Rig();

const SIX = [
  { id: "echo1" },
  { id: "if1", needs: ["echo1"], then: [{ id: "transform1" }] },
  { id: "foreach1", needs: ["if1"], do: [{ id: "wait1" }] },
  { id: "fail1", needs: ["foreach1"] },
];
const NOTES = `apiVersion: nova/v1
kind: Workflow
metadata: { name: NAME }
spec:
  timeout: 1h
  do:
    # Greets.
    - { id: greet, type: task, kind: echo, with: hello }  # politely
`;

async function edit(name: string): Promise<Page> {
  await rig.api("/workflows", NOTES.replace("NAME", name));
  const page = await rig.open(`workflows/${name}/edit`);
  await node(page, "greet").waitFor();
  return page;
}

/** Publishes the six nodes, sees the last one fail, repairs it, and runs again from there. */
async function runAndRepair(page: Page, name: string, press: (it: Locator) => Promise<void>, repair: () => Promise<void>) {
  const started = async () => {
    const { events } = await rig.api(`/executions/${/executions\/(\w+)/.exec(page.url())?.[1]}/events`);
    return [...new Set(events.flatMap((it: { type: string; node: string }) => (it.type === "attemptStarted" ? it.node : [])))];
  };
  await confirm(page, "Publish", press);
  expect((await rig.api(`/workflows/${name}/source`)).document.spec.nodes).toMatchObject(SIX);
  await confirm(page, "Run", press);
  await status(page, "Failed");
  await sees(node(page, "foreach1/wait1"), "3 of 3");
  expect(await started()).toEqual(["echo1", "fail1"]);
  await press(button(page, "Show fail1"));
  await press(link(page, "Edit"));
  await repair();
  await confirm(page, "Publish", press);
  await press(link(page, "Back to the execution"));
  await confirm(page, "Run again from fail1", press);
  await status(page, "Completed");
  await sees(page, `${name}, version 2`);
  expect(await started()).toEqual(["fail1"]);
}

test("a workflow is built, run and repaired with the mouse alone", async () => {
  const page = await rig.open("/", { viewport: { width: 1280, height: 1000 } });
  const offer = (name: string) => page.locator(`.palette button:has(strong:text-is("${name}"))`);
  const body = (key: string) => page.locator(`.body[data-key="${key}"]`);
  await link(page, "Workflows").click();
  await confirm(page, "New workflow");
  await offer("echo").dragTo(body("#"));
  await offer("if").click();
  await offer("transform").dragTo(body("if1[true]/#then"));
  await offer("foreach").dragTo(node(page, "if1"));
  await button(page, "Add to foreach1").click();
  await offer("wait").click();
  await offer("fail").dragTo(body("#"), { targetPosition: { x: 20, y: 10 } });
  await page.locator('[data-key="foreach1"] > .source').dragTo(page.locator('[data-key="fail1"] > .target'), { steps: 5 });
  await sees(page, "after foreach1");
  await runAndRepair(
    page,
    "workflow-1",
    (it) => it.click(),
    async () => void (await field(page, "kind").selectOption("noop")),
  );
});

test("a workflow is built, run and repaired with the keyboard alone", async () => {
  const page = await rig.open("/");
  const { keyboard } = page;
  const reach = async (it: Locator) => {
    const target = await it.and(page.locator(":not(:disabled)")).elementHandle();
    for (let presses = 0; presses < 200; presses++) {
      const position = await target?.evaluate((own) => document.activeElement?.compareDocumentPosition(own));
      if (position === 0) return;
      await keyboard.press(position === 2 ? "Shift+Tab" : "Tab");
    }
    throw new Error(`the tab key does not reach ${it}`);
  };
  const press = (it: Locator) => reach(it).then(() => keyboard.press("Enter"));
  await press(link(page, "Workflows"));
  await press(button(page, "New workflow"));
  await keyboard.press("Control+a");
  await keyboard.type("by-keys\n");
  await button(page, "Add to the workflow").waitFor();
  await keyboard.type("/echo\nif\nforeach\n");
  for (const [place, type] of [
    ["if1 then", "transform"],
    ["foreach1", "wait"],
    ["the workflow", "fail"],
  ]) {
    await press(button(page, `Add to ${place}`));
    await keyboard.type(`${type}\n`);
  }
  await press(node(page, "foreach1"));
  await confirm(page, "Connect to", press);
  await runAndRepair(page, "by-keys", press, () => reach(field(page, "kind")).then(() => keyboard.type("n")));
});

test("two browsers edit one draft at once", async () => {
  const [first, second] = [await edit("shared"), await rig.open("settings")];
  await field(second, "Your name").fill("Night shift");
  await second.goto("workflows/shared/edit");
  await node(second, "greet").click();
  await sees(node(first, "greet"), "Night shift");
  await Promise.all([type(first, "Home", "# привіт 🙂\n"), type(second, "End", "# the end")]);
  await sees(first.locator(".cm-ySelectionCaret"), "Night shift");
  await sees(second, "# привіт 🙂");
  await node(first, "greet").click();
  await field(first, "with").fill("good day");
  await first.keyboard.press("Enter");
  await sees(field(second, "Text"), "good day");
  await confirm(second, "Publish");
  await status(first, "Published as version 2");
  expect((await rig.api("/workflows/shared/source")).text).toBe(
    `# привіт 🙂\n${NOTES.replace("NAME", "shared").replace("hello", '"good day"')}# the end`,
  );
});

test("nothing that was typed is lost with the server", async () => {
  const closed = await edit("durable");
  await type(closed, "End", "# before");
  await status(closed, "Draft saved");
  await rig.kill();
  await closed.close();
  await rig.start();
  const page = await rig.open("workflows/durable/edit");
  await sees(page, "# before");
  await rig.kill();
  await sees(page, "The connection is lost");
  await type(page, "End", " and meanwhile");
  await status(page, "Not saved yet");
  await page.route(`${rig.url}/`, (route) => route.fulfill({ body: '<script src="/assets/other.js"></script>' }));
  await rig.start();
  await status(page, "Draft saved");
  await sees(page, "another version of the console");
  await button(page, "Reload").click();
  await sees(page, "# before and meanwhile");
});

test("problems are shown at their node and line, and unreadable text keeps the graph", async () => {
  const page = await edit("broken");
  await type(page, "End", "    - { id: pause, type: wait, for: soon");
  await sees(page, "last readable state");
  await node(page, "greet").waitFor();
  await page.keyboard.type(" }");
  await sees(node(page, "pause"), /⚠.*soon/);
  await sees(page, "Error in line 9");
  expect(await button(page, "Publish").isDisabled()).toBe(true);
  await node(page, "pause").press("Delete");
  await sees(page, "No problems");
  await page.keyboard.press("Control+z");
  await node(page, "pause").waitFor();
});

test("a version that was published meanwhile is only replaced knowingly", async () => {
  const page = await edit("raced");
  await type(page, "End", "    - { id: mine, type: set }");
  await button(page, "Publish").click();
  await submit(page).waitFor();
  await rig.api("/workflows", NOTES.replace("NAME", "raced").replace("hello", "theirs"));
  await submit(page).click();
  await sees(page.locator(".diff"), "theirs");
  await page.getByLabel("Version 2 was published").check();
  await submit(page).click();
  await status(page, "Published as version 3");
});

test("expressions are tried with the data of the last run, and a test run mocks tasks", async () => {
  await rig.reaches(
    await rig.run("helped", { do: [{ id: "first", type: "transform", with: "${ input }" }] }, { city: "Lviv" }),
    "COMPLETED",
  );
  await expect.poll(async () => (await rig.api("/executions?workflow=helped")).executions).toHaveLength(1);
  const page = await rig.open("workflows/helped/edit");
  await page.locator(".palette input").pressSequentially("http\n");
  await field(page, "url").fill(`${rig.url}/nothing/\${ nodes.first.output.c`);
  await page.getByRole("button", { name: "nodes.first.output.city" }).click();
  await sees(page.locator(".help"), "/nothing/Lviv");
  await button(page, "Test run").click();
  await field(page, "Input and mocks").fill("input: { city: Kyiv }\nmocks: { http1: { output: mocked } }");
  await submit(page).click();
  await status(page, "Completed");
  await sees(node(page, "http1"), "Completed");
});
