/** The lattice of converted buckets, in which plain records count as agreed states. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { confirmed } from "../../../../src/core/agreement/agreed-change.js";
import { UNTOUCHED, written } from "../../../../src/core/agreement/agreed-rules.js";
import { type Agreed, agreed } from "../../../../src/core/crdt/agreement/agreed.js";
import { asAgreedState, converted } from "../../../../src/core/crdt/agreement/converted.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import type { ChangeId, Op } from "../../../../src/core/crdt/operation.js";
import { tombstoneOf } from "../../../../src/core/crdt/register.js";
import { type AnyLattice, latticeNamed } from "../../../../src/core/crdt/registry.js";
import { putOf } from "../../../../src/sim/agreed/load.js";
import { joinLaws } from "../laws.js";

const PLAIN = latticeNamed("register") as AnyLattice;
const at = (timeUs: number) => ({ timeUs, actor: 1n });
const idOf = (byte: number): ChangeId => ({ id: new Uint8Array(16).fill(byte), body: new Uint8Array(8).fill(7) });

function plain(timeUs: number, op: Op = putOf(`plain ${timeUs}`), id?: ChangeId): Uint8Array {
  return PLAIN.encode(PLAIN.mutate(undefined, { op, id, stamp: at(timeUs), context: EMPTY_CONTEXT }));
}

function decided(timeUs: number): Uint8Array {
  return agreed.encode({ ...written(UNTOUCHED, putOf(`agreed ${timeUs}`), at(timeUs), 0), stamp: at(timeUs) });
}

const merged = (a: Uint8Array, b: Uint8Array) =>
  converted.encode(converted.merge(converted.decode(a), converted.decode(b)));

const TIME = fc.integer({ min: 1, max: 6 });
const RECORD = fc.oneof(
  TIME.map(decided),
  TIME.map((timeUs) => plain(timeUs)),
  TIME.map((timeUs) => plain(timeUs, { kind: "delete" })),
  TIME.map((timeUs) => plain(timeUs, putOf("expiring", 5), idOf(timeUs % 3))),
);
joinLaws({ ...converted, name: "converted" }, fc.option(RECORD.map(converted.decode), { nil: undefined }));

test("an agreed state wins over a plain one, even over a later one", () => {
  assert.deepEqual(merged(decided(1), plain(9)), decided(1));
  assert.deepEqual(merged(plain(9), decided(1)), decided(1));
});

test("two plain states merge as registers, and keep their bytes", () => {
  const [a, b] = [plain(1, putOf("a"), idOf(1)), plain(2, putOf("b"), idOf(2))];
  assert.deepEqual(merged(a, b), PLAIN.encode(PLAIN.merge(PLAIN.decode(a), PLAIN.decode(b))));
  assert.deepEqual(merged(plain(2), plain(1)), plain(2));
  assert.deepEqual(converted.encode(converted.merge(PLAIN.decode(a), converted.decode(a))), a);
});

test("a confirmed or written copy of a plain state is an agreed state", () => {
  const inherited = converted.decode(plain(1)) as Agreed;
  for (const copy of [confirmed(inherited, at(5)), written(inherited, putOf("next"), at(5), 0)])
    assert.equal(converted.encode(copy)[0], agreed.tag);
});

test("the agreed form of a plain record has its value, its expiry and its idempotency keys", () => {
  const record = merged(plain(2000, putOf("b", 77), idOf(1)), plain(1000, putOf("a"), idOf(2)));
  const state = agreed.decode(agreed.encode(asAgreedState(record, 60))) as Agreed;
  assert.deepEqual([Buffer.from(state.value).toString(), state.expiresAtMs, state.version], ["b", 77, at(2000)]);
  assert.deepEqual(
    [...state.known].map(({ id, version, untilMs }) => [id[0], version.timeUs, untilMs]),
    [
      [2, 1000, 61],
      [1, 2000, 62],
    ],
  );

  const stripped = asAgreedState(PLAIN.encode(tombstoneOf(at(1), 77)), 60);
  assert.equal(agreed.decode(agreed.encode(stripped))?.tombstone, true);
});

test("a bucket that was always agreed takes no plain record", () => {
  assert.throws(() => (latticeNamed("agreed") as AnyLattice).decode(plain(1)), /not an agreed register/);
});
