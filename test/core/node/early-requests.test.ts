/** A request that waits for the node keeps what is left of its time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EarlyRequests, WITH_TIMEOUT } from "../../../src/core/node/early-requests.js";
import { BATCH } from "../../../src/core/node/request-kinds.js";
import { SimClock } from "../../../src/sim/clock.js";

const noJump = () => ({ isPending: false, beginIfDue() {}, stopWaiting() {} });

test("a request that waited begins with the rest of its time, and with a millisecond if all of it is over", () => {
  const clock = new SimClock();
  const node = clock.nodeClock();
  let isCompared = false;
  const early = new EarlyRequests(node, { topologyVersion: 1 }, () => isCompared, noJump);
  const begun: number[] = [];
  const add = () => early.add(WITH_TIMEOUT, { timeoutMs: 1000 }, ({ timeoutMs }) => begun.push(timeoutMs));
  add();
  clock.runUntil(100);
  isCompared = true;
  early.beginAll();
  isCompared = false;
  add();
  clock.runUntil(600);
  add();
  node.pause();
  clock.runUntil(5000);
  node.resume();
  clock.runUntil(5001);
  assert.deepEqual(begun, [900, 500, 1]);
});

test("a batch without items, such as the delete of an empty range, does not wait for the node", () => {
  const clock = new SimClock();
  let isBegun = false;
  new EarlyRequests(clock.nodeClock(), { topologyVersion: 1 }, () => false, noJump).add(
    BATCH,
    { reads: [], writes: [] },
    () => {
      isBegun = true;
    },
  );
  clock.runUntil(1);
  assert.ok(isBegun);
});
