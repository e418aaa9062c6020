/** Background requests, and what makes a node busy, in simulated clusters. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { BatchOutcome } from "../../../src/core/coordinator/batching/batch.js";
import type { ListOutcome } from "../../../src/core/coordinator/listing/list.js";
import type { WriteOutcome, WriteRequest } from "../../../src/core/coordinator/requests.js";
import type { RangeOutcome } from "../../../src/core/coordinator/rows/range.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { LATELY_MS } from "../../../src/core/jobs/client-activity.js";
import { BackgroundRequest } from "../../../src/core/queue/background-queue.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";

const HOW = { bucket: "b", level: "QUORUM", timeoutMs: 10_000, hedge: DEFAULT_HEDGE, readRepair: true } as const;

function started(): SimCluster {
  const cluster = new SimCluster({
    seed: "background",
    partitions: 4,
    buckets: { rows: { type: "row", cells: "register" } },
  });
  cluster.startAll();
  return cluster;
}

function putOf(key: string, more: Partial<WriteRequest> = {}, bytes = 10): WriteRequest {
  const op = { kind: "put", contentType: "text/plain", value: new Uint8Array(bytes), expiresAtMs: undefined } as const;
  return { ...HOW, key: utf8(key), op, context: EMPTY_CONTEXT, ...more };
}

const putsOf = (count: number, more: Partial<WriteRequest> = {}, bytes = 10) =>
  Array.from({ length: count }, (_, index) => putOf(`k${index}`, more, bytes));
const makeBusy = (cluster: SimCluster) => cluster.read("n1", { ...HOW, key: utf8("k"), level: "ONE" });
const busyNodes = (cluster: SimCluster) => cluster.ids.filter((id) => cluster.member(id).isBusy);

/** Returns how long the batch has waited. */
function store(cluster: SimCluster, writes: readonly WriteRequest[]): number {
  const background = new BackgroundRequest("a");
  const outcome = cluster.outcomeOf<BatchOutcome>((done) =>
    cluster.member("n1").batch({ reads: [], writes }, done, background),
  );
  assert.deepEqual(
    outcome.writes.filter(({ ok }) => !ok),
    [],
  );
  return background.waitedMs;
}

test("a normal request makes its node and the peers busy for a while", () => {
  const cluster = started();
  makeBusy(cluster);
  assert.deepEqual(busyNodes(cluster), ["n1"]);
  cluster.run(LATELY_MS / 2);
  assert.deepEqual(busyNodes(cluster), ["n1", "n2", "n3"]);
  cluster.run(2 * LATELY_MS);
  assert.deepEqual(busyNodes(cluster), []);
});

test("on an idle cluster background work does not wait, and makes no node busy", () => {
  const cluster = started();
  assert.equal(store(cluster, putsOf(200)), 0);
  cluster.run(LATELY_MS / 2);
  assert.deepEqual(busyNodes(cluster), []);
});

test("a batch is sliced by items and by bytes, and waits for at most a tenth of its timeout", () => {
  const cluster = started();
  makeBusy(cluster);
  assert.equal(store(cluster, putsOf(8)), 0);
  cluster.run(100);
  assert.ok(store(cluster, putsOf(8, {}, 100_000)) > 0);
  assert.ok(store(cluster, putsOf(400)) > 15);
  assert.ok(store(cluster, putsOf(400, { timeoutMs: 100 })) <= 10.001);
});

test("a listing and a range give in slices what they give at once", () => {
  const cluster = started();
  const node = cluster.member("n1");
  store(cluster, putsOf(300));
  store(
    cluster,
    putsOf(300).map(({ key }) => putOf("row", { bucket: "rows", sort: key })),
  );

  const listing = { ...HOW, after: undefined, keysMax: 250 };
  const whole = cluster.list("n1", listing);
  const lister = new BackgroundRequest("a");
  assert.deepEqual(
    cluster.outcomeOf<ListOutcome>((done) => node.list(listing, done, lister)),
    whole,
  );
  assert.ok(whole.ok && whole.keys.length === 250 && lister.waitedMs > 0);

  for (const isReverse of [false, true]) {
    const range = {
      ...HOW,
      bucket: "rows",
      key: utf8("row"),
      from: undefined,
      to: undefined,
      cellsMax: 250,
      isReverse,
    };
    const shown = (page: RangeOutcome) =>
      page.ok ? [page.next, page.cells.map(({ sort }) => sort)] : assert.fail(page.failure.detail);
    const reader = new BackgroundRequest("a");
    assert.deepEqual(
      shown(cluster.outcomeOf((done) => node.range(range, done, reader))),
      shown(cluster.range("n1", range)),
    );
    assert.ok(reader.waitedMs > 0);
  }
});

test("a write that has waited for as long as it may does not count as late", () => {
  const cluster = started();
  const node = cluster.member("n1");
  makeBusy(cluster);
  const listing = { ...HOW, bucket: "other", after: undefined, keysMax: 1 };
  for (let index = 0; index < 300; index++) node.list(listing, () => {}, new BackgroundRequest("a"));

  const attempt = { begunUs: Math.floor(cluster.clock.wallMs() * 1000), repeatedMs: undefined };
  const background = new BackgroundRequest("a");
  const outcomes: WriteOutcome[] = [];
  node.write(putOf("single", { attempt, timeoutMs: 3000 }), (outcome) => outcomes.push(outcome), background);
  const writes = [putOf("item", { attempt, timeoutMs: 3000 })];
  node.batch({ reads: [], writes }, (outcome) => outcomes.push(...outcome.writes), background);
  cluster.run(290);
  assert.equal(outcomes.length, 0);

  cluster.runUntil(() => outcomes.length === 2);
  assert.deepEqual(
    outcomes.map(({ ok }) => ok),
    [true, true],
  );
  assert.ok(background.waitedMs <= 300.001);
  assert.equal(cluster.meter("n1").sum("murmur_writes_repeated_total"), 0);
});
