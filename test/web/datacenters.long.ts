/** Real nodes in three datacenters: what operators see of a cut, and what a client does when its datacenter dies. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import type { TestCluster } from "../../src/testing/test-cluster.js";
import { murmur } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES, PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";
import { openTab, skip, startBrowser } from "./browser.js";

const DATACENTERS = ["eu", "us", "ap"];

let cluster: TestCluster;
let db: MurmurClient;

before(async () => {
  const consistency = { read: "LOCAL_QUORUM", write: "LOCAL_QUORUM" } as const;
  cluster = await startCluster(
    {
      nodes: DATACENTERS.map((datacenter) => ({ id: `${datacenter}1`, datacenter })),
      replication: { eu: 1, us: 1, ap: 1 },
      consistency,
      buckets: { carts: { feed: true }, logins: { writes: "agreed" } },
    },
    DETECTS_FAILURES,
  );
  // A busy machine must not look like a silent datacenter.
  const limits = { fallbackAfterMs: 5000 };
  db = new MurmurClient({ nodes: cluster.urls, datacenter: DATACENTERS, timeoutMs: PATIENCE_MS, limits });
});
after(async () => {
  await db?.close();
  await cluster?.stop();
});

async function metricAt(id: string, series: string): Promise<number> {
  const lines = (await (await fetch(`${cluster.node(id).url}/metrics`)).text()).split("\n");
  return Number(lines.find((line) => line.startsWith(`${series} `))?.slice(series.length));
}

const lagAt = (id: string, of: string) => metricAt(id, `murmur_datacenter_lag_seconds{datacenter="${of}"}`);

function untilStatus(id: string, expected: RegExp) {
  const status = () => murmur(["status", "--node", cluster.node(id).url]);
  return eventually(status, ({ stdout }) => expected.test(stdout));
}

test("the status, the dashboard and the metric show a cut from both sides, and its end", { skip }, async (context) => {
  await cluster.isolate("eu");
  context.after(() => cluster.heal());
  await db.bucket("carts").put("ada", "written in the cut");
  await eventually(async () => (await lagAt("eu1", "us")) > 3);
  const { stdout, code } = await untilStatus("us1", /^The datacenter eu \(eu1\) is cut off from us and ap:/);
  assert.match(stdout, /For clients in eu, QUORUM fails in logins; LOCAL_QUORUM works in carts/);
  assert.match(stdout, /behind by at most: ap [1-9]\d* s, eu \d+ s, us [1-9]\d* s/);
  assert.equal(code, 1);

  const browser = await startBrowser();
  context.after(() => browser.close());
  for (const [id, state] of Object.entries({ eu1: "cut off", us1: "down or cut off" })) {
    const { page, look } = await openTab(browser, cluster.node(id).url);
    await page.goto(cluster.node(id).url);
    await page.getByRole("heading", { name: `The datacenter eu is ${state}.` }).waitFor();
    const effects = await page.getByRole("list", { name: "Whom it affects" }).innerText();
    assert.match(effects, /For clients in eu.*, QUORUM fails in logins; LOCAL_QUORUM works in carts/);
    assert.match(effects, /For clients in us and ap.*, no bucket fails at its own level/);
    await look(`datacenter-cut-at-${id}`);
    await page.close();
  }

  await cluster.heal();
  await eventually(async () => (await lagAt("eu1", "us")) === 0);
  const inUs = await fetch(`${cluster.node("us1").url}/v1/buckets/carts/keys/ada?r=LOCAL_ONE`);
  assert.equal(await inUs.text(), "written in the cut");
});

test("calls, a lock, a feed, a watch and a subscription follow the client away from a dead datacenter and back", async () => {
  const carts = db.bucket<string>("carts");
  const ending = new AbortController();
  const { signal } = ending;
  const seen = { messages: [] as string[], changes: [] as string[], watched: [] as unknown[] };
  await db.subscribe("news", (message) => seen.messages.push(String(message)), { signal });
  const follow = async () => {
    for await (const change of carts.changes({ signal, onError: () => {} }))
      if ("key" in change) seen.changes.push(change.key);
  };
  const watch = async () => {
    for await (const { value } of carts.watch("watched", { signal, onError: () => {} })) seen.watched.push(value);
  };
  const readers = Promise.allSettled([follow(), watch()]);
  const lock = await db.bucket("logins").lock("job", { ttl: "10m" });

  const worksIn = async (id: string, round: string) => {
    await eventually(async () => (await metricAt(id, "murmur_subscriptions")) > 0);
    // A write on a connection that has just broken is in doubt, and so is not sent elsewhere.
    await eventually(() => carts.put("watched", round).then(Boolean, () => false));
    await lock.renew();
    await db.transaction(async (tx) => tx.put("logins", round, "v"));
    assert.equal((await db.batch({ writes: [{ bucket: "carts", key: round, value: "v" }] })).writes[0]?.ok, true);
    await eventually(() => db.publish("news", round).then(() => seen.messages.includes(round)));
  };
  const untilRead = (round: string) => eventually(() => seen.changes.includes(round) && seen.watched.includes(round));
  await worksIn("eu1", "before");
  await untilRead("before");
  await cluster.kill("eu1");
  await worksIn("us1", "away");
  // The readers that have read in eu wait for it, so that no key goes back. New ones do not.
  const patient = { signal: AbortSignal.timeout(PATIENCE_MS), onError: () => {} };
  for await (const { value } of carts.watch("watched", patient)) if (value === "away") break;
  for await (const { kind } of carts.changes({ ...patient, after: "start" })) if (kind === "put") break;
  await untilStatus("ap1", /^The datacenter eu \(eu1\) is down, or cut off from us and ap:/);
  await cluster.start("eu1");
  await worksIn("eu1", "back");
  await untilRead("back");
  await eventually(() => seen.changes.includes("away"));

  assert.equal((await metricAt("ap1", "murmur_subscriptions")) || 0, 0);
  await lock.release();
  ending.abort();
  await readers;
});
