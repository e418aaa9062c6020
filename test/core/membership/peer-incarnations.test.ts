/** What a peer remembers of the incarnations of a store, and replies to an earlier one. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeTable, NO_SUSPECTERS } from "../../../src/core/membership/member-table.js";
import { FORMER_BOUND_US, FORMER_INCARNATIONS_MAX } from "../../../src/core/membership/peer-incarnations.js";
import { Flock } from "./simulated-members.js";

type Ping = (actor: bigint, boundUs: number, version: number) => number;

/** n2 runs, and is pinged by an n1 with many incarnations. */
function listener(): { readonly ping: Ping; readonly reported: () => bigint | undefined } {
  const flock = new Flock({ nodes: 2, seed: "lives" });
  flock.start("n2");
  const ping: Ping = (actor, boundUs, version) => {
    const entry = { version, actor, isRebuilding: false, status: "alive", suspecters: NO_SUSPECTERS } as const;
    const gossip = encodeTable(new Map([["n1", entry]]));
    return flock.of("n2").peers.onPing("n1", { kind: "ping", actor, boundUs, gossip }).rememberedBoundUs;
  };
  return { ping, reported: () => flock.of("n2").peers.actorOf("n1") };
}

test("a store that uses an earlier actor is told that it is outdated, and the present actor stays the same", () => {
  const { ping } = listener();
  assert.deepEqual([ping(1n, 50, 1), ping(1n, 70, 1), ping(1n, 60, 1)], [0, 50, 70]);
  assert.deepEqual([ping(2n, 10, 2), ping(2n, 10, 2)], [0, 10]);
  assert.deepEqual([ping(1n, 90, 3), ping(1n, 100, 4)], [FORMER_BOUND_US, FORMER_BOUND_US]);
  assert.deepEqual([ping(2n, 10, 5), ping(2n, 10, 5)], [10, 10]);
});

test("a restored store is known by the actor that it reports, not by its later one", () => {
  const { ping, reported } = listener();
  const reportedAfter = (actor: bigint, version: number) => {
    ping(actor, 50, version);
    return reported();
  };
  assert.deepEqual([reportedAfter(1n, 1), reportedAfter(2n, 2)], [1n, 2n]);
  assert.equal(reportedAfter(1n, 1), 2n, "the ping is late");
  assert.equal(reportedAfter(1n, 3), 1n);
});

test("an actor that is not durable yet does not end an incarnation", () => {
  const { ping } = listener();
  assert.deepEqual([ping(1n, 50, 1), ping(2n, 0, 2), ping(1n, 50, 3)], [0, 0, 50]);
});

test("a late ping with an unknown actor does not replace the present one", () => {
  const { ping } = listener();
  assert.deepEqual([ping(2n, 10, 7), ping(1n, 50, 6), ping(2n, 10, 7)], [0, 0, 10]);
});

test("a node that forgot its version in a restart is believed once it has learned it again", () => {
  const { ping } = listener();
  assert.deepEqual([ping(1n, 50, 7), ping(2n, 10, 1), ping(2n, 10, 8), ping(2n, 10, 8)], [0, 0, 0, 10]);
  assert.equal(ping(1n, 50, 9), FORMER_BOUND_US);
});

test("the number of remembered incarnations is limited, and the oldest are removed first", () => {
  const { ping } = listener();
  for (let actor = 1; actor <= FORMER_INCARNATIONS_MAX + 2; actor++) assert.equal(ping(BigInt(actor), 1, actor), 0);
  assert.equal(ping(2n, 1, 100), FORMER_BOUND_US);
  assert.equal(ping(1n, 1, 100), 0, "the oldest was removed");
});
