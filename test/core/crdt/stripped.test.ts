/** Stripped states: they win over their originals, and change nothing else. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { Op } from "../../../src/core/crdt/operation.js";
import type { Edit } from "../../../src/core/crdt/redis/redis-value.js";
import { type AnyLattice, CLEARABLE_CELLS, latticeNamed } from "../../../src/core/crdt/registry.js";
import { BEHIND_ALL_SORTS, ClearMark } from "../../../src/core/crdt/rows/clear-mark.js";
import { CLIENT } from "../../../src/core/crdt/stamp.js";
import { strippedState } from "../../../src/core/crdt/stripped.js";
import { equalBytes, NO_BYTES, utf8 } from "../../../src/util/bytes.js";
import { SEED } from "../../seed.js";
import { at, changeOf, RUNS } from "./arbitraries.js";
import { idOf } from "./named-facts.js";

const NOW_MS = 100;
const TEXT = "value ".repeat(20);
const named = (name: string) => latticeNamed(name) as AnyLattice;
const put = (expiresAtMs?: number): Op => ({ kind: "put", contentType: "text/plain", value: utf8(TEXT), expiresAtMs });
const edit = (...edits: Edit[]): Op => ({ kind: "edit-redis", nowMs: 1, edits });
const hset = (count: number): Edit => ({
  kind: "put",
  type: "hash",
  entries: Array.from({ length: count }, (_, index) => [`field ${index}`, TEXT]),
});
const EXPIRE: Edit = { kind: "expire", atMs: 50, when: "always" };
const PLAIN_OPS: Op[] = [put(3), put(50), put(60), put(), { kind: "delete" }];
const REDIS_OPS = [...PLAIN_OPS, edit(hset(1)), edit(hset(100), EXPIRE), edit(EXPIRE)];

/** All states of three owners that change a key and hear of each other at random, and at last the merge of them all. */
function histories(lattice: AnyLattice, ops: readonly Op[]): fc.Arbitrary<unknown[]> {
  const hasId = lattice.name === "redis" ? fc.constant(false) : fc.boolean();
  const step = fc.tuple(fc.nat(2), fc.nat(2), fc.constantFrom(...ops), hasId);
  return fc.array(step, { minLength: 1, maxLength: 5 }).map((steps) => {
    const owners = [lattice.bottom, lattice.bottom, lattice.bottom];
    const states = steps.map(([owner, other, op, hasId], index) => {
      const change = changeOf(op, at(1000 * (index + 1), BigInt(10 * (owner + 1))));
      const before = lattice.merge(owners[owner], owners[other]);
      owners[owner] = lattice.mutate(before, hasId ? { ...change, id: idOf(`${index}`, op) } : change);
      return owners[owner];
    });
    return [...states, states.reduce((a, b) => lattice.merge(a, b))];
  });
}

for (const [name, lattice, ops] of [
  ["register", named("register"), PLAIN_OPS],
  ["cell", CLEARABLE_CELLS, PLAIN_OPS],
  ["siblings", named("siblings"), PLAIN_OPS],
  ["redis", named("redis"), REDIS_OPS],
] as const) {
  test(`a stripped ${name} state has no value, wins over its past, and takes later writes as its original does`, async () => {
    const { encode, decode, merge, view } = lattice;
    const property = fc.property(histories(lattice, ops), fc.constantFrom(...ops), (states, op) => {
      const original = states.at(-1);
      const bytes = strippedState(lattice, encode(original));
      assert.equal(bytes !== undefined, lattice.isAbsent(original, NOW_MS) && !lattice.isAbsent(original, 0));
      if (bytes === undefined) return;
      const stripped = decode(bytes);
      assert.ok(!Buffer.from(bytes).includes(TEXT));
      assert.equal(strippedState(lattice, bytes), undefined);
      assert.equal(lattice.isDead(stripped, 0), lattice.isDead(original, NOW_MS));
      assert.equal(lattice.lastStamp(stripped)?.timeUs, lattice.lastStamp(original)?.timeUs);
      for (const past of states) {
        assert.ok(equalBytes(encode(merge(past, stripped)), bytes));
        assert.ok(equalBytes(encode(merge(stripped, past)), bytes));
      }
      const change = changeOf(op.kind === "edit-redis" ? { ...op, nowMs: NOW_MS } : op, at(1000 * NOW_MS, 10n));
      const later = lattice.mutate(original, change);
      assert.deepEqual(view(lattice.mutate(stripped, change), NOW_MS), view(later, NOW_MS));
      assert.deepEqual(view(merge(later, stripped), NOW_MS), view(later, NOW_MS));
    });
    await fc.assert(property, { numRuns: RUNS, seed: SEED });
  });

  test(`a ${name} state with a client's stamp is not stripped`, () => {
    const state = lattice.mutate(lattice.bottom, changeOf(put(50), at(1000, CLIENT)));
    assert.equal(strippedState(lattice, lattice.encode(state)), undefined);
  });
}

test("an older sibling that arrives after the stripping stays", () => {
  const lattice = named("siblings");
  const late = lattice.mutate(lattice.bottom, changeOf(put(), at(1000, 1n)));
  const expired = lattice.mutate(lattice.bottom, changeOf(put(50), at(2000, 2n)));
  const stripped = lattice.decode(strippedState(lattice, lattice.encode(expired)) as Uint8Array);
  assert.equal(lattice.view(lattice.merge(stripped, late), NOW_MS).contents.length, 1);
});

test("marks are not stripped, and states of the other types are not even decoded", () => {
  const mark = new ClearMark([{ from: NO_BYTES, to: BEHIND_ALL_SORTS, stamp: at(1) }]);
  assert.equal(strippedState(CLEARABLE_CELLS, mark.encode()), undefined);
  for (const name of ["agreed", "counter", "set", "map"]) assert.equal(strippedState(named(name), NO_BYTES), undefined);
});
