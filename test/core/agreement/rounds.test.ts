/** How many rounds and messages agreed writes take, also between distant nodes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Message } from "../../../src/core/rpc/messages.js";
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

test("a put through a distant node does not starve, with an id or without", () => {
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
});
