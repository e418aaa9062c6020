/** What a session keeps of its keys, and its token. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { contextText } from "../../src/api/value-json.js";
import { SeenKeys, type SessionKind } from "../../src/client/sessions/seen-keys.js";
import { type Majority, USUAL_MAJORITIES } from "../../src/client/sessions/used-majorities.js";
import { type Context, contextUpTo, EMPTY_CONTEXT, includes } from "../../src/core/crdt/causal-context.js";
import {
  ALL_REPLICAS,
  ALL_REPLICAS_TEXT,
  joinSeen,
  parseSeen,
  type Seen,
  seenText,
  seenTextOfRegister,
} from "../../src/core/crdt/seen.js";
import { levelOfMajorities } from "../../src/core/ring/majorities.js";
import "../seed.js";

const HOUR_MS = 3_600_000;
const at = (key: number) => ({ bucket: "b", key: `key ${key}` });
const stamped = (timeUs: number, actor = 1n) => seenText(contextUpTo({ timeUs, actor }));

function sessions(keysMax?: number, kind?: SessionKind) {
  const clock = { nowMs: 1_800_000_000_000 };
  return { clock, open: (token = "", ttlMs = HOUR_MS) => new SeenKeys(token, ttlMs, () => clock.nowMs, keysMax, kind) };
}

function use(keys: SeenKeys, from: number, to: number): void {
  for (let key = from; key < to; key++) keys.begin(at(key)).onResponse(stamped(key + 1));
}

test("a token carries the newest keys, and stands for all owners of the others", () => {
  const { open } = sessions();
  const keys = open();
  keys.begin(at(-1)).onResponse("");
  assert.equal(keys.token(), "", "a key without a value takes no room");
  use(keys, 0, 1);
  assert.ok(keys.token().length <= 67);
  use(keys, 1, 100);
  const next = open(keys.token());
  const seen = Array.from({ length: 100 }, (_, key) => next.begin(at(key)).seen);
  assert.deepEqual(seen.slice(0, 70), Array(70).fill(ALL_REPLICAS_TEXT));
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
    [ALL_REPLICAS_TEXT, stamped(100)],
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

test("whatever the order in which calls end and keys are evicted, a call sends all that earlier ones have seen", async () => {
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
      assert.ok(sent === ALL_REPLICAS || earlier.every((context) => includes(sent, context)));
      const own = contextUpTo({ timeUs: timeUs + 1, actor });
      const answer = (sent === ALL_REPLICAS ? earlier : [sent]).reduce<Seen>(joinSeen, own) as Context;
      open.push(() => {
        call.onResponse(seenText(answer));
        answered.getOrInsert(key, []).push(answer);
      });
    }
  });
  await fc.assert(property, { numRuns: 60 });
});

test("the context of a register gives the text that a node would have sent", () => {
  for (const context of [EMPTY_CONTEXT, contextUpTo({ timeUs: 2 ** 51 + 1, actor: 2n ** 64n - 3n })]) {
    const text = contextText({ bucket: "b", key: Uint8Array.of(1) }, context);
    assert.equal(seenTextOfRegister(text), seenText(context));
  }
});

/** Release 0.5.0 has made it: key 0 has overflowed, and key 1 is in it. */
const TOKEN_OF_0_5 = `AQGA_czEsTQ${"A".repeat(611)}E${"A".repeat(72)}QD_QXLBz7gP3MxLE0EwQAAQAAAAAAAAACAAAAAAAAAAFCyfOq`;

test("a token of 0.5.0 opens, and has the levels of the session that opens it", () => {
  for (const kind of ["any", "quorum", "writes"] as const) {
    const { open } = sessions(undefined, kind);
    const keys = open(open(TOKEN_OF_0_5).token());
    assert.deepEqual(
      [0, 1, 2].map((key) => keys.begin(at(key)).seen),
      [ALL_REPLICAS_TEXT, stamped(2), ""],
    );
    assert.equal(keys.begin(at(0)).isOnQuorum, kind !== "any");
  }
});

test("tokens keep to their lengths with all their filters", () => {
  for (const [kind, lengthMax] of [
    ["any", 2800],
    ["writes", 1024],
  ] as const) {
    const { clock, open } = sessions(undefined, kind);
    const keys = open();
    for (let key = 0; key < 400; key++) {
      clock.nowMs += HOUR_MS / 250;
      keys.begin(at(key)).onResponse(stamped(key + 1), kind === "writes" || key % 2 === 0);
    }
    const { length } = keys.token();
    assert.ok(length > 0.9 * lengthMax && length <= lengthMax, `${kind}: ${length}`);
    for (const letter of "abcdefgh") {
      keys.majorities.add([{ name: letter.repeat(30), isOfLocalBuckets: true, division: 1 }], keys.untilMs);
      assert.ok(keys.token().length <= lengthMax, `${kind}, up to the datacenter ${letter}`);
    }
  }
});

test("joined tokens have all that each had, and claim a quorum only for what was on one", async () => {
  const answer = fc.record({ key: fc.nat(5), isOnQuorum: fc.boolean() });
  const ofSession = fc.uniqueArray(answer, { selector: ({ key }) => key });
  const property = fc.property(fc.array(ofSession, { maxLength: 4 }), (all) => {
    const { open } = sessions(3);
    const joined = open();
    for (const [index, answers] of all.entries()) {
      const keys = open();
      for (const { key, isOnQuorum } of answers)
        keys.begin(at(key)).onResponse(stamped(1, BigInt(index + 1)), isOnQuorum);
      joined.join(keys.token());
    }

    for (const [index, answers] of all.entries()) {
      for (const { key } of answers) {
        const call = open(joined.token()).begin(at(key));
        const seen = parseSeen(call.seen) as Seen;
        assert.ok(seen === ALL_REPLICAS || includes(seen, contextUpTo({ timeUs: 1, actor: BigInt(index + 1) })));
        assert.equal(
          call.isOnQuorum,
          all.flat().every((each) => each.key !== key || each.isOnQuorum),
        );
      }
    }
  });
  await fc.assert(property, { numRuns: 60 });
});

test("a token names the majorities of its datacenters until they are forgotten, and one that names none means all replicas", () => {
  const { clock, open } = sessions(undefined, "writes");
  const writtenIn = (majorities: readonly Majority[], token = "") => {
    const keys = open(token);
    keys.begin(at(1)).onResponse(stamped(1), true);
    keys.majorities.add(majorities, keys.untilMs);
    return keys.token();
  };
  const namesIn = (token: string) =>
    [true, false].map((isOfLocalBuckets) =>
      [...new Set(open(token).majorities.namesFor({ isOfLocalBuckets, division: 1 }))].join(),
    );
  const local = (name: string) => [{ name, isOfLocalBuckets: true, division: 1 }];

  const usual = writtenIn(USUAL_MAJORITIES);
  assert.deepEqual([Buffer.from(usual, "base64url")[0], namesIn(usual)], [2, ["*", "*"]]);
  clock.nowMs += HOUR_MS / 2;
  const moved = writtenIn(local("eu"), usual);
  assert.deepEqual(namesIn(moved), ["*,eu", "*"]);
  assert.equal(Buffer.from(moved, "base64url")[0], 2, "the clients of release 0.12.0 open no later format");
  clock.nowMs += HOUR_MS / 2;
  assert.deepEqual(namesIn(moved), ["eu", ""]);

  const everywhere = writtenIn([..."abcdefghi"].flatMap((letter) => local(letter.repeat(64))));
  assert.equal(levelOfMajorities(open(everywhere).majorities.namesFor(undefined)), "EACH_QUORUM");
});
