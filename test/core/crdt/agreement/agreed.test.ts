import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { type Agreed, agreed, NOTHING } from "../../../../src/core/crdt/agreement/agreed.js";
import { dueAtMs } from "../../../../src/core/crdt/agreement/agreed-expiry.js";
import { KnownChanges, NO_CHANGES } from "../../../../src/core/crdt/agreement/known-changes.js";
import { contextUpTo } from "../../../../src/core/crdt/causal-context.js";
import { EXPIRY_MS_MAX, jsonOf, stringValue } from "../../../../src/core/crdt/redis/redis-value.js";
import { utf8 } from "../../../../src/util/bytes.js";
import { at, stamp } from "../arbitraries.js";
import { joinLaws } from "../laws.js";

const bytes = (length: number) =>
  fc.uint8Array({ minLength: length, maxLength: length }).map((each) => Buffer.from(each));
const known = fc.record(
  { id: bytes(16), body: bytes(8), version: stamp, untilMs: fc.nat() },
  { noNullPrototype: true },
);

/** Of one cell: under one ballot there is one state, so its other parts follow from the ballot. */
const state: fc.Arbitrary<Agreed | undefined> = fc.option(
  stamp.map((ballot) => {
    const isGone = ballot.timeUs % 3 === 0;
    const content = isGone ? NOTHING : { tombstone: false, contentType: "text/plain", value: utf8(`${ballot.timeUs}`) };
    const expiry = ballot.timeUs % 3 === 1 ? { expiresAtMs: ballot.timeUs } : {};
    return { ...content, ...expiry, stamp: ballot, version: ballot, fence: ballot.timeUs % 2, known: NO_CHANGES };
  }),
  { nil: undefined },
);

joinLaws(agreed, state);

const LOCK: Agreed = {
  stamp: at(9, 3n),
  version: at(7, 2n),
  tombstone: false,
  contentType: "text/plain",
  value: utf8("hi"),
  fence: 5,
  known: NO_CHANGES,
};

test("slots, bars and names of transactions are decoded as they were, and keep a tombstone", () => {
  const storageKey = Buffer.from("row");
  const lock = {
    kind: "lock",
    attempt: at(8, 1n),
    first: storageKey,
    since: at(6, 1n),
    patienceMs: 500,
    fence: 3,
  } as const;
  const put = { kind: "put", contentType: "text/plain", value: storageKey, expiresAtMs: undefined } as const;
  const locks = [undefined, { kind: "delete" } as const, put, { ...put, expiresAtMs: 0 }].map((op) => ({
    ...lock,
    op,
  }));
  const calls = KnownChanges.of({ id: Buffer.alloc(16), body: Buffer.alloc(8), version: at(8, 1n), untilMs: 30_000 });
  for (const slot of [...locks, { kind: "record", attempt: at(8, 1n), others: [storageKey, storageKey] } as const]) {
    const written = { ...LOCK, slot, barredUs: 4, calls };
    assert.deepEqual(agreed.decode(agreed.encode(written)), written);
    assert.ok(!agreed.isDead({ ...written, ...NOTHING }, 1e12));
  }
  for (const kept of [{ barredUs: 4 }, { calls }]) {
    assert.deepEqual(
      [29_000, 31_000].map((nowMs) => agreed.isDead({ ...LOCK, ...NOTHING, ...kept }, nowMs)),
      [false, true],
    );
  }
});

test("every state of an agreed register is decoded as it was", async () => {
  await fc.assert(
    fc.property(fc.array(known, { maxLength: 3 }), fc.nat(), (changes, fence) => {
      const written = { ...LOCK, fence, known: KnownChanges.of(...changes) };
      assert.deepEqual(agreed.decode(agreed.encode(written)), written);
    }),
  );
});

test("the encoding of an agreed register never changes", () => {
  const time = (us: number) => us.toString(16).padStart(16, "0");
  const golden = `0802${time(9)}${time(3)}${time(7)}${time(2)}${time(5)}`;
  const change = { id: new Uint8Array(16).fill(1), body: new Uint8Array(8).fill(2), version: at(7, 2n), untilMs: 6 };
  assert.equal(
    Buffer.from(agreed.encode(LOCK)).toString("hex"),
    `${golden}0a${Buffer.from("text/plainhi").toString("hex")}`,
  );
  const withKnown = Buffer.from(agreed.encode({ ...LOCK, known: KnownChanges.of(change) })).toString("hex");
  const entry = `01${"01".repeat(16)}${"02".repeat(8)}${time(6)}${time(7)}${time(2)}`;
  assert.equal(withKnown, `0806${golden.slice(4)}${entry}0a${Buffer.from("text/plainhi").toString("hex")}`);
  const withExpiry = Buffer.from(agreed.encode({ ...LOCK, expiresAtMs: 4 })).toString("hex");
  assert.equal(withExpiry, `0882${golden.slice(4)}${time(4)}0a${Buffer.from("text/plainhi").toString("hex")}`);
});

test("a value that is due is no tombstone yet", () => {
  assert.ok(!agreed.isDead({ ...LOCK, expiresAtMs: 4 }, 100));
});

test("a key of Redis' clients is due at the time inside its value, whatever its text looks like", () => {
  const lookalike = '],"expiresAtMs":5}';
  for (const atMs of [undefined, 1, EXPIRY_MS_MAX]) assert.equal(dueAtMs(jsonOf(stringValue(lookalike, atMs))), atMs);
  assert.equal(dueAtMs({ ...jsonOf(stringValue("", 9)), contentType: "application/json" }), undefined);
  assert.equal(dueAtMs({ ...jsonOf(stringValue("", 9)), expiresAtMs: 7 }), 7);
});

test("a client sees the version and not the ballot, so a confirmed state keeps its ETag", () => {
  const confirmed = { ...LOCK, stamp: at(20, 1n) };
  assert.deepEqual(agreed.view(confirmed, 0).context, contextUpTo(at(7, 2n)));
  assert.equal(agreed.merge(LOCK, confirmed), confirmed);
});

test("a tombstone is dead once the ids of its changes are forgotten", () => {
  const id = { id: new Uint8Array(16), body: new Uint8Array(8) };
  const gone = { ...LOCK, ...NOTHING, known: KnownChanges.of({ ...id, version: at(1), untilMs: 100 }) };
  assert.ok(!agreed.isDead(gone, 99) && agreed.isDead(gone, 100));
  assert.equal(gone.known.find({ ...id, body: new Uint8Array(8).fill(1) }), "other-body");
});
