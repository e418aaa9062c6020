/** A replica that has the record from which an update has started stores the result without merging. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Level } from "../../../src/core/config/limits.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { ALL_RECORDS } from "../../../src/core/replica/storage-keys.js";
import type { Entry } from "../../../src/core/rpc/messages.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { messageIn } from "../coordinator/datacenter-cluster.js";

const ADDRESS = { bucket: "b", key: utf8("ada"), timeoutMs: 1000 };

/** Three nodes with a set that has one element. `onEntry` sees the entries of writes on their way, and may change them. */
function clusterOf(onEntry: (to: string, entry: Entry) => void = () => {}): SimCluster {
  const limits = { syncIntervalMs: 3_000_000 };
  const cluster = new SimCluster({ seed: "fast-forward", nodes: 3, bucket: { type: "set" }, limits });
  cluster.startAll();
  assert.ok(add(cluster, "n1", "first", "ALL").ok);

  const depart = cluster.network.depart.bind(cluster.network);
  cluster.network.depart = (from, to, frames) => {
    for (const { message } of frames.map((frame) => messageIn({ frame })))
      if (message.kind === "merge" && message.cause === "write")
        for (const entry of message.entries) onEntry(to, entry);
    depart(from, to, frames);
  };
  return cluster;
}

function add(cluster: SimCluster, at: string, element: string, level: Level) {
  const op = { kind: "edit-set", add: [element], remove: [] } as const;
  return cluster.write(at, { ...ADDRESS, op, context: EMPTY_CONTEXT, level });
}

function elementsAt(cluster: SimCluster, at: string): unknown {
  const outcome = cluster.read(at, { ...ADDRESS, level: "ONE", hedge: DEFAULT_HEDGE, readRepair: false });
  assert.ok(outcome.ok);
  return JSON.parse(String(Buffer.from(outcome.view.contents[0]?.value ?? []))).value;
}

const recordsAt = (cluster: SimCluster, at: string) => cluster.storage(at).scan(ALL_RECORDS.from, ALL_RECORDS.to, 10);

test("peers get a base, and all replicas store the same bytes", () => {
  const named: string[] = [];
  const cluster = clusterOf((to, { base }) => void (base && named.push(to)));
  assert.ok(add(cluster, "n1", "second", "ALL").ok);
  assert.deepEqual(named.sort(), ["n2", "n3"]);
  assert.deepEqual(elementsAt(cluster, "n2"), ["first", "second"]);
  for (const id of ["n2", "n3"]) assert.deepEqual(recordsAt(cluster, id), recordsAt(cluster, "n1"));
});

test("a replica with another record than the base merges, and keeps what only it has", () => {
  const cluster = clusterOf();
  cluster.network.partition([["n1", "n3"], ["n2"]]);
  assert.ok(add(cluster, "n2", "only here", "ONE").ok);
  cluster.network.heal();
  assert.ok(add(cluster, "n1", "second", "ALL").ok);
  assert.deepEqual(elementsAt(cluster, "n2"), ["first", "only here", "second"]);
});

test("a malformed state is refused, although its base is the stored record", () => {
  // The bytes of an entry are a view of its frame. The last one belongs to the dot of the last element.
  const cluster = clusterOf((to, { state, base }) => {
    assert.ok(base !== undefined);
    if (to === "n2") state[state.length - 1] = 0xff;
  });
  const before = recordsAt(cluster, "n2");
  const outcome = add(cluster, "n1", "second", "ALL");
  assert.match(outcome.ok ? "acknowledged" : outcome.failure.detail, /n2.*refused/);
  assert.deepEqual(recordsAt(cluster, "n2"), before);
});
