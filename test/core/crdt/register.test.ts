import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { contextUpTo } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import { type Register, register } from "../../../src/core/crdt/register.js";
import { type AnyLattice, CELL_TYPES, latticeNamed } from "../../../src/core/crdt/registry.js";
import { CLIENT } from "../../../src/core/crdt/stamp.js";
import { isStrippedRegister } from "../../../src/core/crdt/stripped.js";
import { dueOf } from "../../../src/core/repair/collection/due-time.js";
import { utf8 } from "../../../src/util/bytes.js";
import { at, changeOf, context, stamp } from "./arbitraries.js";
import { latticeLaws } from "./laws.js";

const value = fc.uint8Array({ maxLength: 4 }).map((bytes) => Buffer.from(bytes));
const expiresAtMs = fc.option(fc.nat(), { nil: undefined });
const op: fc.Arbitrary<Op> = fc.oneof(
  fc.record({ kind: fc.constant("put" as const), contentType: fc.constantFrom("", "text/plain"), value, expiresAtMs }),
  fc.constant({ kind: "delete" as const }),
);
const state: fc.Arbitrary<Register> = fc
  .array(fc.tuple(op, stamp), { maxLength: 3 })
  .map((changes) =>
    changes.reduce<Register>((before, [change, when]) => register.mutate(before, changeOf(change, when)), undefined),
  );

latticeLaws(register, { state, op, stamp, context });

const put = (text: string, expires?: number): Op => ({
  kind: "put",
  contentType: "text/plain",
  value: utf8(text),
  expiresAtMs: expires,
});

test("the later stamp wins, in any order of arrival", () => {
  const early = register.mutate(undefined, changeOf(put("early"), at(1)));
  const late = register.mutate(undefined, changeOf(put("late"), at(2)));
  assert.equal(register.merge(early, late), late);
  assert.equal(register.merge(late, early), late);
});

test("a delete hides older values and leaves its context", () => {
  const written = register.mutate(undefined, changeOf(put("x"), at(1)));
  const deleted = register.mutate(written, changeOf({ kind: "delete" }, at(2)));
  assert.deepEqual(register.view(deleted, 0), { contents: [], context: contextUpTo(at(2)) });
  assert.ok(register.isDead(deleted, 0));
  const again = register.mutate(deleted, changeOf(put("y"), at(3)));
  assert.deepEqual(register.view(again, 0).contents, [{ contentType: "text/plain", value: utf8("y") }]);
});

test("expiry is decided at the time of a read, and changes no state", () => {
  const brief = register.mutate(undefined, changeOf(put("x", 1000), at(1)));
  assert.equal(register.view(brief, 999).contents.length, 1);
  assert.equal(register.view(brief, 1000).contents.length, 0);
  assert.ok(!register.isDead(brief, 999) && register.isDead(brief, 1000));
});

test("the encoding of a register never changes", () => {
  const written = register.mutate(undefined, changeOf(put("hi", 77), at(2 ** 40 + 5, 0x0102030405060708n)));
  const golden = "0102000001000000000501020304050607080000000000000" + "04d0a746578742f706c61696e6869";
  assert.equal(Buffer.from(register.encode(written)).toString("hex"), golden);
});

test("each cell type has a lattice of its name", () => {
  for (const name of CELL_TYPES) assert.equal(latticeNamed(name)?.name, name);
  assert.equal(latticeNamed("row"), undefined, "a row is stored cell by cell");
});

test("of two stamps with the same time the higher actor wins, in any order of arrival", () => {
  const low = register.mutate(undefined, changeOf(put("low"), at(1, 1n)));
  const high = register.mutate(undefined, changeOf(put("high"), at(1, 2n)));
  assert.deepEqual([register.merge(low, high), register.merge(high, low)], [high, high]);
});

test("a delete wins over each put with the same stamp of a client, and is collected like any other", () => {
  const stamped = (change: Op) => register.mutate(undefined, changeOf(change, at(5000, CLIENT)));
  const deleted = stamped({ kind: "delete" });
  for (const expires of [undefined, 0, 77, Number.MAX_SAFE_INTEGER]) {
    const written = stamped(put("x", expires));
    assert.deepEqual([register.merge(written, deleted), register.merge(deleted, written)], [deleted, deleted]);
  }

  const lattice = latticeNamed("register") as AnyLattice;
  const due = dueOf(lattice, register.encode(deleted), { idKeptMs: 0, floorLagMs: 0, voteLagMs: 0 });
  assert.deepEqual(due, { work: "vote", atMs: 5, writtenMs: 5 });
  assert.ok(!isStrippedRegister(lattice, deleted), "a feed must see a delete, and not an expiry");
});

test("of two puts with one stamp the later expiry wins, and only then the larger bytes", () => {
  const ascending = [put("y"), put("z"), put("c", 1), put("a", 2), put("b", 2)];
  const states = ascending.map((change) => register.mutate(undefined, changeOf(change, at(1, CLIENT))));
  for (const [index, higher] of states.entries()) {
    for (const lower of states.slice(0, index)) assert.equal(register.merge(lower, higher), higher);
  }
});
