/** Reads of a large Redis collection in an agreed bucket: what they cost, and that the cache behind them changes no result. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Put } from "../../../src/core/crdt/operation.js";
import { EditedEntries } from "../../../src/core/crdt/redis/redis-entries.js";
import { jsonOf } from "../../../src/core/crdt/redis/redis-value.js";
import { ALL_RECORDS, isSoundRecord, SPACE } from "../../../src/core/replica/storage-keys.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";

const REQUEST = { bucket: "agreed", key: utf8("k"), level: "QUORUM", timeoutMs: 2000 } as const;
const READ = { ...REQUEST, hedge: DEFAULT_HEDGE, readRepair: true, isInParts: true };
/** Long enough for decided states to reach the records. */
const SETTLE_MS = 100;

/** A large hash whose field `mark` has this text. */
function hashWith(mark: string): Put {
  const entries = new Map(Array.from({ length: 1000 }, (_, index) => [`field ${index}`, "text"])).set("mark", mark);
  return { kind: "put", expiresAtMs: undefined, ...jsonOf({ type: "hash", entries, expiresAtMs: undefined }) };
}

function write(cluster: SimCluster, node: string, op: Put | { kind: "delete" }, key = REQUEST.key): void {
  assert.ok(cluster.write(node, { ...REQUEST, key, op, context: EMPTY_CONTEXT, takesLatest: true }).ok);
}

function viewAt(cluster: SimCluster, node: string, key = REQUEST.key) {
  const outcome = cluster.read(node, { ...READ, key });
  assert.ok(outcome.ok, JSON.stringify(outcome.ok || outcome.failure));
  return outcome.view;
}

function markAt(cluster: SimCluster, node: string): string | undefined {
  const { indexed, contents } = viewAt(cluster, node);
  assert.deepEqual(contents.length, indexed === undefined ? 0 : 1);
  const mark = indexed?.toValue(undefined)?.entries.get("mark");
  if (mark !== undefined) assert.ok(Buffer.from(hashWith(mark).value).equals(contents[0]?.value as Uint8Array));
  return mark;
}

/** The first read caches the value at its coordinator, and the second the heads at the acceptors. */
function warm(cluster: SimCluster): void {
  cluster.run(SETTLE_MS);
  for (const node of [...cluster.ids, ...cluster.ids]) markAt(cluster, node);
}

function clusterOf(options: Partial<SimClusterOptions> = {}, prepare?: (cluster: SimCluster) => void): SimCluster {
  const limits = { syncIntervalMs: 3_000_000 };
  const cluster = new SimCluster({ seed: "known value", types: ["agreed"], limits, ...options });
  prepare?.(cluster);
  cluster.startAll();
  write(cluster, "n1", hashWith("first"));
  warm(cluster);
  return cluster;
}

const samesAt = (cluster: SimCluster, node: string) =>
  cluster.meter(node).sum("murmur_conditional_reads_total", { outcome: "same" });

test("a cached collection is neither read, sent nor indexed again, also by a node without a copy", () => {
  const cluster = clusterOf({ nodes: 5 });
  let records = 0;
  for (const storage of cluster.ids.map((node) => cluster.storage(node))) {
    const durable = storage.durable.bind(storage);
    storage.durable = (key) => {
      if (key[0] === SPACE.records || key[0] === SPACE.agreements) records++;
      return durable(key);
    };
  }
  for (const node of cluster.ids) {
    const before = samesAt(cluster, node);
    assert.equal(viewAt(cluster, node).indexed, viewAt(cluster, node).indexed);
    assert.ok(samesAt(cluster, node) - before >= 4);
  }
  assert.equal(records, 0);
});

test("each node sees a change at once, whichever node has made it", () => {
  const cluster = clusterOf({ commitMs: 5 });
  for (const writer of cluster.ids) {
    for (const reader of cluster.ids) {
      write(cluster, writer, hashWith(writer + reader));
      assert.equal(markAt(cluster, reader), writer + reader);
      warm(cluster);
    }
  }
  write(cluster, "n1", { kind: "delete" });
  for (const node of cluster.ids) assert.equal(markAt(cluster, node), undefined);
});

test("a head that is cached while a change waits for the disk does not outlive that change's acceptance", () => {
  const cluster = clusterOf({ commitMs: 200 });
  let isWritten = false;
  cluster.member("n1").write({ ...REQUEST, op: hashWith("second"), context: EMPTY_CONTEXT }, () => {
    isWritten = true;
  });
  for (let reads = 0; reads < 1000 && !isWritten; reads++) {
    markAt(cluster, "n3");
    cluster.run(5);
  }
  assert.ok(isWritten);
  assert.equal(markAt(cluster, "n3"), "second");
});

test("the version and the expiry come from the acceptors, also if the value is the same", () => {
  const cluster = clusterOf();
  const { context } = viewAt(cluster, "n2");
  const expiresAtMs = Math.floor(cluster.nodeClock("n1").wallMs()) + 1000;
  write(cluster, "n1", { ...hashWith("first"), expiresAtMs });
  const view = viewAt(cluster, "n2");
  assert.notDeepEqual(view.context, context);
  assert.equal(view.contents[0]?.expiresAtMs, expiresAtMs);

  warm(cluster);
  cluster.run(2000);
  assert.equal(markAt(cluster, "n2"), undefined);
});

const FINDERS: Record<string, (cluster: SimCluster) => unknown> = {
  "a repair": (cluster) => cluster.member("n1").repair({ isCheck: false, bucket: undefined }),
  "a write": (cluster) => write(cluster, "n2", hashWith("second")),
  "a whole read": (cluster) => cluster.read("n1", { ...READ, isInParts: undefined }),
  "a read a minute later": (cluster) => {
    cluster.run(60_000);
    cluster.read("n1", READ);
  },
};

for (const [name, find] of Object.entries(FINDERS)) {
  test(`a cached head hides no damage from ${name}`, () => {
    const cluster = clusterOf();
    const disk = cluster.disk("n1");
    const storageKey = disk.keys(ALL_RECORDS.from, ALL_RECORDS.to, 1)[0] as Uint8Array;
    disk.flip(storageKey, 1000);
    assert.equal(markAt(cluster, "n1"), "first");
    find(cluster);
    cluster.run(5000);
    assert.ok(isSoundRecord(storageKey, disk.peek(storageKey) as Uint8Array));
  });
}

test("agreed values and their orders count toward the limit of the cache", () => {
  const cluster = clusterOf({ nodes: 1, cacheBounds: { collectionBytesMin: 4096, bytesMax: 200_000 } });
  const usedBytes = () =>
    cluster
      .member("n1")
      .usage()
      .find(({ name }) => name === "bytes of cached collections")?.amount as number;
  const before = usedBytes();
  const { indexed } = viewAt(cluster, "n1");
  const entries = indexed?.toValue(undefined)?.entries;
  assert.ok(entries instanceof EditedEntries);
  entries.scan(0, 1);
  assert.ok(usedBytes() > before);

  for (const key of ["a", "b", "c", "d"].map(utf8)) {
    write(cluster, "n1", hashWith("other"), key);
    viewAt(cluster, "n1", key);
    assert.ok(usedBytes() <= 200_000);
  }
  assert.notEqual(viewAt(cluster, "n1").indexed, indexed);
});
