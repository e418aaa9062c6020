/** The queue of rumours: messages of limited size, the newest rumours first, each sent a limited number of times. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { RumourQueue } from "../../../src/core/membership/gossip.js";
import { utf8 } from "../../../src/util/bytes.js";

const take = (gossip: RumourQueue, bytesMax: number) =>
  gossip.take(bytesMax, (node) => utf8(node)).map((rumour) => Buffer.from(rumour).toString());

test("SWIM 4.1: a rumour is sent lambda * log(n) times, and then removed", () => {
  for (const [members, sends] of [
    [3, 5],
    [25, 10],
    [1000, 21],
  ] as const) {
    const gossip = new RumourQueue(members, 3);
    gossip.add("n1");
    for (let sent = 0; sent < sends; sent++) assert.deepEqual(take(gossip, 100), ["n1"]);
    assert.deepEqual(take(gossip, 100), []);
  }
});

test("the rumours that were sent least go first, and a message is never too large", () => {
  const gossip = new RumourQueue(10, 1);
  for (const node of ["n1", "n2", "n3"]) gossip.add(node);
  assert.deepEqual(take(gossip, 4), ["n1", "n2"]);
  gossip.add("n4");
  assert.deepEqual(take(gossip, 5), ["n3", "n4"]);
  assert.deepEqual(take(gossip, 4), ["n1", "n2"]);
});

test("a newer rumour of a member replaces the older one, and counts as never sent", () => {
  const gossip = new RumourQueue(2, 1);
  gossip.add("n1");
  gossip.add("n2");
  assert.deepEqual(take(gossip, 100), ["n1", "n2"]);
  gossip.add("n1");
  assert.deepEqual(take(gossip, 2), ["n1"]);
  assert.deepEqual(take(gossip, 100), ["n2", "n1"].sort().reverse());
  assert.deepEqual(take(gossip, 100), []);
});
