/** The ways in which a wide row travels between nodes, and how many bytes each of them sends. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Limits } from "../../../../src/core/config/limits.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import { register } from "../../../../src/core/crdt/register.js";
import type { NodeId, StoreEntry } from "../../../../src/core/ports.js";
import { PURGE_NOTES } from "../../../../src/core/replica/rows/marks.js";
import {
  ALL_RECORDS,
  encodeRecord,
  encodeStorageKey,
  orderedToken,
} from "../../../../src/core/replica/storage-keys.js";
import { firstTopology } from "../../../../src/core/ring/topology.js";
import { SimCluster, type SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { bytesToMapKey, equalBytes, utf8 } from "../../../../src/util/bytes.js";
import { tokenOf } from "../../../../src/util/hash.js";
import { topologiesOfChange } from "../../../sim/topologies.js";

const CELLS = 4000;
const KEY = utf8("wide");
const VALUE = "v".repeat(100);
/** Pages and segments are an eighth of the usual ones or less, so the row is like one of 30,000 cells or more. */
const LIMITS: Partial<Limits> = {
  syncSegmentRows: 16,
  syncBatchRowsMax: 32,
  syncFetchRowsMin: 8,
  scanRowsMax: 128,
  hintRowsMax: 0,
};
const REPLICAS = ["n1", "n2", "n3"];

function sortOf(index: number): string {
  return String(index).padStart(10, "0");
}

function recordOf(index: number, wallMs: number): StoreEntry {
  const address = { placement: 0, token: orderedToken(tokenOf(KEY)), bucket: "b", key: KEY };
  const storageKey = encodeStorageKey({ ...address, sort: utf8(sortOf(index)) });
  const stamp = { timeUs: (wallMs - 60_000) * 1000, actor: 1n };
  const state = { stamp, tombstone: false, contentType: "", value: utf8(VALUE), expiresAtMs: undefined };
  return { key: storageKey, value: encodeRecord(storageKey, register.encode(state)) };
}

/** A running cluster in which n1, n2 and n3 have one wide row. It counts the bytes that its nodes send. */
class WideRow {
  readonly cluster: SimCluster;
  readonly records: readonly StoreEntry[];
  readonly rowBytes: number;
  sentBytes = 0;

  constructor(options: Partial<SimClusterOptions> = {}) {
    const limits = { ...LIMITS, ...options.limits };
    this.cluster = new SimCluster({ seed: "wide", bucket: { type: "row", cells: "register" }, ...options, limits });
    const wallMs = this.cluster.clock.nodeClock({}).wallMs();
    this.records = Array.from({ length: CELLS }, (_, index) => recordOf(index, wallMs));
    this.rowBytes = this.records.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
    const writes = new Map(this.records.map((record) => [bytesToMapKey(record.key), record]));
    for (const id of REPLICAS) this.cluster.disk(id).write(writes);
    this.countSentBytes();
    this.cluster.startAll(3000);
  }

  /** The bytes that are sent during `work`, as a share of the row's bytes. */
  costOf(work: () => void): number {
    const before = this.sentBytes;
    work();
    return (this.sentBytes - before) / this.rowBytes;
  }

  put(at: NodeId, sort: string): void {
    const op = { kind: "put", contentType: "", value: utf8("new"), expiresAtMs: undefined } as const;
    const cell = { bucket: "b", key: KEY, sort: utf8(sort) };
    this.cluster.member(at).write({ ...cell, op, context: EMPTY_CONTEXT, level: "ONE", timeoutMs: 1000 }, () => {});
  }

  /** Writes cells at n1 while it is cut off from n3. The cut ends when they are old enough to be repaired. */
  missAtN3(sorts: readonly string[]): void {
    const { cluster } = this;
    cluster.network.partition([["n1", "n2"], ["n3"]]);
    for (const sort of sorts) this.put("n1", sort);
    cluster.run(6000);
    cluster.network.heal();
  }

  replaceDisk(id: NodeId): void {
    this.cluster.crash(id);
    this.cluster.wipe(id);
    this.cluster.start(id);
  }

  recordsAt(id: NodeId): number {
    return this.cluster.member(id).describe().rows;
  }

  /** Calls `interrupt` each time that a node has pulled another tenth of the row, until `isDone`. */
  interruptUntil(id: NodeId, isDone: () => boolean, interrupt: () => void): void {
    const pulled = () => this.cluster.meter(id).sum("murmur_sync_rows_total", { direction: "pulled" });
    for (let interruptions = 0; !isDone(); interruptions++) {
      assert.ok(interruptions < 30, `${id} has pulled ${pulled()} cells, and stores ${this.recordsAt(id)} of ${CELLS}`);
      const next = pulled() + CELLS / 10;
      this.cluster.runUntil(() => isDone() || pulled() >= next);
      if (!isDone()) interrupt();
    }
  }

  /** Runs until these nodes are ready and have equal trees, and then compares all their records. */
  awaitEqual(ids: readonly NodeId[] = REPLICAS): void {
    const { cluster } = this;
    const dumpOf = (id: NodeId) =>
      Buffer.concat(
        cluster
          .storage(id)
          .scan(ALL_RECORDS.from, ALL_RECORDS.to, 2 * CELLS)
          .map(({ value }) => value),
      );
    const isSound = (id: NodeId) =>
      cluster.member(id).describe().rebuilding === 0 && dumpOf(id).equals(dumpOf(ids[0] as NodeId));
    for (let waitedMs = 0; !ids.every(isSound); waitedMs += 1000) {
      assert.ok(waitedMs < 30_000, "the replicas become equal");
      cluster.run(1000);
    }
    for (const id of ids) assert.equal(cluster.member(id).treeFault(), undefined);
  }

  private countSentBytes(): void {
    const { network } = this.cluster;
    const portOf = network.port.bind(network);
    network.port = (node) => {
      const port = portOf(node);
      const send = port.send.bind(port);
      port.send = (to, bytes, lane) => {
        this.sentBytes += bytes.length;
        send(to, bytes, lane);
      };
      return port;
    };
  }
}

/** A listing of all cells is more than a quarter of the row's bytes. */
const FAR_LESS_THAN_A_LISTING = 0.06;

function assertBelow(cost: number, most: number): void {
  assert.ok(cost < most, `${cost.toFixed(3)} times the row's bytes were sent`);
}

const INTERRUPTIONS: Record<string, (cluster: SimCluster) => void> = {
  "a round trip takes longer than the lease": (cluster) => {
    cluster.network.slow("n3", 1400);
    cluster.run(4000);
    cluster.network.slow("n3", 1);
  },
  "the network is cut": (cluster) => {
    cluster.network.partition([["n1", "n2"], ["n3"]]);
    cluster.run(cluster.config.limits.syncDeadlineMs);
    cluster.network.heal();
  },
  "the node is killed": (cluster) => {
    cluster.crash("n3");
    cluster.start("n3");
  },
};

for (const [name, interrupt] of Object.entries(INTERRUPTIONS)) {
  test(`a refill goes on where it was, when again and again ${name}`, () => {
    const row = new WideRow({ limits: { syncIntervalMs: 500 } });
    const isReady = () => row.cluster.member("n3").describe().rebuilding === 0;
    const cost = row.costOf(() => {
      row.replaceDisk("n3");
      row.interruptUntil("n3", isReady, () => interrupt(row.cluster));
      assert.equal(row.recordsAt("n3"), CELLS);
      row.awaitEqual();
    });
    assertBelow(cost, 1.5);
  });
}

test("cells that differ cost far less than a listing, wherever they are, also after further writes", () => {
  const row = new WideRow();
  for (const sorts of [[sortOf(0)], [sortOf(CELLS - 1), `${sortOf(700)} and a half`], ["!", sortOf(2000), "z"]]) {
    row.missAtN3(sorts);
    assertBelow(
      row.costOf(() => row.awaitEqual()),
      FAR_LESS_THAN_A_LISTING,
    );
  }
});

test("once a row has segments, its repair reads few of its cells, also while clients append", () => {
  const row = new WideRow();
  for (const sort of [sortOf(CELLS - 1), sortOf(CELLS - 2)]) {
    row.missAtN3([sort]);
    row.awaitEqual();
  }
  let readRecords = 0;
  for (const id of REPLICAS) {
    const storage = row.cluster.storage(id);
    const scan = storage.scan.bind(storage);
    storage.scan = (from, to, ...rest) => {
      const records = scan(from, to, ...rest);
      // Tombstone collection and the scrubber read up to the end of a partition or of the store.
      if (to.length > 10) readRecords += records.length;
      return records;
    };
  }
  row.missAtN3([sortOf(1234)]);
  for (let index = 0; index < 100; index++) {
    row.put("n2", sortOf(CELLS + index));
    row.cluster.run(30);
  }
  row.cluster.run(5000);
  assert.ok(readRecords > 0 && readRecords < CELLS / 2, `${readRecords} cells were read`);
  row.awaitEqual();
});

test("a new owner's copy goes on where it was, and the hand-over sends only what differs", () => {
  const row = new WideRow({ nodes: 4, spares: 1 });
  const { cluster } = row;
  const topologies = topologiesOfChange(cluster.config, firstTopology(cluster.layout), { members: ["n1", "n2", "n4"] });
  const isCopied = () => cluster.member("n4").progress().unreadyNew === 0;
  for (const topology of topologies) {
    cluster.follow({ ...topology, leaving: topology.phase === "stable" ? ["n3"] : [] });
    cluster.runUntil(() => cluster.ids.every((id) => cluster.member(id).progress().step === topology.step));
    if (topology.phase !== "copy") continue;
    const cost = row.costOf(() =>
      row.interruptUntil("n4", isCopied, () => {
        cluster.crash("n4");
        cluster.start("n4");
      }),
    );
    assertBelow(cost, 1.5);
    // Only the former owner has this cell when it hands the row over.
    cluster.network.partition([["n1", "n2", "n4"], ["n3"]]);
    row.put("n3", "only at n3");
    cluster.run(6000);
  }
  cluster.network.heal();
  const cost = row.costOf(() => cluster.runUntil(() => row.recordsAt("n3") === 0));
  assertBelow(cost, FAR_LESS_THAN_A_LISTING);
  row.awaitEqual(["n1", "n2", "n4"]);
  assert.equal(row.recordsAt("n4"), CELLS + 1);
});

test("a node that has missed a clear loses the cleared cells, and gets the one that was put after it", () => {
  const row = new WideRow();
  const { cluster } = row;
  row.missAtN3([sortOf(CELLS - 1)]);
  row.awaitEqual();
  cluster.network.partition([["n1", "n2"], ["n3"]]);
  const range = { from: undefined, to: utf8(sortOf(CELLS - 100)) };
  assert.ok(cluster.clear("n1", { bucket: "b", key: KEY, ...range, level: "QUORUM", timeoutMs: 5000 }).ok);
  row.missAtN3([sortOf(5)]);
  row.awaitEqual();
  const cellsAndMark = 100 + 1 + 1;
  assert.equal(row.recordsAt("n3"), cellsAndMark);
});

test("the cleared cells of a node that has missed the clear are not sent, however slowly it purges them", () => {
  const row = new WideRow();
  const { cluster } = row;
  cluster.network.partition([["n1", "n2"], ["n3"]]);
  const range = { from: undefined, to: utf8(sortOf(CELLS)) };
  assert.ok(cluster.clear("n1", { bucket: "b", key: KEY, ...range, level: "QUORUM", timeoutMs: 5000 }).ok);
  row.put("n3", "only at n3");
  cluster.run(6000);
  // The purge at n3 stands still, because it finds no notes.
  const storage = cluster.storage("n3");
  const scan = storage.scan.bind(storage);
  storage.scan = (from, to, ...rest) => (equalBytes(to, PURGE_NOTES.to) ? [] : scan(from, to, ...rest));
  cluster.network.heal();
  const cellAndMark = 2;
  const cost = row.costOf(() =>
    cluster.runUntil(() => row.recordsAt("n1") === cellAndMark && row.recordsAt("n2") === cellAndMark),
  );
  assertBelow(cost, 0.25);
  assert.equal(row.recordsAt("n3"), CELLS + cellAndMark);
  storage.scan = scan;
  cluster.crash("n3");
  cluster.start("n3");
  row.awaitEqual();
});

test("a damaged cell is repaired, and the segments of its leaf are made anew", () => {
  const row = new WideRow({ limits: { scrubIntervalMs: 2000 } });
  row.missAtN3([sortOf(CELLS - 1)]);
  row.awaitEqual();
  row.cluster.network.partition([["n1", "n2"], ["n3"]]);
  row.cluster.disk("n3").flip(row.records[500]?.key as Uint8Array, 3);
  row.cluster.disk("n3").damage(row.records[3000]?.key as Uint8Array);
  row.missAtN3([sortOf(500), sortOf(3500)]);
  row.cluster.run(10_000);
  row.awaitEqual();
});

test("a new disk does not get ready from peers that cannot read all cells", () => {
  const row = new WideRow();
  const { cluster } = row;
  for (const id of ["n1", "n2"]) {
    cluster.crash(id);
    // After a power cut the node reads all rows, and so knows of the damage.
    cluster.losePower(id, 0);
    cluster.disk(id).damage(row.records[1000]?.key as Uint8Array);
  }
  row.replaceDisk("n3");
  cluster.startAll(5000);
  assert.equal(row.recordsAt("n3"), 1000);
  assert.ok(cluster.member("n3").describe().rebuilding > 0);
});

test("one session finds all differences, also where they fill more than a page", () => {
  const row = new WideRow({ limits: { syncIntervalMs: 3_600_000, scanRowsMax: 16 } });
  const { cluster } = row;
  cluster.network.partition([["n1", "n2"], ["n3"]]);
  for (let index = 1000; index < 1200; index += 2) row.put("n1", sortOf(index));
  cluster.run(100);
  cluster.network.heal();
  cluster.run(cluster.config.limits.settleMs);
  cluster.member("n3").repair({ isCheck: true, bucket: undefined });
  cluster.runUntil(() => cluster.member("n3").repairStatus().state === "done");
  const { peers } = cluster.member("n3").repairStatus();
  assert.deepEqual(
    peers.map(({ differing }) => differing),
    [100, 100],
  );
});

test("a cell that has disappeared from the disk comes back, though clients never stop writing to its row", () => {
  const row = new WideRow({ limits: { scrubIntervalMs: 1000, scanRowsMax: 16, backgroundPauseMsMax: 1 } });
  const { cluster } = row;
  row.missAtN3([sortOf(CELLS - 1)]);
  row.awaitEqual();
  const { key } = row.records[1500] as StoreEntry;
  cluster.disk("n3").write(new Map([[bytesToMapKey(key), { key, value: undefined }]]));
  // Time passes with each turn of the scrubber, so that writes land while it reads the row.
  const storage = cluster.storage("n3");
  const scan = storage.scan.bind(storage);
  let scans = 0;
  storage.scan = (...read) => {
    if (++scans % 50 === 0) cluster.clock.after(0, () => row.put("n3", sortOf((scans * 7) % 1000)));
    return scan(...read);
  };
  storage.readAhead = (_reads, onCached) => {
    cluster.clock.after(0.1, onCached);
    return true;
  };
  for (let waitedMs = 0; storage.durable(key) === undefined; waitedMs += 500) {
    assert.ok(waitedMs < 10_000, "the cell comes back");
    cluster.run(500);
  }
  // Further walks find nothing, though the writes go on.
  cluster.run(2500);
  const found = REPLICAS.map((id) => cluster.meter(id).sum("murmur_scrub_found_total", { kind: "leaf" }));
  assert.deepEqual(found, [0, 0, 1]);
});
