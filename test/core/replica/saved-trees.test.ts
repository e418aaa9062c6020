/** What a start makes of the saved Merkle trees and their change log, and what these cost. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Write } from "../../../src/core/ports.js";
import { HybridClock } from "../../../src/core/replica/hybrid-clock.js";
import { ALL_TREES, treeKey } from "../../../src/core/replica/merkle/tree-record.js";
import { ownRecord, partitionIn, SPACE } from "../../../src/core/replica/storage-keys.js";
import { bytesToMapKey, Writer } from "../../../src/util/bytes.js";
import { type Bench, filled, LIMITS, OWNERS, recordsReadAtStart, storageKeyOf } from "./merkle-bench.js";

/** Only the number of writes begins a round here. */
const UNTIMED = { ...LIMITS, treeSaveIntervalMs: 3_600_000 };

function logKeys({ disk }: Bench): Uint8Array[] {
  return disk.keys(Uint8Array.of(SPACE.treeChanges), Uint8Array.of(SPACE.treeChanges + 1), 100_000);
}

function onDisk({ disk }: Bench, write: Write): void {
  disk.write(new Map([[bytesToMapKey(write.key), write]]));
}

/** A store with saved trees, and some pages of entries behind them. */
function savedAndChanged(): Bench {
  const bench = filled(60, UNTIMED);
  bench.pass(2000);
  for (let key = 0; key < 35; key++) bench.put(key, "second");
  bench.pass(50);
  return bench;
}

/** Kills and starts the node, checks its trees, and returns how many records it has read. */
function recordsReadAfterKill(bench: Bench, tail: "lost" | "kept" | "torn" = "kept"): number {
  bench.crash(tail);
  const records = recordsReadAtStart(bench);
  bench.assertTrue();
  return records;
}

test("a kill at any moment of a round costs no row, though all partitions have writes pending", () => {
  for (let forMs = 0; forMs < 45; forMs++) {
    const bench = filled();
    bench.pass(1930);
    for (let ms = 0; ms < 1000 + forMs; ms++) {
      if (ms < 17 || ms > 990) for (let each = 0; each < 7; each++) bench.put((7 * ms + each) % 90, `at ${ms}`);
      bench.pass(1);
    }
    assert.equal(recordsReadAfterKill(bench, (["lost", "kept", "torn"] as const)[forMs % 3]), 0);
  }
});

test("the log stays short under steady writes, even behind a page that cannot be read", () => {
  const bench = savedAndChanged();
  bench.disk.damage(logKeys(bench)[0] as Uint8Array);
  for (let write = 0; write < 8000; write++) {
    bench.put(write % 60, `write ${write}`);
    bench.pass(4);
  }
  assert.ok(logKeys(bench).length < 140, `${logKeys(bench).length} pages`);
  assert.equal(recordsReadAfterKill(bench), 0);
});

test("a group of writes costs a record for every ten, and an idle node writes nothing", ({ mock }) => {
  const bench = filled();
  bench.pass(3000);
  const groups = mock.method(bench.disk, "write");
  bench.pass(5000);
  assert.equal(groups.mock.callCount(), 0);
  for (let key = 0; key < 100; key++) bench.put(key, "second");
  bench.pass(20);
  const writes = groups.mock.calls.flatMap((call) => [...call.arguments[0].values()]);
  assert.equal(writes.length, 100 + 10 + groups.mock.callCount());
});

test("a failed commit leaves no entry, even if the next write comes before its callback", () => {
  const bench = savedAndChanged();
  bench.disk.fail(1, "io");
  bench.storage.commit([], () => bench.put(2, "stored"));
  bench.put(1, "failed");
  bench.pass(50);
  assert.equal(recordsReadAfterKill(bench), 0);
});

test("on a disk without any room a delete needs none", ({ mock }) => {
  const bench = savedAndChanged();
  bench.disk.fail(1, "full");
  bench.commit(1, undefined);
  bench.pass(50);
  const commits = mock.method(bench.storage, "commit");
  bench.commit(1, undefined);
  assert.ok(commits.mock.calls[0]?.arguments[0].every(({ value }) => value === undefined));
  bench.pass(2000);
  assert.equal(recordsReadAfterKill(bench), 0);
});

test("a lost or damaged record of the log costs one reading of the rows, and makes no tree wrong", () => {
  for (const harm of ["lose", "flip", "damage"]) {
    for (const fromEnd of [-1, -2, -4]) {
      const bench = savedAndChanged();
      const key = logKeys(bench).at(fromEnd) as Uint8Array;
      if (harm === "lose") onDisk(bench, { key, value: undefined });
      else if (harm === "flip") bench.disk.flip(key, 300);
      else bench.disk.damage(key);
      assert.equal(recordsReadAfterKill(bench), 60);
      assert.equal(recordsReadAfterKill(bench), 0);
    }
  }
});

test("a log that has begun anew does not correct the trees of the former one", () => {
  const bench = savedAndChanged();
  bench.disk.damage(logKeys(bench).at(-1) as Uint8Array);
  bench.crash("lost");
  bench.start(0);
  for (let write = 0; write < 100; write++) bench.put(0, `write ${write}`);
  bench.pass(50);
  assert.equal(recordsReadAfterKill(bench), 60);
});

test("a replaced row voids the tree of its partition, also while a round begins", () => {
  for (let waitMs = 940; waitMs < 975; waitMs++) {
    for (const killMs of [0, 6]) {
      const bench = filled(60, UNTIMED);
      bench.pass(waitMs);
      bench.damage(8);
      bench.put(8, "healed");
      bench.pass(killMs);
      recordsReadAfterKill(bench, killMs === 0 ? "kept" : "torn");
    }
  }
});

test("a tree that is found wrong while it is being saved does not stay", () => {
  for (let waitMs = 940; waitMs < 975; waitMs++) {
    const bench = filled(60, UNTIMED);
    bench.pass(waitMs);
    bench.onDisk(8, undefined);
    bench.recheck(8);
    bench.pass(50);
    recordsReadAfterKill(bench);
  }
});

test("the trees of 0.3.0 are computed anew", () => {
  const bench = savedAndChanged();
  const { leaves } = bench.merkle;
  for (const key of bench.disk.keys(ALL_TREES.from, ALL_TREES.to, 100)) {
    const record = new Writer().u8(2).u32(OWNERS.partitions).u32(leaves.perPartition).text(bench.disk.identity());
    onDisk(bench, ownRecord(key, record.words(leaves.leavesOf(key[1] as number, key[5] as number)).finish()));
  }
  assert.ok(recordsReadAfterKill(bench) >= 30);
});

test("after a time under 0.3.0 only the partitions that it has written are read", () => {
  const bench = savedAndChanged();
  bench.onDisk(8, undefined);
  onDisk(bench, { key: treeKey(0, partitionIn(storageKeyOf(8), OWNERS.partitions)), value: undefined });
  const read = recordsReadAfterKill(bench);
  assert.ok(read > 0 && read < 30, `${read} rows`);
});

test("trees with fewer leaves follow from the saved ones", () => {
  const bench = savedAndChanged();
  bench.limits = { ...UNTIMED, treeLeavesMax: 16 };
  assert.equal(recordsReadAfterKill(bench), 0);
});

test("a start after a kill keeps the saved leaves, though there is room for more", () => {
  const bench = savedAndChanged();
  const host = { onRenewed: () => {}, recordsOfIncarnation: () => [] };
  // The clock's record is what says that a process was killed.
  bench.turn.run(() => new HybridClock(bench.turn.world, LIMITS, "group", host));
  bench.limits = { ...UNTIMED, treeLeavesMax: 64 };
  assert.equal(recordsReadAfterKill(bench), 0);
});
