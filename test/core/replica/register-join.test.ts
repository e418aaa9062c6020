/** The shortcut that joins two registers in their bytes gives what register.ts gives, or leaves the case to it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { register } from "../../../src/core/crdt/register.js";
import { type AnyLattice, CLEARABLE_CELLS, latticeNamed } from "../../../src/core/crdt/registry.js";
import { readStamp, writeStamp } from "../../../src/core/crdt/stamp.js";
import { joinDecoded, joinLastingValues } from "../../../src/core/replica/register-join.js";
import { Reader, Writer } from "../../../src/util/bytes.js";
import { SEED } from "../../seed.js";

const REGISTER = latticeNamed("register") as AnyLattice;

const stamp = fc.record(
  {
    timeUs: fc.constantFrom(1, 2, 3, 2 ** 32, 2 ** 32 + 1, Number.MAX_SAFE_INTEGER),
    // These actors are alike in their lowest bits, or have the highest bit of a word.
    actor: fc.constantFrom(0n, 1n, 65n, 2n ** 31n + 1n, 2n ** 32n + 1n, 2n ** 64n - 1n),
  },
  { noNullPrototype: true },
);
const rarely = <Value>(rare: fc.Arbitrary<Value>, usual: Value) =>
  fc.oneof({ weight: 7, arbitrary: fc.constant(usual) }, rare);
const sound = fc
  .record({
    stamp,
    tombstone: rarely(fc.constant(true), false),
    contentType: fc.constantFrom("", "a", "a", "ä"),
    value: fc.constantFrom("", "a", "b").map((text) => Buffer.from(text)),
    expiresAtMs: rarely<number | undefined>(fc.nat(10), undefined),
  })
  .map((state) => Buffer.from(register.encode(state)));
const damaged = fc
  .tuple(sound, fc.nat(20), fc.constantFrom(0, 1, 2, 7, 0x20, 0xff), fc.nat(40))
  .map(([bytes, at, byte, length]) => bytes.map((own, index) => (index === at ? byte : own)).subarray(0, length));
const encoded = fc.oneof({ weight: 3, arbitrary: sound }, damaged);

test("the shortcut agrees with the decoded join for any two states, sound or not", async () => {
  let shortcuts = 0;
  const entries = fc.record({ state: encoded, seen: fc.option(stamp, { nil: undefined }) });
  const lattices = fc.constantFrom(REGISTER, CLEARABLE_CELLS, latticeNamed("agreed") as AnyLattice);
  const stored = fc.option(encoded, { nil: undefined });
  const property = fc.property(lattices, stored, entries, fc.boolean(), (lattice, present, entry, isFromClient) => {
    const quick = joinLastingValues(lattice, present, entry);
    if (quick === undefined) return;
    shortcuts++;
    assert.deepEqual(quick, joinDecoded(lattice, present, entry, isFromClient, 5));
  });
  await fc.assert(property, { seed: SEED, numRuns: 10_000 });
  assert.ok(shortcuts > 500, `${shortcuts} shortcuts`);
});

test("the shortcut leaves a write that is not later to the decoded join, and reports an unread value as lost", () => {
  const valueAt = (timeUs: number, actor: bigint) => {
    const value = Buffer.from(`${timeUs} ${actor}`);
    return register.encode({
      stamp: { timeUs, actor },
      tombstone: false,
      contentType: "",
      value,
      expiresAtMs: undefined,
    });
  };
  const join = (state: Uint8Array) => joinLastingValues(REGISTER, valueAt(2, 2n), { state });
  assert.deepEqual([join(valueAt(1, 3n)), join(valueAt(2, 1n))], [undefined, undefined]);
  assert.deepEqual(join(valueAt(3, 1n))?.lost, { timeUs: 2, actor: 2n });
});

test("a stamp is read as it was written, whichever were read before", async () => {
  const property = fc.property(stamp, (written) => {
    const writer = new Writer();
    writeStamp(writer, written);
    assert.deepEqual(readStamp(new Reader(writer.finish())), written);
  });
  await fc.assert(property, { seed: SEED });
});
