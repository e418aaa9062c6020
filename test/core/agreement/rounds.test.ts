/** How many rounds and messages agreed writes take, also between distant nodes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Message } from "../../../src/core/rpc/messages.js";
import { BusyCluster, HOT } from "./busy-cluster.js";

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
