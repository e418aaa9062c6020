/** Many requests for the same keys: what they cost, and who waits for whom. All times are simulated. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { lastStampOf } from "../../../../src/core/crdt/causal-context.js";
import { BODY_BYTES, ID_BYTES } from "../../../../src/core/crdt/operation.js";
import type { Stamp } from "../../../../src/core/crdt/stamp.js";
import { Contention } from "./contention.js";
import { kindOf, putOf, TransactionCluster } from "./transaction-cluster.js";

const ID = { id: new Uint8Array(ID_BYTES), body: new Uint8Array(BODY_BYTES) };
const PAIR = { keys: 2, of: 2 };

/** A cluster with the keys a and b, and writes of both that need their present version. */
function withTwoKeys() {
  const cluster = TransactionCluster.started();
  const at = cluster.ids[0] as string;
  const made = cluster.transact(at, { writes: [putOf("a", "0"), putOf("b", "0")] });
  assert.ok(made.ok);
  cluster.run(100);
  const condition = { kind: "versions", versions: [lastStampOf(made.context) as Stamp] } as const;
  return { cluster, at, writes: ["a", "b"].map((key) => putOf(key, "1", { condition })) };
}

function countSent(cluster: TransactionCluster, kind: string): () => number {
  let count = 0;
  cluster.lose((message) => {
    if (message.kind === kind)
      count += "records" in message && Array.isArray(message.records) ? message.records.length : 1;
    return false;
  });
  return () => count;
}

test("a transaction with an outdated condition stores nothing, whichever key has changed", () => {
  for (const [index, key] of ["a", "b"].entries()) {
    const { cluster, at, writes } = withTwoKeys();
    cluster.put(at, key, "2");
    cluster.run(100);
    const accepts = countSent(cluster, "accept");
    const outcome = cluster.transact(at, { writes, id: ID, isFirst: true });
    assert.deepEqual(!outcome.ok && outcome.failed?.map((item) => item.index), [index]);
    assert.equal(accepts(), 0);
  }
});

test("a repeated call is not refused for the versions that it has made itself", () => {
  const { cluster, at, writes } = withTwoKeys();
  const first = cluster.transact(at, { writes, id: ID });
  cluster.run(100);
  // A retry may overtake the first attempt.
  for (const isFirst of [false, true]) assert.deepEqual(cluster.transact(at, { writes, id: ID, isFirst }), first);
});

test("a refusal without locks is remembered under its name", () => {
  const { cluster, at, writes } = withTwoKeys();
  cluster.put(at, "a", "2");
  cluster.run(100);
  assert.equal(kindOf(cluster.transact(at, { writes, id: ID })), "unmet");
  assert.equal(kindOf(cluster.transact(at, { writes: [putOf("a", "3"), putOf("b", "3")], id: ID })), "unmet");
});

test("a write that is both outdated and fenced hears that it is fenced", () => {
  const { cluster, at, writes } = withTwoKeys();
  for (const key of ["a", "b"]) cluster.put(at, key, "2", { fence: 5 });
  cluster.run(100);
  assert.equal(kindOf(cluster.transact(at, { writes: writes.map((write) => ({ ...write, fence: 4 })) })), "fenced");
});

test("quiet keys are read together in one round", () => {
  const { cluster, at } = withTwoKeys();
  const asked = countSent(cluster, "prepare");
  assert.deepEqual(cluster.values(at, ["a", "b"]), ["0", "0"]);
  assert.equal(asked(), 2);
});

test("a write waits for a lock at the proposer, and does not ask again and again", () => {
  const cluster = TransactionCluster.started({ nodes: 4, spares: 1 });
  const at = cluster.ids[3] as string;
  cluster.abandon(at, "decide", { writes: [putOf("a", "0"), putOf("b", "0")] });
  const locked = cluster.states().find(({ slot }) => slot !== undefined)?.key as string;
  const proposals = countSent(cluster, "propose");
  assert.equal(kindOf(cluster.put(at, locked, "1")), "ok");
  assert.ok(proposals() <= 8, `${proposals()} proposals`);
});

test("a client that is alone causes no message about tickets", () => {
  const load = new Contention(10);
  const tickets = countSent(load.cluster, "take-ticket");
  const tally = load.add(1, { style: "transaction", ...PAIR });
  load.cluster.run(1000);
  assert.ok(tally.commits > 3);
  assert.equal(tickets(), 0);
});

for (const style of ["transaction", "update"] as const) {
  test(`a slow ${style} gets its turn beside a fast client of another node`, () => {
    const load = new Contention(5);
    const { ids } = load.cluster;
    const keys = style === "update" ? { keys: 1, of: 1 } : PAIR;
    load.add(1, { style, ...keys, at: ids.slice(1, 2) });
    const slow = load.add(1, { style, ...keys, at: ids.slice(2), thinkMs: 200 });
    load.cluster.run(2000);
    assert.ok(slow.commits >= 2, JSON.stringify(slow));
  });
}

test("the death of any node holds up the queue for less than a timeout", () => {
  for (const index of [0, 1, 2]) {
    const load = new Contention(10);
    const { cluster } = load;
    const victim = cluster.ids[index] as string;
    const at = cluster.ids.filter((id) => id !== victim);
    const tally = load.add(4, { style: "blind", ...PAIR, at, timeoutMs: 20_000 });
    cluster.run(500);
    for (let count = 0; count < 10; count++)
      cluster.begin(victim, { writes: [putOf("k0", "1"), putOf("k1", "1")], timeoutMs: 20_000 });
    cluster.run(1000);
    cluster.crash(victim);
    const { commits } = tally;
    cluster.run(2000);
    assert.ok(
      tally.commits > commits + 1 && tally.unknown + tally.failures === 0,
      JSON.stringify([victim, commits, tally]),
    );
  }
});
