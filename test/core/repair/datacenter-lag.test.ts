/** The lag of a datacenter rises while it misses writes, and falls only when it has them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Limits } from "../../../src/core/config/limits.js";
import type { WriteRequest } from "../../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { keyIn, SPACE } from "../../../src/core/replica/storage-keys.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";

const DATACENTERS = ["us", "eu", "ap"];
const [US, EU, AP] = [0, 3, 6].map((first) => [1, 2, 3].map((at) => `n${first + at}`)) as [
  string[],
  string[],
  string[],
];
const NO_HINTS = { hintRowsMax: 0 };
const STEP_MS = 100;

function started(seed: string, limits: Partial<Limits> = {}, buckets = {}): SimCluster {
  const cluster = new SimCluster({
    seed,
    nodes: 9,
    replication: { us: 3, eu: 3, ap: 3 },
    place: (index) => ({ datacenter: DATACENTERS[Math.floor(index / 3)] as string, rack: `r${index % 3}` }),
    distanceMs: { us: { eu: 35, ap: 70 }, eu: { ap: 110 } },
    types: ["counter"],
    buckets,
    limits,
  });
  cluster.startAll(8000);
  return cluster;
}

function write(cluster: SimCluster, at: string, bucket: string, key: string, op: WriteRequest["op"]): void {
  const request = {
    bucket,
    key: utf8(key),
    op,
    context: EMPTY_CONTEXT,
    level: "LOCAL_QUORUM",
    timeoutMs: 1000,
  } as const;
  assert.equal(cluster.write(at, request).ok, true);
}

function put(cluster: SimCluster, at: string, key: string): void {
  write(cluster, at, "b", key, { kind: "put", contentType: "", value: utf8("v"), expiresAtMs: undefined });
}

/** As the alert computes it. */
function lagMsOf(cluster: SimCluster, datacenter: string, among = cluster.ids): number {
  const lags = among.filter((id) => cluster.runs(id)).flatMap((id) => cluster.member(id).datacenterLags());
  return Math.max(...lags.filter((lag) => lag.datacenter === datacenter).map(({ lagMs }) => lagMs));
}

function countOf(cluster: SimCluster, node: string, prefix: string): number {
  const records = cluster.storage(node).scan(Uint8Array.of(SPACE.records), Uint8Array.of(SPACE.records + 1), 100_000);
  return records.filter(({ key }) => Buffer.from(keyIn(key)).toString().startsWith(prefix)).length;
}

function isolateEu(cluster: SimCluster): void {
  cluster.network.partition([EU, [...US, ...AP]]);
}

/** Runs until the lag of eu is less than the time since `sinceMs`, as an operator would wait. */
function awaitCatchUp(cluster: SimCluster, sinceMs: number, withinMs: number, meanwhile = (_step: number) => {}): void {
  const untilMs = cluster.clock.nowMs() + withinMs;
  for (let step = 0; lagMsOf(cluster, "eu") >= cluster.clock.nowMs() - sinceMs; step++) {
    assert.ok(cluster.clock.nowMs() < untilMs, `eu has not caught up within ${withinMs} ms`);
    meanwhile(step);
    cluster.run(STEP_MS);
  }
}

for (const [name, limits] of Object.entries({ "with hints": {}, "without hints": NO_HINTS })) {
  test(`the lag rises in a cut with writes, survives restarts, and falls when the writes are there, ${name}`, () => {
    const cluster = started(name, limits);
    isolateEu(cluster);
    cluster.run(20_000);
    assert.equal(lagMsOf(cluster, "eu"), 0);

    put(cluster, "n1", "missed first");
    const firstMs = cluster.clock.nowMs();
    for (let index = 0; index < 100; index++) put(cluster, "n2", `missed ${index}`);
    const lastMs = cluster.clock.nowMs();
    cluster.run(30_000);
    for (const id of [...US, ...AP]) cluster.crash(id);
    cluster.startAll(10_000);
    const excessMs = lagMsOf(cluster, "eu") - (cluster.clock.nowMs() - firstMs);
    assert.ok(excessMs >= 0 && excessMs < 15_000, `the lag is ${excessMs} ms above the age of the first write`);
    assert.equal(lagMsOf(cluster, "us", EU), 0);

    cluster.network.heal();
    awaitCatchUp(cluster, lastMs, 30_000);
    for (const id of EU) assert.equal(countOf(cluster, id, "missed"), 101);
    cluster.run(15_000);
    for (const datacenter of DATACENTERS) assert.equal(lagMsOf(cluster, datacenter), 0);
  });
}

test("while all datacenters write, the lag stays small, and shows when a cut has been made up for", () => {
  const cluster = started("load", NO_HINTS);
  const load = (step: number) => put(cluster, `n${1 + (step % 9)}`, `key ${step % 40}`);
  const runLoaded = (steps: number, check = () => {}) => {
    for (let step = 0; step < steps; step++) {
      load(step);
      cluster.run(STEP_MS);
      check();
    }
  };
  runLoaded(300, () => assert.ok(lagMsOf(cluster, "eu") < 20_000));

  isolateEu(cluster);
  for (let index = 0; index < 50; index++) put(cluster, "n1", `missed ${index}`);
  const lastMs = cluster.clock.nowMs();
  runLoaded(150);
  cluster.network.heal();
  awaitCatchUp(cluster, lastMs, 60_000, load);
  for (const id of EU) assert.equal(countOf(cluster, id, "missed"), 50);
});

test("a counter that is never at rest has the other side's increments when the lag falls", () => {
  const cluster = started("counter", NO_HINTS);
  const add = (at: string, by: number) => write(cluster, at, "counter", "hot", { kind: "add", by });
  isolateEu(cluster);
  cluster.run(10_000);
  add("n1", 1_000_000);
  const lastMs = cluster.clock.nowMs();
  cluster.run(10_000);
  add("n4", 1);
  cluster.network.heal();
  awaitCatchUp(cluster, lastMs, 60_000, () => add("n4", 1));
  const outcome = cluster.read("n5", {
    bucket: "counter",
    key: utf8("hot"),
    level: "LOCAL_ONE",
    timeoutMs: 1000,
    hedge: DEFAULT_HEDGE,
    readRepair: false,
  });
  assert.ok(outcome.ok);
  assert.ok(JSON.parse(Buffer.from(outcome.view.contents[0]?.value ?? []).toString()).value > 1_000_000);
});

test("one dead replica does not make its datacenter lag, but two do", () => {
  const cluster = started("dead", {}, { global: { isAgreed: true, replication: { us: 1, eu: 1, ap: 1 } } });
  const lagAfterCrashOf = (id: string) => {
    cluster.crash(id);
    cluster.run(10_000);
    put(cluster, "n1", `after ${id}`);
    cluster.run(20_000);
    return lagMsOf(cluster, "eu");
  };
  assert.equal(lagAfterCrashOf("n4"), 0);
  assert.ok(lagAfterCrashOf("n5") >= 20_000);
});

test("a datacenter that is reached, but cannot store the writes, stays behind", () => {
  const cluster = started("full");
  for (const id of EU) cluster.disk(id).fail(Number.POSITIVE_INFINITY, "full");
  put(cluster, "n1", "refused");
  const lastMs = cluster.clock.nowMs();
  cluster.run(30_000);
  assert.ok(lagMsOf(cluster, "eu") >= 30_000);
  assert.equal(lagMsOf(cluster, "ap", US), 0);

  for (const id of EU) cluster.disk(id).fail(0, "full");
  awaitCatchUp(cluster, lastMs, 60_000);
  assert.ok(EU.filter((id) => countOf(cluster, id, "refused") === 1).length >= 2);
});

test("a cluster of one datacenter has no lag to report", () => {
  const cluster = new SimCluster({ seed: "one" });
  cluster.startAll(5000);
  assert.deepEqual(cluster.member("n1").datacenterLags(), []);
});
