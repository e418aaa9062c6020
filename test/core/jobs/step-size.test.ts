/** The real jobs make short steps on a busy node, and their usual ones on an idle node. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { Throttle } from "../../../src/core/jobs/throttle.js";
import type { Write } from "../../../src/core/ports.js";
import { SPACE } from "../../../src/core/replica/storage-keys.js";
import { topologiesOfChange } from "../../sim/topologies.js";
import { BUCKET, IndexedCluster, NO_REPAIRS, putOf } from "../indexed-cluster.js";
import { recordCountOf } from "../replica/tombstone-cluster.js";

const RECORDS = 600;
const KIB = 1024;

interface TurnSize {
  scanned: number;
  scannedBytes: number;
  written: number;
  writtenBytes: number;
}

const emptyTurn = (): TurnSize => ({ scanned: 0, scannedBytes: 0, written: 0, writtenBytes: 0 });

/** Keeps the most records and index entries that any turn of any node handles from now on. */
function watchTurns(cluster: IndexedCluster): TurnSize {
  const largest = emptyTurn();
  for (const id of cluster.ids) {
    const storage = cluster.storage(id);
    const { scan, commit, release } = storage;
    let turn = emptyTurn();
    const count = (kind: "scanned" | "written", entries: readonly Write[]) => {
      for (const { key, value } of entries) {
        if (key[0] !== SPACE.records && key[0] !== SPACE.indexes) continue;
        turn[kind]++;
        turn[`${kind}Bytes`] += value?.length ?? 0;
      }
    };
    storage.scan = (...args) => {
      const entries = scan.apply(storage, args);
      count("scanned", entries);
      return entries;
    };
    storage.commit = (batch, onDone) => {
      count("written", batch);
      commit.call(storage, batch, onDone);
    };
    storage.release = () => {
      for (const name of Object.keys(turn) as (keyof TurnSize)[]) largest[name] = Math.max(largest[name], turn[name]);
      turn = emptyTurn();
      release.call(storage);
    };
  }
  return largest;
}

function setBusy(context: TestContext, isBusy: () => boolean): void {
  context.mock.restoreAll();
  context.mock.getter(Throttle.prototype, "isBusy", isBusy);
}

const rowsAt = (cluster: IndexedCluster, node: string): number => cluster.member(node).describe().rows;

function repair(cluster: IndexedCluster, node: string): void {
  assert.ok(cluster.member(node).repair({ isCheck: false, bucket: undefined }));
  cluster.runUntil(() => cluster.member(node).repairStatus().state === "done");
}

function replaceDisk(cluster: IndexedCluster): void {
  cluster.crash("n3");
  cluster.wipe("n3");
  cluster.start("n3");
}

interface Chore {
  readonly options?: ConstructorParameters<typeof IndexedCluster>[0];
  /** Whether n3 misses the records. */
  readonly isMissed?: boolean;
  prepare?(cluster: IndexedCluster): void;
  /** Runs the chore, and fails unless all its work gets done. */
  run(cluster: IndexedCluster, records: number): void;
  /** The most entries that a busy node writes in one turn. A walk over an index also writes its progress. */
  readonly writtenMax: number;
}

const awaitRecordsAtN3: Chore["run"] = (cluster, records) => cluster.runUntil(() => rowsAt(cluster, "n3") === records);

const repairAt = (node: string, writtenMax: number): Chore => ({
  options: { limits: { ...NO_REPAIRS, settleMs: 0 } },
  isMissed: true,
  run(cluster, records) {
    repair(cluster, node);
    assert.equal(rowsAt(cluster, "n3"), records);
  },
  writtenMax,
});

const CHORES: Record<string, Chore> = {
  "a repair that pulls": repairAt("n3", 64),
  "a repair that pushes": repairAt("n1", 128),
  "hint delivery": {
    options: { limits: { syncIntervalMs: NO_REPAIRS.syncIntervalMs } },
    isMissed: true,
    run: awaitRecordsAtN3,
    writtenMax: 64,
  },
  "a refill": {
    options: { limits: { syncFetchRowsMin: 1 } },
    prepare: replaceDisk,
    run: awaitRecordsAtN3,
    writtenMax: 64,
  },
  "the building of an index": {
    run: (cluster, records) => assert.equal(cluster.build().entriesAt("n1").length, records),
    writtenMax: 65,
  },
  "the drop of an index": {
    prepare: (cluster) => void cluster.build(),
    run(cluster) {
      cluster.alter({ kind: "drop-index", bucket: BUCKET, name: "byN" });
      cluster.runUntil(() => cluster.entriesAt("n1").length === 0);
    },
    writtenMax: 128,
  },
  "the drop of a bucket": {
    run(cluster) {
      const generations = new Map([[BUCKET, { step: cluster.topology.step }]]);
      cluster.follow({ ...cluster.topology, drops: { generations, closed: new Map() } });
      cluster.runUntil(() => cluster.ids.every((id) => rowsAt(cluster, id) === 0));
    },
    writtenMax: 64,
  },
  "a rebalancing": {
    options: { nodes: 4 },
    run(cluster, records) {
      for (const topology of topologiesOfChange(cluster.config, cluster.topology, { members: ["n2", "n3", "n4"] })) {
        cluster.follow({ ...topology, leaving: topology.phase === "stable" ? cluster.ids : [] });
        cluster.run(2000);
      }
      assert.deepEqual(
        cluster.ids.map((id) => recordCountOf(cluster, id)),
        [0, records, records, records],
      );
    },
    writtenMax: 64,
  },
};

function largestTurnOf(chore: Chore, records = RECORDS, padding = ""): TurnSize {
  const cluster = new IndexedCluster({ partitions: 4, ...chore.options });
  const writes = Array.from({ length: records }, (_, n) => putOf(`k${n}`, { n, padding }));
  const fill = () => assert.ok(cluster.batch("n1", { reads: [], writes }).writes.every(({ ok }) => ok));
  if (chore.isMissed) cluster.without("n3", fill);
  else fill();
  cluster.run(50);
  chore.prepare?.(cluster);

  const largest = watchTurns(cluster);
  chore.run(cluster, records);
  return largest;
}

for (const [name, chore] of Object.entries(CHORES)) {
  test(`${name} makes short steps only while the nodes are busy`, (context) => {
    setBusy(context, () => false);
    const idle = largestTurnOf(chore);
    assert.ok(idle.written > chore.writtenMax, JSON.stringify(idle));

    setBusy(context, () => true);
    const busy = largestTurnOf(chore);
    assert.ok(busy.written <= chore.writtenMax && busy.scanned <= 256, JSON.stringify(busy));
    const large = largestTurnOf(chore, 20, "x".repeat(50 * KIB));
    assert.ok(Math.max(large.scannedBytes, large.writtenBytes) <= (512 + 50) * KIB, JSON.stringify(large));
  });
}

test("no chore misses a record while the size of its steps keeps changing", (context) => {
  let calls = 0;
  setBusy(context, () => ++calls % 5 < 3);
  for (const chore of Object.values(CHORES)) largestTurnOf(chore);
});

test("a node that stops gives up the fetched records that wait for their steps", (context) => {
  setBusy(context, () => true);
  const cluster = new IndexedCluster({ partitions: 4, limits: { syncFetchRowsMin: 1 } }).fill(RECORDS);
  replaceDisk(cluster);
  const pulled = () => cluster.meter("n3").sum("murmur_sync_rows_total");
  cluster.runUntil(() => pulled() > 0);
  const before = pulled();
  cluster.member("n3").stop(() => {});
  cluster.run(100);
  assert.ok(before < RECORDS);
  assert.equal(pulled(), before);
});
