/** The mark of cleared ranges, against a plain table with a stamp for each sort key. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { BEHIND_ALL_SORTS, ClearMark } from "../../../../src/core/crdt/rows/clear-mark.js";
import { MalformedBytes, NO_BYTES, utf8 } from "../../../../src/util/bytes.js";
import { below, SeededRandom } from "../../../../src/util/seeded-random.js";

const BOUNDS = [NO_BYTES, ...["a", "a\0", "ab", "b", "c"].map(utf8), BEHIND_ALL_SORTS];

function markOf(from: number, to: number, timeUs: number): ClearMark {
  return new ClearMark([
    { from: BOUNDS[from] as Uint8Array, to: BOUNDS[to] as Uint8Array, stamp: { timeUs, actor: 1n } },
  ]);
}

test("marks merge by the higher stamp of each sort key, to the same bytes in any order", () => {
  const random = new SeededRandom("marks");
  for (let round = 0; round < 300; round++) {
    const highestUs = BOUNDS.map(() => 0);
    const marks = Array.from({ length: 4 }, () => {
      const from = below(random, BOUNDS.length - 1);
      const to = from + 1 + below(random, BOUNDS.length - 1 - from);
      const timeUs = 1 + below(random, 3);
      for (let index = from; index < to; index++) highestUs[index] = Math.max(highestUs[index] ?? 0, timeUs);
      return markOf(from, to, timeUs);
    });
    const all = marks.reduce((a, b) => a.merge(b));
    assert.deepEqual(
      BOUNDS.map((sort) => all.stampAt(sort)?.timeUs ?? 0),
      highestUs,
    );
    assert.deepEqual(marks.reduceRight((a, b) => a.merge(b)).encode(), all.encode());
    const decoded = ClearMark.decode(all.encode());
    for (const mark of [...marks, all]) assert.equal(decoded.merge(mark), decoded);
  }
});

test("ranges that are empty, overlap, or should be one are malformed", () => {
  for (const parts of [[markOf(2, 2, 1)], [markOf(0, 3, 1), markOf(2, 4, 2)], [markOf(0, 2, 1), markOf(2, 4, 1)], []]) {
    const bytes = new ClearMark(parts.flatMap(({ ranges }) => ranges)).encode();
    assert.throws(() => ClearMark.decode(bytes), MalformedBytes);
  }
});
