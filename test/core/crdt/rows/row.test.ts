import assert from "node:assert/strict";
import { test } from "node:test";
import { type Counter, counter } from "../../../../src/core/crdt/counter.js";
import { register } from "../../../../src/core/crdt/register.js";
import { type Row, rowOf } from "../../../../src/core/crdt/rows/row.js";
import { MalformedBytes, utf8 } from "../../../../src/util/bytes.js";
import { below, SeededRandom } from "../../../../src/util/seeded-random.js";
import { at, changeOf, RUNS } from "../arbitraries.js";

const counters = rowOf(counter);

test("rows merge cell by cell, in any order", () => {
  for (let seed = 0; seed < RUNS; seed++) {
    const random = new SeededRandom(seed);
    const replicas: Row<Counter>[] = [counters.bottom, counters.bottom, counters.bottom];
    const cells = new Map<string, Counter>();
    for (let step = 1; step <= 12; step++) {
      const replica = below(random, replicas.length);
      const sort = String.fromCharCode(97 + below(random, 4));
      const row = replicas[replica] as Row<Counter>;
      const before = row.find((cell) => cell.sort[0] === sort.charCodeAt(0))?.state ?? counter.bottom;
      const by = 1 + below(random, 9);
      const state = counter.mutate(before, changeOf({ kind: "add", by }, at(step, BigInt(replica))));
      cells.set(sort, counter.merge(cells.get(sort) ?? counter.bottom, state));
      const other = below(random, replicas.length);
      replicas[replica] = counters.merge(row, [{ sort: utf8(sort), state }]);
      replicas[other] = counters.merge(replicas[other] as Row<Counter>, replicas[replica] as Row<Counter>);
    }
    const all = replicas.reduce(counters.merge);
    const expected = [...cells].sort(([a], [b]) => (a < b ? -1 : 1));
    assert.deepEqual(
      all.map((cell) => [Buffer.from(cell.sort).toString(), cell.state]),
      expected,
    );
  }
});

test("the encoding of a row never changes", () => {
  const state = register.mutate(undefined, changeOf({ kind: "delete" }, at(5, 7n)));
  const row = [
    { sort: utf8(""), state },
    { sort: utf8("ab"), state },
  ];
  const cell = "00000013" + "0101000000000000000500000000000000" + "0700";
  assert.equal(Buffer.from(rowOf(register).encode(row)).toString("hex"), `060000${cell}00026162${cell}`);
});

test("a row with cells out of order, repeated cells, or none is malformed", () => {
  const cell = (sort: string) => ({
    sort: utf8(sort),
    state: counter.mutate(counter.bottom, changeOf({ kind: "add", by: 1 }, at(1))),
  });
  const encoded = (...sorts: string[]) => counters.encode(sorts.map(cell));
  assert.equal(counters.decode(encoded("a", "b")).length, 2);
  for (const bytes of [encoded("b", "a"), encoded("a", "a"), Uint8Array.of(6)]) {
    assert.throws(() => counters.decode(bytes), MalformedBytes);
  }
});
