/** The faults of `murmurdb/testing`, on one cluster of real processes. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { createServer } from "node:net";
import { after, afterEach, before, test } from "node:test";
import type { ClusterStatus } from "../../src/api/reports/reports.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES, PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";
import { eachOf } from "../process-cluster.js";

let cluster: TestCluster;

before(async () => {
  // Failures are noticed in the time that users get.
  cluster = await startCluster({ nodes: 3 }, DETECTS_FAILURES);
});
afterEach(async () => {
  await cluster.heal();
  await cluster.start();
});
after(() => cluster.stop());

test("a new cluster is founded when it has started, so clients trust both sides of a partition at once", async () => {
  await cluster.partition(["n1"], ["n2", "n3"]);
  const idAt = async (url: string) => ((await (await fetch(`${url}/v1/cluster`)).json()) as ClusterStatus).clusterId;
  const [first, ...others] = await Promise.all(cluster.urls.map(idAt));
  assert.match(String(first), /^[0-9a-f]+$/);
  assert.deepEqual(others, [first, first]);
});

interface PutResult {
  readonly status: number;
  /** The code of the problem, if the response is one. */
  readonly code: string | undefined;
}

/** For requests that must fail. */
const BRIEF = "200ms";

async function put(
  id: string,
  level: string,
  key = "k",
  value = "x",
  timeout = `${PATIENCE_MS}ms`,
): Promise<PutResult> {
  const url = `${cluster.node(id).url}/v1/buckets/b/keys/${key}?w=${level}&timeout=${timeout}`;
  const response = await fetch(url, { method: "PUT", body: value });
  const text = await response.text();
  return { status: response.status, code: text === "" ? undefined : JSON.parse(text).code };
}

async function accepts(id: string, level: string, key?: string, value?: string): Promise<void> {
  assert.deepEqual(await put(id, level, key, value), { status: 204, code: undefined });
}

async function fails(id: string, level: string, key?: string, value?: string): Promise<void> {
  assert.notEqual((await put(id, level, key, value, BRIEF)).status, 204);
}

async function get(id: string, level: string, key = "k"): Promise<string> {
  const response = await fetch(`${cluster.node(id).url}/v1/buckets/b/keys/${key}?r=${level}`);
  return response.text();
}

/** At first such a write times out. Once the node has noticed that too few others are up, it refuses the write. */
async function refuses(id: string, level: string): Promise<void> {
  const result = await eventually(
    () => put(id, level, "refused", "x", BRIEF),
    ({ status }) => status !== 504,
  );
  assert.deepEqual(result, { status: 503, code: "unavailable" });
}

test("a cluster that was just started takes writes at ALL, through every node", async () => {
  for (const { id } of cluster.nodes) await accepts(id, "ALL");
});

test("in a partition, the smaller side refuses QUORUM and the larger one serves it; after heal, both have the same values", async () => {
  await accepts("n1", "ALL", "k", "before");
  await cluster.partition(["n1"], ["n2", "n3"]);
  await accepts("n2", "QUORUM", "k", "meanwhile");
  assert.equal(await get("n1", "ONE"), "before");
  await refuses("n1", "QUORUM");
  await accepts("n3", "QUORUM");
  await accepts("n2", "QUORUM", "k", "after");
  await cluster.heal();
  for (const { id } of cluster.nodes) assert.equal(await get(id, "ALL"), "after");
});

test("a cut in one direction does not affect the other direction", async () => {
  await accepts("n1", "ALL", "k", "first");
  await cluster.kill("n3");
  await cluster.cut("n1", "n2");
  // The timeout is not brief, because a busy n1 would refuse a write whose sender has given up.
  assert.notEqual((await put("n2", "TWO", "k", "second", "2s")).status, 204);
  // What n2 has sent arrives.
  await eventually(
    () => get("n1", "ONE"),
    (value) => value === "second",
  );
  await cluster.heal();
  assert.equal(await get("n2", "TWO"), "second");
  await cluster.cut("n2", "n1");
  await fails("n2", "TWO", "k", "third");
  assert.equal(await get("n1", "ONE"), "second", "what n2 sends does not arrive");
});

test("a cut stays when its node is restarted", async () => {
  await cluster.partition(["n1"], ["n2", "n3"]);
  await cluster.kill("n1");
  await cluster.start("n1");
  await fails("n1", "QUORUM", "refused");
});

test("a paused node does not respond, and continues where it was", async () => {
  await cluster.pause("n2");
  assert.equal(cluster.node("n2").state, "paused");
  await fails("n1", "ALL");
  await accepts("n1", "QUORUM", "k", "meanwhile");
  await cluster.resume("n2");
  assert.equal(cluster.node("n2").state, "running");
  // The writes during the pause waited in its sockets.
  await eventually(
    () => get("n2", "ONE"),
    (value) => value === "meanwhile",
  );
});

test("a fault that is set while a node is paused is in effect when it continues", async () => {
  await cluster.pause("n2");
  await cluster.partition(["n1", "n3"], ["n2"]);
  await cluster.resume("n2");
  await fails("n2", "TWO", "refused");
});

test("when a node is killed, only ALL fails, until the node is back", async () => {
  const { pid } = cluster.node("n3");
  await cluster.kill("n3");
  assert.equal(cluster.node("n3").state, "down");
  assert.throws(() => process.kill(pid as number, 0), { code: "ESRCH" });
  await accepts("n1", "QUORUM", "k", "kept");
  await refuses("n1", "ALL");
  await cluster.start("n3");
  await accepts("n1", "ALL", "other");
  assert.equal(await get("n3", "ALL"), "kept");
});

test("nodes can be drained, even all of them", async () => {
  for (const { id } of cluster.nodes) await cluster.drain(id);
  assert.deepEqual(
    cluster.nodes.map(({ state, pid }) => [state, pid]),
    cluster.nodes.map(() => ["down", undefined]),
  );
  await cluster.start();
  await accepts("n1", "ALL");
});

test("a wiped node has no data, and has all of it again after heal", async () => {
  const keys = Array.from({ length: 50 }, (_, index) => `key-${index}`);
  await eachOf(keys, 8, (key) => accepts("n1", "ALL", key, key));
  const { folder } = cluster.node("n2");
  assert.ok(existsSync(folder));
  await cluster.kill("n2");
  await cluster.wipe("n2");
  assert.ok(!existsSync(folder));
  await cluster.start("n2");
  await cluster.heal();
  await cluster.partition(["n1"], ["n2"], ["n3"]);
  await eachOf(keys, 8, async (key) => assert.equal(await get("n2", "ONE", key), key));
});

test("a slow node responds late, other nodes do not, and heal ends it", async () => {
  await cluster.slow("n3", { percent: 100, delayMs: 60_000 });
  await fails("n1", "ALL");
  await accepts("n1", "TWO");
  await cluster.heal();
  await accepts("n1", "ALL");
});

test("a node that is slow at times serves some requests in time and others not", async () => {
  await cluster.slow("n3", { percent: 50, delayMs: 60_000 });
  const outcomes = new Set<boolean>();
  await eventually(
    async () => outcomes.add((await put("n1", "ALL", "k", "x", BRIEF)).status === 204),
    (seen) => seen.size === 2,
  );
});

test("a command that is not possible is refused with the reason", async () => {
  const refusals: readonly (readonly [() => Promise<void>, RegExp])[] = [
    [() => cluster.kill("n9"), /there is no node n9; the cluster has n1, n2, n3/],
    [() => cluster.start("n1"), /n1 is running; this needs it down/],
    [() => cluster.resume("n1"), /n1 is running; this needs it paused/],
    [() => cluster.wipe("n1"), /n1 is running; this needs it down/],
    [() => cluster.partition(["n1"]), /two groups or more/],
    [() => cluster.partition(["n1", "n2"], ["n2", "n3"]), /n2 is in more than one place/],
    [() => cluster.cut("n1", ["n1", "n2"]), /n1 cannot be cut off from itself/],
    [() => cluster.slow("n1", { percent: 200, delayMs: 1 }), /percent: expected 0 to 100, found 200/],
    [() => cluster.slow("n1", { percent: 1, delayMs: -1 }), /delayMs: expected milliseconds from 0 .*, found -1/],
  ];
  for (const [act, says] of refusals) await assert.rejects(act, says);
  await accepts("n1", "ALL");
});

test("if a node cannot start, the error says why, and it can be started later", async () => {
  await cluster.kill("n2");
  const { hostname, port } = new URL(cluster.node("n2").url);
  const holder = createServer().listen(Number(port), hostname);
  await once(holder, "listening");
  await assert.rejects(cluster.start("n2"), new RegExp(`n2 cannot start: .*${port}`));
  assert.equal(cluster.node("n2").state, "down");
  await once(holder.close(), "close");
  await cluster.start("n2");
  await accepts("n2", "ALL");
});
