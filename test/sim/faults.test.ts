/** Faults that are skipped because no store could survive them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../src/core/config/cluster.js";
import type { Level } from "../../src/core/config/limits.js";
import { EMPTY_CONTEXT } from "../../src/core/crdt/causal-context.js";
import type { NodeId } from "../../src/core/ports.js";
import type { CopyKind } from "../../src/sim/disk.js";
import { Faults } from "../../src/sim/faults.js";
import type { Fault } from "../../src/sim/script/script.js";
import { SimCluster } from "../../src/sim/sim-cluster.js";
import { utf8 } from "../../src/util/bytes.js";

type Owned = Readonly<Record<"first" | "second" | "stranger", NodeId>>;

const KEY = { bucket: "b", key: utf8("k"), sort: undefined, timeoutMs: 1000 };

/** A cluster in which two of three nodes own the key. */
function open() {
  const cluster = new SimCluster({ seed: "old copy", replication: 2, partitions: 1 });
  cluster.startAll();
  const faults = new Faults(
    cluster,
    1,
    () => true,
    () => {},
  );
  const owners = cluster.layout.owners[0]?.[0] ?? [];
  const [first, second] = owners as [NodeId, NodeId];
  const stranger = cluster.ids.find((id) => !owners.includes(id)) as NodeId;
  const owned: Owned = { first, second, stranger };
  return { cluster, faults, inject: (fault: Fault) => faults.inject(fault, ""), owned };
}

function write(cluster: SimCluster, at: NodeId, value: string, level: Level = "ALL"): void {
  const op = { kind: "put", contentType: "text/plain", value: utf8(value), expiresAtMs: undefined } as const;
  assert.ok(cluster.write(at, { ...KEY, op, context: EMPTY_CONTEXT, level }).ok);
}

function readAtAll(cluster: SimCluster, at: NodeId): string {
  const outcome = cluster.read(at, { ...KEY, level: "ALL", readRepair: true, hedge: DEFAULT_HEDGE });
  return outcome.ok ? Buffer.from(outcome.view.contents[0]?.value ?? []).toString() : outcome.failure.kind;
}

/**
 * Restores an old copy at the first owner. It starts while the only node that remembers more of it cannot tell it so.
 */
function restoreUnnoticed({ cluster, inject, owned: { first, second, stranger } }: ReturnType<typeof open>): void {
  const at = (node: NodeId) => cluster.ids.indexOf(node);
  assert.ok(inject({ kind: "restore", node: at(first), as: "snapshot" }));
  cluster.run(5000);
  cluster.crash(stranger);
  cluster.start(stranger);
  cluster.run(1000);
  cluster.network.partition([[second], [first, stranger]]);
  assert.ok(inject({ kind: "start", node: at(first) }));
  cluster.run(1000);
  assert.ok(cluster.ids.every((id) => cluster.member(id).describe().rebuilding === 0));
}

test("no disk is wiped while another one is an old copy that its node trusts", () => {
  const opened = open();
  const { cluster, faults, inject, owned } = opened;
  const { first, second } = owned;
  write(cluster, first, "old");
  assert.ok(inject({ kind: "copy", node: cluster.ids.indexOf(first) }));
  cluster.run(2000);
  write(cluster, first, "new");
  restoreUnnoticed(opened);
  const at = cluster.ids.indexOf(first);
  const lost = cluster.ids.indexOf(second);
  const wipe: Fault = { kind: "wipe", node: lost };
  assert.ok(!inject(wipe), "it has the last copy");
  assert.ok(!inject({ kind: "cut", from: [lost], to: [at] }), "no peer could tell the node");
  assert.deepEqual(
    [first, second].map((node) => faults.serves(node)),
    [false, true],
  );
  inject({ kind: "heal" });
  cluster.runUntil(() => cluster.meter(first).sum("murmur_incarnations_total") > 0);
  cluster.runUntil(() => cluster.member(first).describe().rebuilding === 0);
  assert.ok(faults.serves(first));
  assert.ok(inject(wipe));
  cluster.start(second);
  cluster.runUntil(() => readAtAll(cluster, first) === "new");
});

test("an old copy that lacks nothing prevents no faults", () => {
  const opened = open();
  const { cluster, inject, owned } = opened;
  write(cluster, owned.first, "all there is");
  assert.ok(inject({ kind: "copy", node: cluster.ids.indexOf(owned.first) }));
  cluster.run(2000);
  restoreUnnoticed(opened);
  assert.ok(inject({ kind: "wipe", node: cluster.ids.indexOf(owned.second) }));
});

test("a snapshot is restored only while no link is cut and all replicas are equal; copied files always", () => {
  const { cluster, inject, owned } = open();
  const { first, second } = owned;
  const at = cluster.ids.indexOf(first);
  const restore = (as: CopyKind) => inject({ kind: "restore", node: at, as });
  write(cluster, first, "old");
  assert.ok(inject({ kind: "copy", node: at }));
  assert.ok(inject({ kind: "cut", from: [cluster.ids.indexOf(owned.stranger)], to: [cluster.ids.indexOf(second)] }));
  assert.ok(!restore("snapshot"), "a link is cut");
  inject({ kind: "heal" });
  cluster.network.cut(first, second);
  write(cluster, first, "new", "ONE");
  cluster.network.heal();
  assert.ok(!restore("snapshot"), "one owner lacks a write");
  cluster.runUntil(() => readAtAll(cluster, second) === "new");
  assert.ok(restore("snapshot"));
  assert.ok(inject({ kind: "start", node: at }));
  cluster.run(5000);
  write(cluster, first, "newest");
  assert.ok(restore("files"));
});
