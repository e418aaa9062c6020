/** A fetch keeps several pages in flight on a slow link. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_LIMITS, type Limits } from "../../../src/core/config/limits.js";
import { SyncSession } from "../../../src/core/repair/exchange.js";
import { spansOf } from "../../../src/core/repair/fetch-spans.js";
import { nextWindow, type PageSample } from "../../../src/core/repair/fetch-window.js";
import { recordBounds } from "../../../src/core/replica/storage-keys.js";
import { whyDiverged } from "../../../src/sim/invariants.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { topologiesOfChange } from "../../sim/topologies.js";
import { putOf, recordCountOf, writeMany } from "../replica/tombstone-cluster.js";

const MIB = 1024 * 1024;
const RECORDS = 2000;
/** With pages that may be so large, the bound of bytes allows only one in flight. */
const ONE_AT_A_TIME = { syncBatchBytesMax: 8 * MIB };

test("the window grows while pages do not queue up, within its bounds", () => {
  const far = { roundTripMs: 200, pageMs: 210, pageBytes: 30_000 };
  const cases: [name: string, pages: number, Partial<PageSample>, Partial<Limits>, next: number][] = [
    ["a far peer", 1, {}, {}, 2],
    ["the most pages", 8, {}, { syncBatchBytesMax: MIB / 16 }, 8],
    ["a near peer", 3, { roundTripMs: 1, pageMs: 1 }, {}, 1],
    ["a narrow link", 4, { pageMs: 500 }, {}, 3],
    ["a link that one page fills", 1, { pageMs: 3000 }, {}, 1],
    ["a page that comes close to its timeout", 4, { roundTripMs: 2000, pageMs: 2100 }, {}, 3],
    ["large values", 8, { pageBytes: 3 * MIB }, {}, 2],
    ["a value above the bound", 8, { pageBytes: 16 * MIB }, {}, 1],
    ["pages that may be large", 8, {}, { syncBatchBytesMax: 2 * MIB }, 4],
    ["a short queue at the peer", 8, {}, { peerQueueBytesMax: 4 * MIB }, 2],
  ];
  for (const [name, pages, sample, limits, next] of cases) {
    assert.equal(nextWindow(pages, { ...far, ...sample }, { ...DEFAULT_LIMITS, ...limits }), next, name);
  }
});

test("spans join neighbouring blocks, split large ones, and leave out what lies between", () => {
  const unit = 1n << 60n;
  const block = (index: bigint, records: number) => ({ from: index * unit, bits: 4, records });
  const span = (from: bigint, to: bigint) => recordBounds(1, from * unit, to * unit - 1n);
  const blocks = [block(0n, 60), block(1n, 40), block(5n, 1), block(14n, 50), block(15n, 150)];
  assert.deepEqual(spansOf(1, blocks, 100), [span(0n, 2n), span(5n, 6n), span(14n, 15n), span(15n, 16n)]);
});

/** A cluster whose nodes are 200 ms apart. */
function farApart(nodes: number, limits: Partial<Limits>): SimCluster {
  const cluster = new SimCluster({ seed: 1, nodes, partitions: 16, limits: { syncBatchRowsMax: 8, ...limits } });
  cluster.startAll();
  for (let batch = 0; batch < RECORDS / 500; batch++) writeMany(cluster, `batch ${batch}`, 500, putOf("value"));
  cluster.network.distanceMs = () => 100;
  cluster.run(3000);
  return cluster;
}

function replaceDisk(cluster: SimCluster): void {
  cluster.crash("n3");
  cluster.wipe("n3");
  cluster.start("n3");
}

function timeUntil(cluster: SimCluster, isDone: () => boolean): number {
  const beganMs = cluster.clock.nowMs();
  cluster.runUntil(isDone, 120_000);
  return Math.round(cluster.clock.nowMs() - beganMs);
}

function refillMs(limits: Partial<Limits>): number {
  const cluster = farApart(3, limits);
  replaceDisk(cluster);
  const durationMs = timeUntil(cluster, () => cluster.member("n3").waitsFor() === undefined);
  const moved = cluster.meter("n3").sum("murmur_sync_rows_total");
  assert.deepEqual([recordCountOf(cluster, "n3"), moved], [RECORDS, RECORDS]);
  return durationMs;
}

/** The time in which n4 copies its partitions when it joins again. These are not all neighbours. */
function joinMs(limits: Partial<Limits>): number {
  const cluster = farApart(4, limits);
  let copyMs = 0;
  for (const members of [["n1", "n2", "n3"], cluster.ids]) {
    for (const topology of topologiesOfChange(cluster.config, cluster.topology, { members })) {
      cluster.follow({ ...topology, leaving: topology.phase === "stable" ? cluster.ids : [] });
      const isCopied = () => cluster.ids.every((id) => cluster.member(id).progress().unreadyNew === 0);
      if (topology.phase === "copy") copyMs = timeUntil(cluster, isCopied);
      cluster.run(3000);
    }
  }
  assert.ok(recordCountOf(cluster, "n4") > RECORDS / 2);
  return copyMs;
}

test("a refill from 200 ms away takes less than half the time, also if each block is small", (context) => {
  const serialMs = refillMs(ONE_AT_A_TIME);
  for (const limits of [{}, { syncFetchRowsMin: RECORDS / 8 }]) {
    const durationMs = refillMs(limits);
    context.diagnostic(`${durationMs} ms instead of ${serialMs} ms`);
    assert.ok(durationMs < serialMs / 2);
  }
});

test("a join from 200 ms away takes less than half the time", (context) => {
  const [serialMs, durationMs] = [joinMs(ONE_AT_A_TIME), joinMs({})];
  context.diagnostic(`${durationMs} ms instead of ${serialMs} ms`);
  assert.ok(durationMs < serialMs / 2);
});

test("a session whose peer dies with pages in flight ends once, and another fetches the rest", (context) => {
  const cluster = farApart(3, {});
  const ends = context.mock.method(SyncSession.prototype as unknown as { end(end: string): void }, "end").mock;
  replaceDisk(cluster);
  const pulled = () => cluster.meter("n3").sum("murmur_sync_rows_total");
  cluster.runUntil(() => pulled() > RECORDS / 4);
  cluster.crash("n1");
  cluster.run(30_000);
  assert.equal(recordCountOf(cluster, "n3"), RECORDS);
  assert.ok(pulled() < 1.1 * RECORDS, `${pulled()} records were pulled`);
  assert.ok(ends.calls.some((call) => call.arguments[0] === "broken"));
  assert.equal(new Set(ends.calls.map((call) => call.this)).size, ends.callCount());

  cluster.start("n1");
  timeUntil(cluster, () => cluster.member("n3").waitsFor() === undefined);
  assert.equal(whyDiverged(cluster), undefined);
});
