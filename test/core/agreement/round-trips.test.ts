/** How many round trips between regions a lone call takes, at a coordinator that is not the first replica of its keys. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TransactRequest } from "../../../src/core/agreement/transactions/transaction-api.js";
import type { Topology } from "../../../src/core/ring/topology.js";
import { topologiesOfChange } from "../../sim/topologies.js";
import { BusyCluster, HOT, idOf } from "./busy-cluster.js";
import { Regions } from "./regions.js";
import { keyOf, putOf } from "./transactions/transaction-cluster.js";

const ABSENT = { condition: { kind: "absent" } } as const;
const PRESENT = { condition: { kind: "present" } } as const;

function tableAt(cluster: Regions, at: string): Record<string, number> {
  let serial = 0;
  const named = () => ({ id: idOf(serial++), isFirst: true });
  const newKeys = (count: number) => Array.from({ length: count }, () => cluster.newKey(at));
  const [a = "", b = "", c = "", d = "", e = "", f = ""] = newKeys(6);
  for (const key of [a, b, c, d, e, f]) cluster.put(at === "n1" ? "n2" : "n1", key, "0");
  cluster.run(2000);

  const get = () => cluster.get(at, a);
  const change = () => cluster.put(at, a, "1", { ...PRESENT, ...named() });
  const read = (keys: string[]) => () => cluster.readTogether(at, keys);
  const commit =
    (keys: string[], more: Partial<TransactRequest> = named()) =>
    () =>
      cluster.transact(at, { writes: keys.map((key) => putOf(key, "1")), ...more });
  const calls = {
    get: [get],
    create: [() => cluster.put(at, cluster.newKey(at), "1", { ...ABSENT, ...named() })],
    "create without an id": [() => cluster.put(at, cluster.newKey(at), "1", ABSENT)],
    "update of an idle key": [get, change],
    "update soon after a change": [get, change],
    "read-only transaction": [read([b, c])],
    transfer: [read([b, c]), commit([b, c])],
    "the same transfer again": [read([b, c]), commit([b, c])],
    "two writes and a check": [read([d, e, f]), commit([d, e], { ...named(), checks: [{ ...keyOf(f), ...PRESENT }] })],
    "one new key in a transaction": [commit(newKeys(1))],
    "ten new keys": [commit(newKeys(10))],
    "ten new keys without an id": [commit(newKeys(10), {})],
  };
  const measure = ([name, requests]: [string, (typeof calls)[keyof typeof calls]]) => {
    cluster.run(3 * cluster.roundTripMs);
    return [name, cluster.roundTripsOf(...requests)];
  };
  return Object.fromEntries(Object.entries(calls).map(measure));
}

test("with three replicas, a write of an idle key takes one round trip, and a commit two", () => {
  const cluster = new Regions();
  for (const at of cluster.ids) {
    assert.deepEqual(tableAt(cluster, at), {
      get: 1,
      create: 1,
      "create without an id": 1,
      "update of an idle key": 2,
      "update soon after a change": 2,
      "read-only transaction": 1,
      transfer: 3,
      "the same transfer again": 3,
      "two writes and a check": 4,
      "one new key in a transaction": 1,
      "ten new keys": 2,
      "ten new keys without an id": 2,
    });
  }
});

test("a write under the version of a replica's own record, as a Redis SET makes it, takes one round trip", () => {
  const cluster = new Regions(200, { nodes: 4, spares: 1 });
  const [absent, present, large] = [cluster.newKey("n2"), cluster.newKey("n2"), cluster.newKey("n2")];
  cluster.put("n1", present, "0");
  cluster.put("n1", large, "0".repeat(70_000));
  cluster.run(31_000);
  const versionAt = (node: string, key: string) => cluster.member(node).probableVersionOf(keyOf(key));
  assert.deepEqual([versionAt("n4", absent), versionAt("n2", large)], [undefined, undefined]);
  for (const key of [absent, present]) {
    const version = versionAt("n2", key);
    assert.ok(version !== undefined);
    const set = () => cluster.put("n2", key, "1", { condition: { kind: "unchanged", version } });
    assert.equal(cluster.roundTripsOf(set), 1);
  }
});

test("one write that has just been made elsewhere does not keep a key from being idle", () => {
  const cluster = new Regions();
  const keys = [cluster.newKey("n2"), cluster.newKey("n2")];
  cluster.put("n1", keys[0] as string, "0");
  const commit = () => cluster.transact("n2", { writes: keys.map((key) => putOf(key, "1")) });
  assert.equal(cluster.roundTripsOf(commit), 2);
});

test("a write takes one round trip although the last proposer had a faster clock", () => {
  const cluster = new Regions(20, { clock: (index) => ({ offsetMs: index === 0 ? 300 : 0, driftPpm: 0 }) });
  const key = cluster.newKey("n2");
  const storageKey = cluster.storageKeyOf(key);
  const ballot = { timeUs: Math.floor(cluster.nodeClock("n1").wallMs() * 1000), actor: 1n };
  cluster.partsOf("n2").local.acceptor.prepare({ kind: "prepare", records: [{ storageKey, ballot }] }, () => {});
  assert.equal(
    cluster.roundTripsOf(() => cluster.put("n2", key, "1")),
    1,
  );
});

test("with five replicas, a write takes a round trip for its promises", () => {
  const cluster = new Regions(200, { nodes: 5 });
  assert.equal(
    cluster.roundTripsOf(() => cluster.put("n2", cluster.newKey("n2"), "1")),
    2,
  );
});

test("beside a member of the previous release, single writes go to the first replica, and no message has a base", () => {
  const cluster = new Regions(200, { isUpgraded: () => false });
  cluster.lose((message) => {
    assert.ok(message.kind !== "accept" || (message.bases === undefined && message.serial === undefined));
    return false;
  });
  const writes = [putOf(cluster.newKey("n2"), "1"), putOf(cluster.newKey("n2"), "1")];
  const put = () => cluster.put("n2", cluster.newKey("n2"), "1", { id: idOf(1) });
  const commit = () => cluster.transact("n2", { writes, id: idOf(2), isFirst: true });
  assert.deepEqual([cluster.roundTripsOf(put), cluster.roundTripsOf(commit)], [3, 4]);
});

test("while its partition moves, a write takes a round for its promises", () => {
  const cluster = new BusyCluster({ nodes: 4, spares: 1 });
  const [first, second] = cluster.owners;
  const [next] = topologiesOfChange(cluster.config, cluster.topology, { members: [first, second, "n4"] });
  cluster.follow(next as Topology);
  cluster.run(1000);
  const messages = cluster.messagesOf(() => assert.ok(cluster.put(first, HOT, "1").ok));
  assert.equal(messages.find(({ kind }) => kind === "prepare" || kind === "accept")?.kind, "prepare");
});
