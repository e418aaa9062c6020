import assert from "node:assert/strict";
import { test } from "node:test";
import { computeLayout, type Layout, type LayoutSpec } from "../../../src/core/ring/layout.js";
import { applyLayoutEdits, movesOf, stagedLayout } from "../../../src/core/ring/staging.js";

const member = (id: string) => ({ id, rack: id, datacenter: "dc1", capacity: 1 });

test("a replacement moves the partitions of the one that leaves, and no others", () => {
  for (const count of [3, 5, 7]) {
    const members = Array.from({ length: count }, (_, index) => member(`n${index + 1}`));
    const from = computeLayout(undefined, { partitions: 64, members, placements: [{ replication: 3 }] }) as Layout;
    for (const { id } of members) {
      const spec = applyLayoutEdits(from, [
        { kind: "remove", id },
        { kind: "add", member: member("new") },
      ]);
      const moves = movesOf(from, stagedLayout(from, spec as LayoutSpec) as Layout, []);
      const gains = [...moves].flatMap(([node, { gains }]) => (gains.partitions > 0 ? [[node, gains.partitions]] : []));
      assert.deepEqual(gains, [["new", moves.get(id)?.has.partitions]]);
    }
  }
});
