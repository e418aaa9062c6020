/** One question to all nodes, with nodes that are down, late, or at another step. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type AllReplies, type AskAllDeps, askAll, nodesWithRecords } from "../../../src/core/coordinator/ask-all.js";

import type { Reply } from "../../../src/core/rpc/messages.js";
import { SimClock } from "../../../src/sim/clock.js";
import { NO_BYTES } from "../../../src/util/bytes.js";

const PATIENCE_MS = 100;
const QUESTION = {
  kind: "held",
  storageKey: NO_BYTES,
  stamp: { timeUs: 1, actor: 2n },
  agoUs: 0,
  clockAtArrival: undefined,
} as const;
const REPLY: Reply = { kind: "held-reply", heldUs: undefined, wasStored: false };

function setUp(enough = Number.POSITIVE_INFINITY) {
  const clock = new SimClock();
  const members = ["n1", "n2", "n3"].map((id) => ({ id }));
  const ring = { self: "n1", topologyVersion: 1, members, topology: { leaving: ["n4"] } };
  const steps = new Map<string, number>();
  const calls: { node: string; onReply: (reply: Reply) => void }[] = [];
  const rpc = {
    call: (node: string, _request: unknown, _ms: number, onReply: (reply: Reply) => void) =>
      calls.push({ node, onReply }),
    topologyVersionOf: (node: string) => steps.get(node) ?? ring.topologyVersion,
  };
  const isAlive = (node: string) => node !== "n3";
  const deps = { clock: clock.nodeClock({}), ring, rpc, isAlive } as unknown as AskAllDeps;
  const outcomes: AllReplies<"held">[] = [];
  askAll<"held">(
    deps,
    {
      requestFor: () => QUESTION,
      timeoutMs: 1000,
      patienceMs: PATIENCE_MS,
      isEnough: (replies) => replies.size >= enough,
    },
    (all) => outcomes.push(all),
  );
  const respond = (node: string, reply: Reply = REPLY) => {
    const index = calls.findIndex((call) => call.node === node);
    assert.ok(index >= 0, `${node} was not asked`);
    calls.splice(index, 1)[0]?.onReply(reply);
  };
  const result = () => outcomes.map(({ replies, missing }) => [[...replies.keys()], Object.fromEntries(missing)]);
  return { deps, ring, steps, respond, result, run: (ms: number) => clock.runUntil(clock.nowMs() + ms) };
}

test("members and leaving nodes are asked, and the result says why a reply is missing", () => {
  const { deps, respond, result, run } = setUp();
  assert.deepEqual(nodesWithRecords(deps.ring), ["n1", "n2", "n3", "n4"]);
  respond("n1");
  respond("n2", { kind: "refused", reason: "overloaded" });
  assert.deepEqual(result(), []);
  run(PATIENCE_MS + 1);
  respond("n4");
  assert.deepEqual(result(), [[["n1"], { n2: "has refused (overloaded)", n3: "is down", n4: "is late" }]]);
});

test("the question ends as soon as the replies are enough", () => {
  const { respond, result, run } = setUp(2);
  respond("n1");
  respond("n4");
  run(PATIENCE_MS + 1);
  assert.deepEqual(result(), [[["n1", "n4"], { n2: "is late", n3: "is down" }]]);
});

test("a node at another step is asked again, and a new step here drops the replies so far", () => {
  const { ring, steps, respond, result, run } = setUp(2);
  respond("n1");
  steps.set("n2", 2);
  respond("n2");
  assert.deepEqual(result(), []);
  ring.topologyVersion = 2;
  run(10);
  respond("n2");
  assert.deepEqual(result(), []);
  respond("n2");
  assert.deepEqual(result(), []);
  respond("n1");
  assert.deepEqual(result(), [[["n2", "n1"], { n3: "is down", n4: "is late" }]]);
});
