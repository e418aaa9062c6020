/** Requests that must not be executed twice, over a network that repeats frames. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { AtMostOnce } from "../../../src/core/rpc/at-most-once.js";
import type { Message } from "../../../src/core/rpc/messages.js";
import { SimRandom } from "../../../src/sim/random.js";
import { MalformedBytes } from "../../../src/util/bytes.js";

const UPDATE = { kind: "update", changes: [] } as const;
const WINDOW = 65_536;

function onceOf(seed: string): AtMostOnce {
  return new AtMostOnce(new SimRandom(seed));
}

test("only the first copy of each request is executed, in whatever order the copies arrive", async () => {
  const arrivals = fc.array(fc.nat({ max: 60 }), { maxLength: 200 });
  await fc.assert(
    fc.property(arrivals, (order) => {
      const caller = onceOf("asker");
      const receiver = onceOf("receiver");
      const frames = Array.from({ length: 61 }, () => caller.enclose("n2", UPDATE));
      const seen = new Set<number>();
      for (const index of order) {
        const isFirst = !seen.has(index);
        seen.add(index);
        assert.equal(receiver.open("n1", frames[index] as Message), isFirst ? UPDATE : undefined);
      }
    }),
    { numRuns: 300 },
  );
});

test("a request from below the window is dropped, because nobody knows whether it came before", () => {
  const caller = onceOf("asker");
  const receiver = onceOf("receiver");
  const oldest = caller.enclose("n2", UPDATE);
  const next = caller.enclose("n2", UPDATE);
  for (let count = 3; count < 2 + WINDOW; count++) caller.enclose("n2", UPDATE);
  const newest = caller.enclose("n2", UPDATE);
  assert.equal(receiver.open("n1", newest), UPDATE);
  assert.equal(receiver.open("n1", oldest), undefined);
  assert.equal(receiver.open("n1", next), undefined);
  const later = caller.enclose("n2", UPDATE);
  assert.equal(receiver.open("n1", later), UPDATE);
  assert.equal(receiver.open("n1", later), undefined);
  assert.equal(receiver.open("n1", newest), undefined);
});

test("the window moves with the highest number, around its end and over gaps", async () => {
  const step = fc.integer({ min: 1, max: 2 * WINDOW });
  await fc.assert(
    fc.property(fc.array(step, { minLength: 1, maxLength: 12 }), (steps) => {
      const receiver = onceOf("receiver");
      let number = 0;
      for (const each of steps) {
        number += each;
        const frame = { kind: "once", serial: { sender: 1n, number }, request: UPDATE } as const;
        const below = { ...frame, serial: { sender: 1n, number: Math.max(1, number - each + 1) } };
        assert.equal(receiver.open("n1", frame), UPDATE);
        assert.equal(receiver.open("n1", frame), undefined);
        const isKnown = below.serial.number === number || each > WINDOW;
        assert.equal(receiver.open("n1", below), isKnown ? undefined : UPDATE);
      }
    }),
  );
});

test("each sending process has its own window: a restarted node's first request is not taken for an old one", () => {
  const [former, present, other, receiver] = ["a", "b", "c", "receiver"].map(onceOf) as [
    ...[AtMostOnce, AtMostOnce, AtMostOnce, AtMostOnce],
  ];
  const last = former.enclose("n2", UPDATE);
  const first = present.enclose("n2", UPDATE);
  assert.equal(receiver.open("n1", first), UPDATE);
  assert.equal(receiver.open("n1", last), UPDATE);
  assert.equal(receiver.open("n1", last), undefined);
  assert.equal(receiver.open("n1", first), undefined);
  assert.equal(receiver.open("n3", other.enclose("n2", UPDATE)), UPDATE);
});

test("an update without an envelope is malformed, and other messages pass unchanged", () => {
  const once = onceOf("n1");
  assert.throws(() => once.open("n1", UPDATE), MalformedBytes);
  const reading = { kind: "read", storageKeys: [] } as const;
  assert.equal(once.enclose("n2", reading), reading);
  assert.equal(once.open("n2", reading), reading);
});
