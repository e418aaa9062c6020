/** A real cluster, a client, and the dashboard in Chromium, which the steps of a test share. */
import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import type { Page } from "playwright-core";
import type { Overview } from "../../src/api/reports/survey-reports.js";
import { MurmurClient } from "../../src/client/client.js";
import type { ClusterOptions, TestCluster } from "../../src/testing/start-cluster.js";
import { DETECTS_FAILURES, PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";
import { openTab, startBrowser, type Tab } from "./browser.js";

/** Browsers log each response with such a status. */
export const status = (...codes: readonly (number | string)[]) => new RegExp(`status of (${codes.join("|")})`);

export interface Scene extends Tab {
  readonly cluster: TestCluster;
  readonly db: MurmurClient;
  /** A request of an administrator to n1. */
  ask(method: string, path: string): Promise<Response>;
  /** Opens the screen of this address. */
  go(...address: readonly string[]): Promise<void>;
  /** Waits until the screen has this text. */
  sees(text: string | RegExp): Promise<void>;
  press(button: string): Promise<void>;
  /** Whether the user agrees when the page asks. */
  readonly user: { agrees: boolean };
}

export async function startScene(
  context: TestContext,
  buckets: NonNullable<ClusterOptions["buckets"]>,
): Promise<Scene> {
  const tokens = { admin: ["admin"], viewer: ["read", "metrics"], shop: ["read:users"] };
  const cluster = await startCluster({ buckets, tokens }, DETECTS_FAILURES);
  context.after(() => cluster.stop());
  const token = cluster.tokens.admin as string;
  const db = new MurmurClient({ nodes: cluster.urls, token, timeoutMs: PATIENCE_MS });
  context.after(() => db.close());
  const browser = await startBrowser();
  context.after(() => browser.close());
  const url = cluster.urls[0] as string;
  const tab = await openTab(browser, url, { permissions: ["clipboard-read", "clipboard-write"] });
  const { page } = tab;
  const user = { agrees: true };
  page.on("dialog", (dialog) => (user.agrees ? dialog.accept() : dialog.dismiss()));
  return {
    ...tab,
    user,
    cluster,
    db,
    ask: (method, path) => fetch(url + path, { method, headers: { authorization: `Bearer ${token}` } }),
    go: async (...address) => void (await page.goto(`${url}/#/${address.map(encodeURIComponent).join("/")}`)),
    sees: (text) => sees(page, text),
    press: (name) => page.getByRole("button", { name, exact: true }).first().click(),
  };
}

async function sees(page: Page, text: string | RegExp): Promise<void> {
  try {
    await page.getByRole("main").filter({ hasText: text }).waitFor();
  } catch {
    assert.fail(`${text} is not on the screen:\n${await page.locator("body").innerText()}`);
  }
}

export async function enter({ page }: Tab, token = ""): Promise<void> {
  await page.getByLabel("Token", { exact: true }).fill(token);
  await page.keyboard.press("Enter");
}

export async function save({ page, press }: Scene, button: string, text: string): Promise<void> {
  await press(button);
  await page.locator("textarea").fill(text);
  await press("Save");
}

/** Lets the node seem to stream another overview. */
export async function changeOverview({ page }: Scene, change: (overview: Overview) => Overview): Promise<void> {
  const streamed =
    "fetch('v1/cluster/events', { headers: { authorization: 'Bearer ' + sessionStorage['murmur-token'] } })";
  const overview = await page.evaluate<Overview>(`Promise.all([import('./web/dashboard/live.js'), ${streamed}]).then(
      ([{ readEvents }, answer]) => new Promise((done) => readEvents(answer, (name, data) => name === 'overview' && done(data)).catch(() => {})))`);
  const body = `event: overview\ndata: ${JSON.stringify(change(overview))}\n\n`;
  await page.route("**/v1/cluster/events", (route) => route.fulfill({ body, contentType: "text/event-stream" }));
  await page.reload();
}
