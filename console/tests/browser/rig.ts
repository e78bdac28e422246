// A real cluster and a real browser for the tests of one file.

import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, resolve } from "node:path";
import { createInterface } from "node:readline";
import { type Browser, type BrowserContextOptions, chromium, type Locator, type Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, vi } from "vitest";

export const ROOT = resolve(import.meta.dirname, "../../..");
export const NOVA = process.env.NOVA_BIN ?? resolve(ROOT, process.env.CARGO_TARGET_DIR ?? "target", "debug/nova");
export const CHROMIUM = {
  executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
  args: ["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"],
};

export const workflow = (name: string, spec: object) => ({
  apiVersion: "nova/v1",
  kind: "Workflow",
  metadata: { name },
  spec: { timeout: "7d", ...spec },
});

export class Rig {
  url = "";
  token = "";
  coordinator = "";
  data = "";
  server?: ChildProcess;
  browser!: Browser;
  #errors: string[] = [];

  constructor(readonly flags: string[] = []) {
    beforeAll(async () => {
      this.data = mkdtempSync(`${tmpdir()}/nova-console-`);
      [this.browser] = await Promise.all([chromium.launch(CHROMIUM), this.start()]);
    });
    afterEach(async ({ task }) => {
      for (const [index, context] of this.browser.contexts().entries()) {
        const path = `${dirname(NOVA)}/../tmp/console/${task.name.replace(/\W+/g, "-")}-${index}.png`;
        if (task.result?.state === "fail") await context.pages()[0]?.screenshot({ path });
        await context.close();
      }
      expect(this.#errors.splice(0)).toEqual([]);
    });
    afterAll(async () => {
      await Promise.all([this.browser?.close(), this.kill()]);
      rmSync(this.data, { recursive: true });
    });
  }

  /** A restart needs the same port, so it is below those that the system hands out. Another one is tried if it is taken. */
  async start(tries = 5): Promise<void> {
    const port = this.url ? Number(new URL(this.url).port) : 10_000 + Math.floor(Math.random() * 10_000);
    const server = spawn(NOVA, ["dev", "--announce", "--data", `${this.data}/cluster`, "--port", String(port), ...this.flags]);
    const log = server.stderr.toArray();
    [this.server, this.coordinator] = [server, `http://127.0.0.1:${port + 10}`];
    for await (const line of createInterface(server.stdout)) {
      this.url = line.replace("ready ", "");
      return;
    }
    if (!tries) throw new Error((await log).join(""));
    return this.start(tries - 1);
  }

  async kill() {
    if (this.server?.kill("SIGKILL")) await once(this.server, "exit");
  }

  nova = (...words: string[]) => execFileSync(NOVA, ["--url", this.url, ...words], { cwd: ROOT, encoding: "utf8", stdio: "pipe" }).trim();

  async api(path: string, body?: object | string, method = body ? "POST" : "GET") {
    const headers = {
      "Content-Type": `application/${typeof body === "string" ? "yaml" : "json"}`,
      ...(this.token && { Authorization: `Bearer ${this.token}` }),
    };
    const answer = await fetch(`${this.url}/api/v1${path}`, {
      method,
      headers,
      body: typeof body === "string" ? body : JSON.stringify(body),
    });
    const text = await answer.text();
    if (!answer.ok) throw new Error(`${method} ${path}: ${text}`);
    return text && JSON.parse(text);
  }

  /** Stores a workflow, starts it, and returns the id of the execution. */
  async run(name: string, spec?: object, input: unknown = {}): Promise<string> {
    if (spec) await this.api("/workflows", workflow(name, spec));
    return (await this.api("/executions", { workflow: name, input })).id;
  }

  reaches = (id: string, state: string) => vi.waitFor(async () => expect((await this.api(`/executions/${id}`)).state).toBe(state), 45_000);

  /** Each page has its own cookies and storage. An uncaught error, or a violation of the content security policy, fails the test. */
  async open(path: string, options: BrowserContextOptions = {}): Promise<Page> {
    const context = await this.browser.newContext({
      viewport: { width: 1280, height: 800 },
      locale: "en-GB",
      baseURL: `${this.url}/ui/default/`,
      ...options,
    });
    const page = await context.newPage();
    page.setDefaultTimeout(Number(process.env.TIMEOUT_MS ?? 45_000));
    page.on("pageerror", (error) => this.#errors.push(String(error.stack)));
    page.on(
      "console",
      (it) => it.type() === "error" && !/Failed to load resource|WebSocket/.test(it.text()) && this.#errors.push(it.text()),
    );
    await page.goto(path);
    return page;
  }
}

export const button = (within: Page | Locator, name: string) => within.getByRole("button", { name, exact: true });
export const link = (page: Page, name: string) => page.getByRole("link", { name, exact: true });
export const field = (within: Page | Locator, name: string) => within.getByLabel(name, { exact: true });
export const node = (page: Page, key: string) => page.locator(`.step[data-key="${key}"] > .title`);
export const sees = (within: Page | Locator, text: string | RegExp) => within.getByText(text).filter({ visible: true }).first().waitFor();
export const status = (page: Page, text: string) => page.getByRole("status").filter({ hasText: text }).waitFor();
export const submit = (page: Page) => page.locator("dialog [type=submit]");

/** Opens a dialog and confirms it. */
export async function confirm(page: Page, name: string, press = (it: Locator) => it.click()) {
  await press(button(page, name));
  await press(submit(page));
  await page.locator("dialog").waitFor({ state: "detached" });
}

/** Types into the editor, at the start or the end of its text. */
export async function type(page: Page, at: "Home" | "End", text: string) {
  await field(page, "Text").press(`Control+${at}`);
  await page.keyboard.type(text);
}
