/** What a session keeps of its keys, and its token. */
import assert from "node:assert/strict";
import { test } from "node:test";
import fc from "fast-check";
import { contextText } from "../../src/api/value-json.js";
import { SeenKeys } from "../../src/client/sessions/seen-keys.js";
import { type Context, contextUpTo, EMPTY_CONTEXT, includes } from "../../src/core/crdt/causal-context.js";
import {
  ALL_OWNERS,
  ALL_OWNERS_TEXT,
  joinSeen,
  parseSeen,
  type Seen,
  seenText,
  seenTextOfRegister,
} from "../../src/core/crdt/seen.js";
import "../seed.js";

const HOUR_MS = 3_600_000;
const at = (key: number) => ({ bucket: "b", key: `key ${key}` });
const stamped = (timeUs: number, actor = 1n) => seenText(contextUpTo({ timeUs, actor }));

function sessions(keysMax?: number) {
  const clock = { nowMs: 1_800_000_000_000 };
  return { clock, open: (token = "", ttlMs = HOUR_MS) => new SeenKeys(token, ttlMs, () => clock.nowMs, keysMax) };
}

function use(keys: SeenKeys, from: number, to: number): void {
  for (let key = from; key < to; key++) keys.begin(at(key)).onAnswered(stamped(key + 1));
}

test("a token carries the newest keys, and stands for all owners of the others", () => {
  const { open } = sessions();
  const keys = open();
  keys.begin(at(-1)).onAnswered("");
  assert.equal(keys.token(), "", "a key without a value takes no room");
  use(keys, 0, 1);
  assert.ok(keys.token().length <= 67);
  use(keys, 1, 100);
  const next = open(keys.token());
  const seen = Array.from({ length: 100 }, (_, key) => next.begin(at(key)).seen);
  assert.deepEqual(seen.slice(0, 70), Array(70).fill(ALL_OWNERS_TEXT));
  assert.deepEqual(
    seen.slice(70),
    Array.from({ length: 30 }, (_, index) => stamped(71 + index)),
  );
  assert.equal(keys.begin(at(0)).seen, stamped(1), "the session itself still has all");
});

test("a token forgets its keys and its overflow when their time is over, and not before", () => {
  const { clock, open } = sessions();
  const keys = open("", 2 * HOUR_MS);
  use(keys, 0, 100);
  const token = keys.token();
  clock.nowMs += 2 * HOUR_MS - 1;
  assert.deepEqual(
    [0, 99].map((key) => open(token).begin(at(key)).seen),
    [ALL_OWNERS_TEXT, stamped(100)],
  );
  clock.nowMs += 1;
  assert.deepEqual(
    [0, 99].map((key) => open(token).begin(at(key)).seen),
    ["", ""],
  );
  assert.equal(open(token).token(), "");
});

test("the token of a session that is busy for days fits a cookie, and its overflow does not fill up", () => {
  const { clock, open } = sessions();
  let token = "";
  for (let step = 0; step < 200; step++) {
    clock.nowMs += HOUR_MS / 3;
    const keys = open(token);
    for (let key = Math.max(0, 20 * step - 40); key < 20 * step; key++) assert.notEqual(keys.begin(at(key)).seen, "");
    use(keys, 20 * step, 20 * step + 20);
    token = keys.token();
    assert.ok(token.length <= 2800 && /^[\w-]+$/.test(token));
  }
  const last = open(token);
  const strict = Array.from({ length: 1000 }, (_, key) => last.begin(at(key)).seen).filter((seen) => seen !== "");
  assert.ok(strict.length < 60, `${strict.length} of 1000 old keys are read from all owners`);
});

test("a token that was changed, cut or made up is refused", () => {
  const { open } = sessions();
  const keys = open();
  use(keys, 0, 3);
  const token = keys.token();
  const damaged = [token.slice(0, -6), token.slice(4), "x", "undefined", "A".repeat(100_000)];
  for (let index = 0; index < token.length - 1; index++)
    damaged.push(token.slice(0, index) + (token[index] === "A" ? "B" : "A") + token.slice(index + 1));
  for (const text of damaged) assert.throws(() => open(text), { code: "bad-request", message: /token is not valid/ });
});

test("whatever the order in which calls end and keys are evicted, a call sends all that earlier ones were answered", () => {
  const step = fc.record({ key: fc.nat(3), ends: fc.option(fc.nat(5)), actor: fc.bigInt(1n, 40n) });
  const property = fc.property(fc.array(step, { maxLength: 150, size: "max" }), (steps) => {
    const keys = sessions(2).open();
    const answered = new Map<number, Context[]>();
    const open: (() => void)[] = [];
    for (const [timeUs, { key, ends, actor }] of steps.entries()) {
      if (ends !== null && open.length > 0) open.splice(ends % open.length, 1)[0]?.();
      const call = keys.begin(at(key));
      const sent = parseSeen(call.seen) as Seen;
      const earlier = answered.get(key) ?? [];
      assert.ok(sent === ALL_OWNERS || earlier.every((context) => includes(sent, context)));
      const own = contextUpTo({ timeUs: timeUs + 1, actor });
      const answer = (sent === ALL_OWNERS ? earlier : [sent]).reduce<Seen>(joinSeen, own) as Context;
      open.push(() => {
        call.onAnswered(seenText(answer));
        answered.set(key, [...(answered.get(key) ?? []), answer]);
      });
    }
  });
  fc.assert(property, { numRuns: 60 });
});

test("the context of a register gives the text that a node would have answered", () => {
  for (const context of [EMPTY_CONTEXT, contextUpTo({ timeUs: 2 ** 51 + 1, actor: 2n ** 64n - 3n })]) {
    const text = contextText({ bucket: "b", key: Uint8Array.of(1) }, context);
    assert.equal(seenTextOfRegister(text), seenText(context));
  }
});
