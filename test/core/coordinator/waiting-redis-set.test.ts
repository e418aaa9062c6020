/** A large SET of a merged Redis key waits in the request queue, while other clients change that key. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Sender } from "../../../src/core/coordinator/repeated-write.js";
import type { WriteOutcome } from "../../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import type { Edit } from "../../../src/core/crdt/redis/redis-value.js";
import { partitionOf } from "../../../src/core/ring/layout.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { textOf, utf8 } from "../../../src/util/bytes.js";
import { tokenOf } from "../../../src/util/hash.js";

const OPTIONS = { level: "QUORUM", timeoutMs: 2000, context: EMPTY_CONTEXT, takesLatest: true } as const;
const READING = { hedge: DEFAULT_HEDGE, readRepair: true };
const LARGE = 70_000;

function set(text: string): Op {
  return { kind: "put", contentType: "text/plain", value: utf8(text), expiresAtMs: undefined };
}

const edit = (only: Edit) => (nowMs: number) => ({ kind: "edit-redis", nowMs, edits: [only] }) as const;

/** Sets the key to "large" through n1, which is no replica. "old" was set through n2, whose clock is 50 ms ahead. */
function valueAfter(meanwhile: readonly ((nowMs: number) => Op)[], sender?: Sender): string | undefined {
  const cluster = new SimCluster({
    seed: 1,
    nodes: 4,
    buckets: { redis: { type: "redis" }, files: { replication: 1 } },
    clock: (index) => ({ offsetMs: index === 1 ? 50 : 0, isNeverIdle: true }),
  });
  cluster.startAll(15_000);
  const node = cluster.member("n1");
  const addressIn = (bucket: string, isAtNode: boolean) => {
    const partition = (key: Uint8Array) => partitionOf(cluster.layout.partitions, tokenOf(key));
    const replicas = (key: Uint8Array) => node.ring.replicasOf(node.ring.placementOf(bucket), partition(key));
    const keys = Array.from({ length: 99 }, (_, index) => utf8(`k${index}`));
    return { ...OPTIONS, bucket, key: keys.find((key) => replicas(key).includes("n1") === isAtNode) as Uint8Array };
  };
  const [address, file] = [addressIn("redis", false), addressIn("files", true)];

  // Large writes that wait for the disk keep the queue full.
  node.read({ ...file, ...READING }, () => {});
  cluster.storage("n1").delaySyncs(Number.POSITIVE_INFINITY);
  for (let count = 0; count < 9; count++) node.write({ ...file, op: set(".".repeat(LARGE)) }, () => {});
  assert.ok(cluster.write("n2", { ...address, op: set("old") }).ok);
  cluster.run(10);

  const outcomes: WriteOutcome[] = [];
  node.write({ ...address, op: set("large".padEnd(LARGE)), sender }, (outcome) => outcomes.push(outcome));
  cluster.run(300);
  for (const opAt of meanwhile)
    assert.ok(cluster.write("n3", { ...address, op: opAt(Math.floor(cluster.clock.wallMs())) }).ok);
  assert.equal(outcomes.length, 0, "the SET still waits");
  cluster.storage("n1").delaySyncs(0);
  cluster.runUntil(() => outcomes.length > 0);
  assert.ok(outcomes[0]?.ok);

  const found = cluster.read("n3", { ...address, ...READING });
  const content = found.ok ? found.view.contents[0] : assert.fail(found.failure.detail);
  return content && textOf(content.value)?.trim();
}

const expire = (nowMs: number) => edit({ kind: "expire", atMs: nowMs + 3_600_000, when: "always" })(nowMs);

test("a SET that has waited replaces an older value that was edited meanwhile", () => {
  assert.equal(valueAfter([expire]), "large");
});

test("a SET whose caller has left does not undo the edit of its second copy", () => {
  assert.equal(valueAfter([() => set("copy"), expire], { waitedMs: 0, hasLeft: () => true }), "copy");
});

test("a SET that has waited leaves the result of a later SET or DEL", () => {
  const setLater = () => set("later");
  assert.equal(valueAfter([setLater]), "later");
  assert.equal(valueAfter([edit({ kind: "delete" })]), undefined);
});
