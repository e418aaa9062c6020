/** The table of members: a lattice in which a living member can always refute. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  declaredDead,
  decodeTable,
  encodeEntry,
  encodeTable,
  type MemberEntry,
  type MemberTable,
  mergeAmong,
  mergeEntries,
  NO_MEMBERS,
  refuted,
  SUSPECTERS_MAX,
  suspected,
} from "../../../src/core/membership/member-table.js";
import { joinLaws } from "../crdt/laws.js";

const NODES = ["n1", "n2", "n3", "n4", "n5", "n6", "n7"];
const ALIVE: MemberEntry = { version: 1, actor: 1n, isRebuilding: false, status: "alive", suspecters: [] };

const node = fc.constantFrom(...NODES);
const report = fc.record(
  { version: fc.integer({ min: 1, max: 3 }), actor: fc.bigInt({ min: 0n, max: 1n }), isRebuilding: fc.boolean() },
  { noNullPrototype: true },
);
const alive = report.map((each): MemberEntry => ({ ...each, status: "alive", suspecters: [] }));
const entry: fc.Arbitrary<MemberEntry> = fc.oneof(
  alive,
  alive.map(declaredDead),
  fc
    .tuple(alive, fc.array(node, { minLength: 1, maxLength: 6 }))
    .map(([each, suspecters]) => suspecters.reduce(suspected, each)),
);
const table: fc.Arbitrary<MemberTable> = fc.array(fc.tuple(node, entry), { maxLength: 5 }).map((all) => new Map(all));

const mergeTables = (a: MemberTable, b: MemberTable) => mergeAmong(b, a, b);
joinLaws({ name: "members", bottom: NO_MEMBERS, merge: mergeTables, encode: encodeTable, decode: decodeTable }, table);

test("an entry is about twenty bytes", () => assert.equal(encodeEntry("n1", ALIVE).length, 20));

test("a suspicion collects confirmations up to the maximum, and a node cannot confirm its own", () => {
  let suspect = suspected(ALIVE, "n7");
  assert.deepEqual([suspect.status, suspect.suspecters], ["suspect", ["n7"]]);
  assert.equal(suspected(suspect, "n7"), suspect);
  for (const suspecter of NODES) suspect = suspected(suspect, suspecter);
  assert.deepEqual(suspect.suspecters, NODES.slice(0, SUSPECTERS_MAX));
  assert.equal(mergeEntries(declaredDead(suspect), suspect).status, "dead");
  assert.equal(suspected(declaredDead(ALIVE), "n1").status, "dead");
});

/** Changes of one member's entry, by itself or by others, each in its own copy of the table. */
type Deed = { readonly at: number; readonly kind: "suspect" | "die" | "refute" | "gossip"; readonly to: number };
const deeds: fc.Arbitrary<Deed[]> = fc.array(
  fc.record({
    at: fc.nat({ max: 3 }),
    kind: fc.constantFrom("suspect" as const, "die" as const, "refute" as const, "gossip" as const),
    to: fc.nat({ max: 3 }),
  }),
  { maxLength: 40 },
);

/** Four copies of one member's entry; the first is the member's own. */
function play(all: readonly Deed[]): MemberEntry[] {
  const copies: MemberEntry[] = [ALIVE, ALIVE, ALIVE, ALIVE];
  const hear = (at: number, heard: MemberEntry) => {
    const known = copies[at] as MemberEntry;
    const join = mergeEntries(known, heard);
    // The member itself is alive, so it refutes any other entry.
    copies[at] = at === 0 && join !== known ? refuted(known, heard) : join;
  };
  for (const { at, kind, to } of all) {
    const known = copies[at] as MemberEntry;
    if (kind === "gossip") hear(to, known);
    else if (at !== 0 && kind === "suspect") copies[at] = suspected(known, NODES[at] as string);
    else if (at !== 0 && kind === "die") copies[at] = declaredDead(known);
    else if (at === 0 && kind === "refute") copies[0] = refuted(known, known);
  }
  for (const [at] of copies.entries()) hear(0, copies[at] as MemberEntry);
  for (const [at] of copies.entries()) hear(at, copies[0] as MemberEntry);
  return copies;
}

test("the refutation of a living member wins at all nodes in the end, after any changes in any order", async () => {
  await fc.assert(
    fc.property(deeds, (all) => {
      for (const copy of play(all)) assert.equal(copy.status, "alive");
    }),
    { numRuns: 2000 },
  );
});

test("a member's version only rises, and no other node raises it", async () => {
  await fc.assert(
    fc.property(deeds, entry, (all, heard) => {
      const [own] = play(all) as [MemberEntry];
      assert.ok(refuted(own, heard).version > Math.max(own.version, heard.version));
      assert.equal(mergeEntries(heard, refuted(own, heard)).status, "alive");
      assert.equal(suspected(own, "n2").version, own.version);
      assert.equal(declaredDead(own).version, own.version);
    }),
    { numRuns: 1000 },
  );
});
