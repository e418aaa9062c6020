/**
 * `npm run picture` takes the manual's pictures of the dashboard again, in light and dark. It needs Chromium, and two
 * minutes: five real nodes get requests, and one of them is killed on the way.
 */
import { join } from "node:path";
import type { Page } from "playwright-core";
import type { OwnersStatus } from "../../src/api/reports/reports.js";
import { MurmurClient } from "../../src/client/client.js";
import { startCluster } from "../../src/testing/start-cluster.js";
import { openTab, startBrowser } from "./browser.js";

/** From the start of the nodes. The page shows two minutes until a node has run for longer. */
const KILL_MS = 86_000;
const END_MS = 117_000;
const TICK_MS = 50;
const USERS = 2000;
const VIEWPORT = { width: 1200, height: 720 };

const browser = await startBrowser();
const startedMs = performance.now();
const sinceStartMs = () => performance.now() - startedMs;
const cluster = await startCluster({
  nodes: 5,
  partitions: 1024,
  buckets: { visits: { type: "counter" }, carts: { type: "siblings" } },
});

const db = new MurmurClient({ nodes: cluster.urls });
const traffic = setInterval(() => send(sinceStartMs() / 1000), TICK_MS);
try {
  const tab = await openTab(browser, cluster.urls[0] as string, { viewport: VIEWPORT, deviceScaleFactor: 1.25 });

  setTimeout(() => void cluster.kill("n2"), KILL_MS - sinceStartMs());
  await new Promise((done) => setTimeout(done, END_MS - sinceStartMs()));
  await tab.page.getByRole("heading", { name: "n2 is down" }).waitFor();
  await save(tab.page, "dashboard");
  clearInterval(traffic);

  await cluster.start("n2");
  await writeSiblings();
  await tab.page.setViewportSize({ ...VIEWPORT, height: 975 });
  await tab.page.goto(`${cluster.urls[0]}/#/keys/carts/ada`);
  await tab.page.locator(".vector-clock").waitFor();
  await tab.page.getByRole("link", { name: "All is well." }).waitFor();
  await save(tab.page, "dashboard-siblings");

  await cluster.kill("n3");
  await tab.page.setViewportSize({ ...VIEWPORT, height: 875 });
  await tab.page.goto(`${cluster.urls[0]}/#/ring/users/ada`);
  await tab.page.getByRole("figure").getByText("n3 is down.").waitFor();
  await tab.page.getByRole("link", { name: "n3 is down or cut off. Every key still answers." }).waitFor();
  // With more pixels, the fine tracks would make the file too large for the repository.
  await save(tab.page, "dashboard-ring", "css");
  tab.assertQuiet();
} finally {
  clearInterval(traffic);
  await db.close();
  await browser.close();
  await cluster.stop();
}

async function save(page: Page, name: string, scale: "css" | "device" = "device"): Promise<void> {
  for (const colorScheme of ["light", "dark"] as const) {
    await page.emulateMedia({ colorScheme });
    await page.screenshot({
      scale,
      path: join(import.meta.dirname, `../../../docs/${name}-${colorScheme}.png`),
    });
  }
}

/** Writes a cart through two of its replicas, without a context. */
async function writeSiblings(): Promise<void> {
  const { owners } = (await (await fetch(`${cluster.urls[0]}/v1/owners/carts/ada`)).json()) as OwnersStatus;
  for (const [index, item] of ["lemon", "milk"].entries()) {
    const { url } = cluster.node(owners[index]?.node as string);
    const options = { method: "PUT", headers: { "content-type": "application/json" }, body: `["tea","${item}"]` };
    await fetch(`${url}/v1/buckets/carts/keys/ada?w=ALL`, options);
  }
}

/** Traffic that swells and ebbs, as that of people does. */
function send(second: number): void {
  const requests = 6 * (1.1 + 0.6 * Math.sin(second / 8) + 0.35 * Math.sin(second / 2.7)) * (0.5 + Math.random());
  for (let request = 0; request < requests; request++) {
    const user = `user-${Math.floor(Math.random() * USERS)}`;
    const sent = Math.random() < 0.25 ? db.bucket("visits").add(user, 1) : db.bucket("visits").count(user);
    // Requests that the killed node had taken are lost with it.
    sent.catch(() => {});
  }
}
