import { readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { button, confirm, field, link, node, Rig, sees, status, submit, type, workflow } from "./rig";

describe("without authentication", () => {
  const rig = new Rig();

  test("an approval is answered with its form", async () => {
    const form = { type: "object", required: ["amount"], properties: { amount: { type: "integer", maximum: 100 } } };
    const id = await rig.run("refund", { do: [{ id: "ask", type: "approval", form, timeout: "1h" }] });
    const watching = await rig.open(`executions/${id}`);
    await button(watching, "Approve").waitFor();
    const page = await rig.open("approvals");
    await button(page, "Approve").click();
    await field(page, "Your name").fill("Accounting");
    await field(page, "amount").fill("500");
    await submit(page).click();
    await sees(page.getByRole("alert"), "100");
    await field(page, "amount").fill("50");
    await submit(page).click();
    await sees(page, "Nothing waits for a decision");
    await status(watching, "Completed");
    await node(watching, "ask").click();
    await sees(watching, '"amount": 50');
  });

  test("a trigger is created, paused, fired and resumed", async () => {
    await rig.api("/workflows", workflow("tick", { do: [{ id: "a", type: "set" }] }));
    const page = await rig.open("triggers");
    await button(page, "New trigger").click();
    await field(page, "Id").fill("daily");
    await field(page, "Workflow").selectOption("tick");
    await submit(page).click();
    await button(page, "Details").click();
    await expect.poll(() => page.locator("dialog tbody tr").count()).toBe(10);
    await button(page, "Close").click();
    await button(page, "Pause").click();
    await sees(page, "Paused");
    expect((await rig.api("/triggers/daily")).paused).toBe(true);
    await confirm(page, "Fire now");
    await status(page, "Completed");
    await page.goBack();
    await button(page, "Resume").click();
    await sees(page, "Active");
  });

  test("a bulk action takes the previewed set, and can be undone", async () => {
    const ids = [await rig.run("slow", { do: [{ id: "a", type: "wait", for: "1h" }] }), await rig.run("slow")];
    const page = await rig.open("executions");
    await field(page, "Workflow").selectOption("slow");
    await page.waitForURL(/\?workflow=slow$/);
    await expect.poll(() => page.locator("tbody tr").count()).toBe(2);
    await button(page, "Act on all that match").click();
    await button(page, "Preview").click();
    await button(page, "Suspend: 2").waitFor();
    const later = await rig.run("slow");
    await submit(page).click();
    await status(page, "Suspend: 2 of 2");
    for (const id of ids) await rig.reaches(id, "SUSPENDED");
    await rig.reaches(later, "RUNNING");
    await button(page, "Undo").click();
    for (const id of ids) await rig.reaches(id, "RUNNING");

    await button(page, "Close").click();
    await button(page, "Save this view").click();
    await field(page, "Name").pressSequentially("Slow ones\n");
    await link(page, "Slow ones").waitFor();
    await page.goto("executions");
    await link(page, "Slow ones").click();
    await page.waitForURL(/\?workflow=slow$/);
    await page.locator(`a[href$="${later}"]`).click();
    await confirm(page, "Suspend");
    await status(page, "Suspended");
    await confirm(page, "Cancel");
    await status(page, "Cancelled");
  });

  test("markup, direction marks and huge values are shown as text", async () => {
    const text = '<img src=x onerror="throw 1"><script>throw 2</script>\u202egnp.exe';
    const keys = Object.fromEntries(Array.from({ length: 10_000 }, (_, index) => [`k${index}`, index]));
    const steps = [
      { id: "log", name: text, type: "process", with: { argv: ["sh", "-c", 'echo "$0" >&2', text] } },
      // The output is nearly the largest that the cluster takes.
      { id: "huge", type: "process", with: { argv: ["sh", "-c", "printf %08300000d 0; printf %010000000d 0 >&2"] } },
      { id: "keys", type: "transform", with: "${ input.keys }" },
      { id: "last", type: "raise", code: "odd", message: text },
    ];
    const page = await rig.open(`executions/${await rig.run("hostile", { do: steps }, { keys })}`);
    const shown = text.replace("\u202e", "\\u202e");
    const download = async (key: string) => {
      await node(page, key).click();
      const [file] = await Promise.all([
        page.waitForEvent("download"),
        page
          .locator('figure:has(> :text-is("Output"))')
          .getByText(/^Download/)
          .click(),
      ]);
      expect((await page.locator("main").innerText()).length).toBeLessThan(10_000);
      return JSON.parse(readFileSync(await file.path(), "utf8"));
    };
    await sees(page.locator(".notice"), shown);
    expect(await download("keys")).toEqual(keys);
    expect((await download("huge")).stdout.length).toBe(8_300_000);
    await node(page, "log").click();
    await sees(page.locator('figure:has(> :text-is("Log"))'), shown);
    await link(page, "Edit").click();
    await sees(node(page, "log"), "<img src=x");
    expect(await page.locator('main :is(img[src="x"], script)').count()).toBe(0);
  });

  test("an execution that is deleted meanwhile is said to be gone", async () => {
    const id = await rig.run("brief", { do: [{ id: "a", type: "set" }] });
    const page = await rig.open(`executions/${id}`);
    await status(page, "Completed");
    await rig.api(`/executions/${id}`, undefined, "DELETE");
    await expect
      .poll(async () => {
        await page.evaluate(() => dispatchEvent(new Event("visibilitychange")));
        return page.getByRole("alert").allInnerTexts();
      })
      .toEqual(["This execution does not exist, or was deleted."]);
  });
});

describe("with authentication", () => {
  const rig = new Rig(["--auth"]);

  test("a login that ends loses nothing, and a viewer cannot edit", async () => {
    rig.token = rig.nova("admin", "create-key", "root", "--coordinator", rig.coordinator);
    const key = (role: string) => rig.api("/keys", { name: role, grants: [`${role}@default`] });
    const [editor, page] = [await key("editor"), await rig.open("workflows/guarded/edit")];
    const logIn = (token: string) =>
      field(page, "API key")
        .fill(token)
        .then(() => submit(page).click());
    await logIn("wrong");
    await sees(page.locator("dialog"), "not an API key");
    await logIn(editor.token);
    await type(page, "End", "# typed");
    expect(await page.evaluate(() => document.cookie + JSON.stringify(localStorage))).not.toContain(editor.token);
    await rig.api(`/keys/${editor.id}`, undefined, "DELETE");
    await sees(page, "Your login has expired");
    await button(page, "Close").click();
    await type(page, "End", " without a login");
    await status(page, "Not saved yet");
    await button(page, "Log in").click();
    await logIn(rig.token);
    await status(page, "Draft saved");
    await page.reload();
    await sees(page, "# typed without a login");

    await link(page, "Settings").click();
    await button(page, "Log out").click();
    await logIn((await key("viewer")).token);
    await link(page, "Workflows").click();
    await link(page, "guarded").click();
    await sees(page, "lacks the permission workflows.write");
  });
});
