/**
 * `npm run picture` takes the README's picture of the dashboard anew, in light and dark. It needs Chromium, and one
 * minute: five real nodes get requests, and one of them is killed on the way.
 */
import { fileURLToPath } from "node:url";
import { MurmurClient } from "../../src/client/client.js";
import { startCluster } from "../../src/testing/start-cluster.js";
import { openTab, startBrowser } from "./browser.js";

/** From the start of this process. The page shows one minute until a node has run for longer. */
const [KILL_MS, END_MS, TICK_MS] = [43_000, 58_000, 50];
const USERS = 2000;
const VIEWPORT = { width: 1200, height: 700 };

const cluster = await startCluster({ nodes: 5, partitions: 1024, buckets: { visits: { type: "counter" } } });
const browser = await startBrowser();
const db = new MurmurClient({ nodes: cluster.urls });
try {
  const tab = await openTab(browser, cluster.urls[0] as string, { viewport: VIEWPORT, deviceScaleFactor: 1.5 });

  const traffic = setInterval(() => send(performance.now() / 1000), TICK_MS);
  setTimeout(() => void cluster.kill("n2"), KILL_MS - performance.now());
  await new Promise((done) => setTimeout(done, END_MS - performance.now()));
  await tab.page.getByRole("heading", { name: "n2 is down" }).waitFor();
  for (const colorScheme of ["light", "dark"] as const) {
    await tab.page.emulateMedia({ colorScheme });
    await tab.page.screenshot({
      path: fileURLToPath(new URL(`../../../docs/dashboard-${colorScheme}.png`, import.meta.url)),
    });
  }
  clearInterval(traffic);
  tab.assertQuiet();
} finally {
  await db.close();
  await browser.close();
  await cluster.stop();
}

/** Traffic that swells and ebbs, as that of people does. */
function send(second: number): void {
  const requests = 6 * (1.1 + 0.6 * Math.sin(second / 5) + 0.35 * Math.sin(second / 1.7)) * (0.5 + Math.random());
  for (let request = 0; request < requests; request++) {
    const user = `user-${Math.floor(Math.random() * USERS)}`;
    const sent = Math.random() < 0.25 ? db.bucket("visits").add(user, 1) : db.bucket("visits").count(user);
    // Requests that the killed node had taken are lost with it.
    sent.catch(() => {});
  }
}
