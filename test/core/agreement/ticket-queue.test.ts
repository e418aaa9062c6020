/** The order in which a queue hands out tickets. A key in capitals is written, and any other only read. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { TicketQueue, type TicketRequest } from "../../../src/core/agreement/tickets/ticket-queue.js";
import { SimClock } from "../../../src/sim/clock.js";

const HOLD_MS = 100;
const WAIT_MS = 1000;

function newQueue() {
  const clock = new SimClock();
  const queue = new TicketQueue({ self: "keeper", clock, later: (step) => step() });
  const responses: string[] = [];
  const take = (number: number, letters: string, more: Partial<TicketRequest> & { seenUs?: number } = {}) => {
    const keys = [...letters].map((key) => ({ name: key.toLowerCase(), isShared: key >= "a", seenUs: more.seenUs }));
    const usual = { number, keys, hasLost: false, caller: undefined, waitMs: WAIT_MS, holdMs: HOLD_MS };
    queue.take("peer", { kind: "take-ticket", ...usual, ...more }, ({ status }) =>
      responses.push(`${number} ${status}`),
    );
  };
  const end = (number: number, madeUs?: number) => queue.end("peer", { kind: "end-ticket", number, madeUs, unmet: [] });
  const expect = (...expected: string[]) => assert.deepEqual(responses.splice(0), expected);
  return { clock, take, end, expect };
}

const callerOf = (name: string, ageMs = 0) => ({ name, ageMs, runMs: 0 });

test("readers share a key, and do not overtake a writer", () => {
  const { take, end, expect } = newQueue();
  for (const [number, keys] of ["sA", "sB", "S", "sC", "sD"].entries()) take(number, keys);
  end(0);
  expect("0 granted", "1 granted");
  end(1);
  expect("2 granted");
  end(2);
  expect("3 granted", "4 granted");
});

test("a commit sends away those whose conditions it has outdated", () => {
  const { take, end, expect } = newQueue();
  for (const number of [0, 1]) take(number, "A", { seenUs: 5 });
  take(2, "A");
  end(0, 6);
  take(3, "A", { seenUs: 5 });
  expect("0 granted", "1 outdated", "2 granted", "3 outdated");
});

test("keys are kept for a loser's next run, and the oldest loser follows", () => {
  const { take, end, expect } = newQueue();
  for (const number of [0, 1, 2]) take(number, "A", { hasLost: true, caller: callerOf(`call${number}`, number) });
  take(3, "A");
  take(4, "A", { caller: callerOf("call0") });
  expect("0 granted", "4 granted");
  end(4, 1);
  end(3, 2);
  expect("3 granted", "2 granted");
});

test("losers without a name hold up no attempt, and all are answered when three have not come back", () => {
  const { clock, take, end, expect } = newQueue();
  for (const number of [0, 1, 2, 3, 4]) take(number, "A", { hasLost: true });
  take(5, "A");
  end(5);
  expect("0 granted", "5 granted");
  clock.runUntil(3 * HOLD_MS);
  expect("1 granted", "2 granted", "3 outdated", "4 outdated");
});

test("waits and tickets end by themselves, and a silent node loses all its places at once", () => {
  const { clock, take, expect } = newQueue();
  take(0, "AA");
  take(0, "A");
  take(1, "A", { waitMs: 1 });
  take(2, "A");
  clock.runUntil(HOLD_MS);
  take(3, "A");
  expect("0 granted", "1 late", "2 again", "3 granted");
});
