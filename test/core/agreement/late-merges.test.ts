/** When the decided states of agreed cells leave for their owners, and in which messages. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { withLateMerges } from "../../../src/core/agreement/late-merges.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import type { Request } from "../../../src/core/rpc/messages.js";
import { SimClock } from "../../../src/sim/clock.js";
import { textOf, utf8 } from "../../../src/util/bytes.js";

function proposerWith(limits = {}) {
  const clock = new SimClock();
  const sent: string[] = [];
  const call = withLateMerges({
    clock,
    limits: { ...DEFAULT_LIMITS, ...limits },
    call: (to, request: Request) => {
      const states = request.kind === "merge" ? request.entries.map(({ state }) => textOf(state)) : [];
      sent.push([to, request.kind, ...states].join(" "));
      return () => {};
    },
  });
  const merge = (to: string, storageKey: string, state: string) => {
    const entries = [{ storageKey: utf8(storageKey), state: utf8(state), createdAtUs: 0 }];
    call(to, { kind: "merge", cause: "read-repair", entries }, 1000, () => {});
  };
  const accept = (to: string) => call(to, { kind: "accept", proposals: [] }, 1000, () => {});
  return { clock, sent, merge, accept };
}

test("an idle proposer sends the last state of each cell within 10 ms", () => {
  const { clock, sent, merge } = proposerWith();
  merge("n2", "a", "a1");
  clock.runUntil(9);
  merge("n2", "b", "b1");
  merge("n2", "a", "a2");
  assert.deepEqual(sent, []);
  clock.runUntil(10);
  assert.deepEqual(sent, ["n2 merge a2 b1"]);
});

test("each owner gets its states once, and an accept does not wait for them", () => {
  const { clock, sent, merge, accept } = proposerWith();
  merge("n2", "a", "a1");
  merge("n3", "a", "a1");
  accept("n2");
  assert.deepEqual(sent.splice(0), ["n2 accept"]);
  clock.runUntil(100);
  assert.deepEqual(sent, ["n2 merge a1", "n3 merge a1"]);
});

test("a message is bounded in states and in bytes, but carries one state of any size", () => {
  const { clock, sent, merge } = proposerWith({ peerBatchItemsMax: 2, peerBatchBytesMax: 8 });
  for (const state of ["1", "2", "3", "very large", "5"]) merge("n2", state.slice(0, 1), state);
  clock.runUntil(100);
  assert.deepEqual(sent, ["n2 merge 1 2", "n2 merge 3", "n2 merge very large", "n2 merge 5"]);
});
