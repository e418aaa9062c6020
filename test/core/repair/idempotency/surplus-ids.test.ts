/** A busy key forgets its surplus of ids at once. Tombstone collection has its usual wait of hours here. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../../src/core/config/cluster.js";
import type { WriteOutcome, WriteRequest } from "../../../../src/core/coordinator/requests.js";
import { changeIdOf } from "../../../../src/core/coordinator/update.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import { countIds } from "../../../../src/core/crdt/idempotency/idempotency.js";
import type { Op } from "../../../../src/core/crdt/operation.js";
import { ALL_RECORDS, stateOfRecord } from "../../../../src/core/replica/storage-keys.js";
import { SimCluster, type SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { textOf, utf8 } from "../../../../src/util/bytes.js";
import { tokenOf } from "../../../../src/util/hash.js";
import { topologiesOfChange } from "../../../sim/topologies.js";

const KEPT = 16;
const LIMITS = { keptIdsMax: KEPT, clockSkewMsMax: 100 };
const ADDRESS = { bucket: "b", key: utf8("home"), timeoutMs: 2000 };
const UP = { kind: "add", by: 1 } as const;
const DOWN: Op = { kind: "add", by: -1 };
const PUT: Op = { kind: "put", contentType: "", value: utf8("x"), expiresAtMs: undefined };

class BusyKey {
  readonly cluster: SimCluster;
  readonly owners: readonly [string, string, string];
  written = 0;

  constructor(
    private readonly op: Op,
    options: Partial<SimClusterOptions> = {},
    private readonly fields: (key: BusyKey) => Partial<WriteRequest> = () => ({}),
  ) {
    this.cluster = new SimCluster({ seed: 1, partitions: 4, bucket: { type: "counter" }, limits: LIMITS, ...options });
    this.cluster.startAll();
    const { ring } = this.cluster.member("n1");
    this.owners = ring.replicasOf(0, ring.partitionOf(tokenOf(ADDRESS.key))) as [string, string, string];
  }

  request(number = this.written++): WriteRequest {
    const { op } = this;
    return {
      ...ADDRESS,
      op,
      id: changeIdOf(`${number}`, op),
      context: EMPTY_CONTEXT,
      level: "QUORUM",
      ...this.fields(this),
    };
  }

  /** Writes about seven times a second, through these nodes in rotation. */
  write(count: number, nodes = this.cluster.members.filter((id) => this.cluster.runs(id))): void {
    for (let left = count; left > 0; left--) {
      const outcome = this.cluster.write(nodes[left % nodes.length] as string, this.request());
      assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
      this.cluster.run(150);
    }
  }

  idsAt(node: string): number {
    const [record] = this.cluster.disk(node).scan(ALL_RECORDS.from, ALL_RECORDS.to, 1, Number.POSITIVE_INFINITY);
    return record === undefined ? 0 : countIds(stateOfRecord(record.key, record.value));
  }

  assertLevel(nodes: readonly string[] = this.owners): void {
    for (const node of nodes)
      assert.ok(this.idsAt(node) >= KEPT && this.idsAt(node) < 2 * KEPT, `${this.idsAt(node)} ids at ${node}`);
  }

  /** Repeats the latest writes, and checks that each write has counted once. */
  assertCount(by = 1): void {
    for (let back = 1; back <= KEPT; back++) assert.ok(this.cluster.write("n2", this.request(this.written - back)).ok);
    assert.equal(textOf(this.view().contents[0]?.value as Uint8Array), `{"value":${by * this.written}}`);
  }

  view() {
    const outcome = this.cluster.read("n1", { ...ADDRESS, level: "QUORUM", hedge: DEFAULT_HEDGE, readRepair: true });
    assert.ok(outcome.ok);
    return outcome.view;
  }
}

test("a busy counter keeps only its latest ids, and a repeat of any of them counts once", () => {
  const key = new BusyKey(UP, { nodes: 4 });
  for (let round = 0; round < 8; round++) {
    key.write(round === 0 ? KEPT : 5);
    key.assertLevel();
    key.assertCount();
  }
});

const KINDS: Record<string, ConstructorParameters<typeof BusyKey>> = {
  register: [PUT, { bucket: {} }],
  "register with one stamp of a client": [PUT, { bucket: { clientStamps: true } }, () => ({ stampUs: 5 })],
  cell: [PUT, { bucket: { type: "row", cells: "register" } }, () => ({ sort: utf8("a") })],
  "key with siblings": [PUT, { bucket: { type: "siblings" } }, (key) => ({ context: key.view().context })],
  set: [{ kind: "edit-set", add: ["x"], remove: [] }, { bucket: { type: "set" } }],
  map: [
    { kind: "edit-map", set: [["f", "1"]], counters: [["c", UP]], sets: [], maps: [], remove: [] },
    { bucket: { type: "map" } },
  ],
};

for (const [kind, parameters] of Object.entries(KINDS)) {
  test(`a busy ${kind} forgets its surplus of ids`, () => {
    const key = new BusyKey(...parameters);
    key.write(2 * KEPT + 4);
    for (const node of key.owners) assert.ok(key.idsAt(node) < 2 * KEPT);
  });
}

test("fifty callers are not refused, although their ids are too young to be forgotten", () => {
  const key = new BusyKey(DOWN);
  const outcomes: WriteOutcome[] = [];
  const call = (node: string) =>
    key.cluster.member(node).write(key.request(), (outcome) => {
      outcomes.push(outcome);
      if (key.written < 200) key.cluster.clock.after(200, () => call(node));
    });
  for (let caller = 0; caller < 50; caller++) call(key.owners[caller % 3] as string);
  key.cluster.run(2000);
  assert.equal(outcomes.filter(({ ok }) => ok).length, key.written);
  key.write(KEPT);
  key.assertLevel();
  key.assertCount(-1);
});

test("while an owner is down no id is forgotten, and the key takes writes again when it is back", () => {
  const key = new BusyKey(DOWN);
  key.cluster.crash("n3");
  key.cluster.run(10_000);
  key.write(2 * KEPT);
  const refused = key.cluster.write("n1", key.request(-1));
  assert.equal(!refused.ok && refused.failure.kind, "too-many-ids");
  key.cluster.startAll(3000);
  key.write(KEPT);
  key.assertLevel();
  key.assertCount(-1);
});

test("a busy counter goes on through restarts and a lost disk", () => {
  const key = new BusyKey(DOWN);
  key.write(KEPT);
  for (const node of key.owners) {
    key.cluster.crash(node);
    if (node === "n2") key.cluster.wipe(node);
    key.write(4);
    key.cluster.startAll();
    key.write(KEPT);
    key.assertLevel();
  }
  key.assertCount(-1);
});

test("an increment that only one owner has does not hold up the others", () => {
  const key = new BusyKey(UP, { limits: { ...LIMITS, settleMs: 60_000 } });
  const [first, , last] = key.owners;
  key.write(1);
  key.cluster.member(last).write(key.request(), () => {});
  key.cluster.runUntil(() => key.idsAt(last) === 2);
  key.cluster.crash(last);
  key.cluster.startAll(0);
  key.write(3 * KEPT, [first]);
  key.assertLevel();
  key.assertCount();
});

test("ids are forgotten in every phase of a change of the layout", () => {
  const key = new BusyKey(DOWN, { nodes: 4, spares: 1 });
  const { cluster } = key;
  key.write(KEPT);
  for (const topology of topologiesOfChange(cluster.config, cluster.topology, { members: ["n1", "n2", "n4"] })) {
    cluster.follow(topology);
    key.write(KEPT + 2, ["n1", "n2"]);
    key.assertLevel(["n1", "n2"]);
  }
  key.assertCount(-1);
});
