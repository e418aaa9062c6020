/** How many rounds and messages agreed writes take, also between distant nodes. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { WriteOutcome } from "../../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Topology } from "../../../src/core/ring/topology.js";
import type { Message } from "../../../src/core/rpc/messages.js";
import { topologiesOfChange } from "../../sim/topologies.js";
import { BusyCluster, HOT, idOf } from "./busy-cluster.js";
import { kindOf, putOf, QUORUM } from "./transactions/transaction-cluster.js";

const countOf = (messages: readonly Message[], kind: Message["kind"]): number =>
  messages.filter((message) => message.kind === kind).length;

test("a slow round is waited for", () => {
  const cluster = new BusyCluster({ limits: { peerSilenceMsMax: 10_000 } });
  const put = () => assert.ok(cluster.put(cluster.owners[0], HOT, "1").ok);
  cluster.network.distanceMs = () => 150;
  put();
  const messages = cluster.messagesOf(put);
  assert.deepEqual([countOf(messages, "prepare"), countOf(messages, "accept")], [0, 2]);
});

test("a write through a distant node does not starve, with an id, without, or in a transaction", () => {
  const cluster = new BusyCluster();
  const [near, , far] = cluster.owners;
  cluster.network.distanceMs = (from, to) => (from === far || to === far ? 20 : 0);
  const keepWriting = (): void =>
    cluster.member(near).write({ ...putOf(HOT, "1"), ...QUORUM, context: EMPTY_CONTEXT }, keepWriting);
  keepWriting();
  const proposals = [idOf(1), undefined].map((id) =>
    countOf(
      cluster.messagesOf(() => assert.equal(kindOf(cluster.put(far, HOT, "2", { id })), "ok")),
      "propose",
    ),
  );
  assert.deepEqual(proposals, [1, 2]);
  for (const keys of [[HOT], [HOT, "z"], ["a", HOT]])
    assert.equal(kindOf(cluster.transact(far, { writes: keys.map((key) => putOf(key, "3")) })), "ok");
});

const KEYS = [..."abcdefghij"];

test("the keys of a transaction share their messages", () => {
  const cluster = new BusyCluster({ partitions: 1 });
  const [node] = cluster.owners;
  const commit = () => assert.ok(cluster.transact(node, { writes: KEYS.map((key) => putOf(key, key)) }).ok);
  const read = () => assert.deepEqual(cluster.values(node, KEYS), KEYS);
  assert.ok(countOf(cluster.messagesOf(commit), "accept") <= 6);
  cluster.run(100);
  assert.ok(countOf(cluster.messagesOf(read), "prepare") <= 4);
});

test("large values do not share a reply", () => {
  const cluster = new BusyCluster();
  const keys = KEYS.slice(0, 4);
  for (const key of keys) assert.ok(cluster.put("n1", key, key.repeat(150_000)).ok);
  const read = () =>
    assert.deepEqual(
      cluster.values("n1", keys).map((value) => value?.[0]),
      keys,
    );
  assert.ok(
    cluster.messagesOf(read).every((reply) => reply.kind !== "agreement-reply" || reply.responses.length === 1),
  );
});

test("a round that waits for its message while the topology changes begins again", () => {
  const cluster = new BusyCluster({ nodes: 4, spares: 1 });
  const [node] = cluster.owners;
  const [next] = topologiesOfChange(cluster.config, cluster.topology, { members: cluster.ids });
  assert.ok(cluster.put(node, HOT, "1").ok);
  const messages = cluster.messagesOf(() => {
    const outcome = cluster.outcomeOf<WriteOutcome>((done) => {
      cluster.member(node).write({ ...putOf(HOT, "2"), ...QUORUM, context: EMPTY_CONTEXT }, done);
      cluster.follow(next as Topology);
    });
    assert.equal(kindOf(outcome), "ok");
  });
  assert.equal(messages.find(({ kind }) => kind === "prepare" || kind === "accept")?.kind, "prepare");
});
