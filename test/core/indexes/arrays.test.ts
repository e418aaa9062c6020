/** Indexes on the elements of arrays, in simulated clusters. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { typingSlip } from "../../../src/cluster-file/typing-slips.js";
import type { BucketConfig } from "../../../src/core/config/cluster.js";
import { indexFault, parseFields, typedField } from "../../../src/core/config/index-definition.js";
import { definitionOf } from "../../../src/core/indexes/index-walk.js";
import { tuplesOf } from "../../../src/core/indexes/tuples.js";
import { IndexedCluster, NO_REPAIRS } from "../indexed-cluster.js";

test("the fields of one element stay together, and a value without a tuple says why", () => {
  const items = [{ sku: "a", n: 1 }, { sku: "b" }, 7, { sku: "c", n: null }];
  const tuples = tuplesOf(parseFields(["shop", "cart.items[].sku", "-cart.items[].n"]), { shop: 5, cart: { items } });
  assert.equal(JSON.stringify(tuples), '[[5,"a",1],[5,"c",null]]');
  assert.deepEqual(
    [undefined, [], "a", [[1]]].map((tags) => tuplesOf(parseFields(["tags[]"]), { tags })),
    ["missing-field", "missing-field", "not-array", "not-scalar"],
  );
});

test("an index takes all elements of one array", () => {
  assert.equal(indexFault("byA", ["-a[].b", "a[].c.d", "e"]), undefined);
  for (const fields of ["[]", "a.[]", "a[].", "a[]b", "a[][]", "a[].b[]", "a[*]", "a[].b[0]", "a[],b[]", "a[],-a[]"]) {
    assert.match(indexFault("byA", fields.split(",")) ?? "", /index byA/, fields);
  }
  assert.match(typingSlip("indexes: { byA: [at, a[].b] }", false)?.sentence ?? "", /needs quotes .* "a\[\].b"/);
});

const KINDS: Readonly<Record<string, Partial<BucketConfig>>> = {
  register: {},
  siblings: { type: "siblings" },
  agreed: { isAgreed: true },
};
for (const [kind, settings] of Object.entries(KINDS)) {
  test(`a value comes once, at its first matching element: ${kind}`, () => {
    const cluster = new IndexedCluster({ limits: NO_REPAIRS }, settings);
    const context = cluster.put("a", { tags: [9, 1, 5, 5] });
    cluster.build(["tags[]"]).put("b", { tags: [2, 3, 8] });
    for (const itemsMax of [1, 100]) {
      assert.deepEqual(cluster.keys({ itemsMax }), ["a", "b"]);
      assert.deepEqual(cluster.keys({ itemsMax, query: { equal: [5] } }), ["a"]);
      assert.deepEqual(cluster.keys({ itemsMax, query: { from: 2 } }), ["b", "a"]);
      assert.deepEqual(cluster.keys({ itemsMax, query: { to: 9 }, isReverse: true }), ["b", "a"]);
    }
    cluster.without("n3", () => cluster.put("a", { tags: [4, 9] }, { context }));
    cluster.run(2000);
    assert.deepEqual(cluster.keys({ at: "n3" }), ["b", "a"]);
    assert.deepEqual(cluster.keys({ at: "n3", query: { equal: [5] } }), []);
    cluster.put("b", undefined);
    cluster.run(1000);
    cluster.awaitRightEntries();
    assert.equal(cluster.entriesAt("n1").length, 2);
  });
}

const TYPED = typedField("text", ["tags[]"]);

test("the progress that release 0.3.0 has stored counts only for an index without an array or a type", () => {
  const counts = (...fields: string[]): boolean =>
    definitionOf({ number: 1, bucket: "b", name: "i", fields, parsedFields: [], isOnArray: true }) ===
    JSON.stringify([1, "b", fields]);
  assert.deepEqual([counts("tags"), counts("tags[]"), counts(TYPED)], [true, false, false]);
});
