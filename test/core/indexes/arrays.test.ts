/** Indexes on the elements of arrays, in simulated clusters. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { BucketConfig } from "../../../src/core/config/cluster.js";
import { INDEX_ELEMENTS_MAX, indexFault, parseFields, typedField } from "../../../src/core/config/index-definition.js";
import { definitionOf } from "../../../src/core/indexes/index-walk.js";
import { tuplesOf } from "../../../src/core/indexes/tuples.js";
import { formatFor, requiredAbilitiesIn } from "../../../src/core/replica/required-abilities.js";
import { typingSlip } from "../../../src/server/cluster-file/typing-slips.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { propose, settle } from "../cluster-log/logged-cluster.js";
import { IndexedCluster, NO_REPAIRS } from "../indexed-cluster.js";

const upTo = (length: number): number[] => Array.from({ length }, (_, n) => n);

test("the fields of one element stay together, and a value without a tuple says why", () => {
  const items = [{ sku: "a", n: 1 }, { sku: "b" }, 7, { sku: "c", n: null }];
  const tuples = tuplesOf(parseFields(["shop", "cart.items[].sku", "-cart.items[].n"]), { shop: 5, cart: { items } });
  assert.equal(JSON.stringify(tuples), '[[5,"a",1],[5,"c",null]]');
  assert.deepEqual(
    [undefined, [], "a", [[1]], upTo(INDEX_ELEMENTS_MAX + 1)].map((tags) =>
      tuplesOf(parseFields(["tags[]"]), { tags }),
    ),
    ["missing-field", "missing-field", "not-array", "not-scalar", "too-many-elements"],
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

test("the longest arrays are indexed over several slices, and a longer one is counted", () => {
  const cluster = new IndexedCluster({ nodes: 1 });
  for (const n of upTo(10)) cluster.put(`k${n}`, { tags: upTo(INDEX_ELEMENTS_MAX) });
  cluster.put("long", { tags: upTo(INDEX_ELEMENTS_MAX + 1) });
  cluster.build(["tags[]"]);
  assert.equal(cluster.keys({ query: { equal: [INDEX_ELEMENTS_MAX - 1] } }).length, 10);
  const [status] = cluster.member("n1").indexStatus();
  assert.deepEqual([status?.entries, status?.unindexed], [10, 1]);
});

const TYPED = typedField("text", ["tags[]"]);
for (const [ability, field] of [
  ["array-indexes", "tags[]"],
  ["typed-indexes", TYPED],
] as const) {
  test(`an index waits for all members, and then keeps earlier releases out: ${ability}`, () => {
    const cluster = new SimCluster({ seed: 1, hasLog: true, types: ["register"] });
    cluster.network.lacking.set("n3", [ability]);
    cluster.startAll();
    settle(cluster);
    const create = (name: string, ...fields: string[]) =>
      propose(cluster, "n1", { kind: "alter", changes: [{ kind: "create-index", bucket: "register", name, fields }] });
    assert.equal(create("plain", "tags").kind, "done");
    assert.match(JSON.stringify(create("each", field)), /0\.4\.0 .* an earlier release runs on n3/);
    settle(cluster);
    assert.deepEqual(requiredAbilitiesIn(cluster.storage("n1")), ["feed"]);
    cluster.network.lacking.clear();
    assert.equal(create("each", field).kind, "done");
    settle(cluster);
    assert.deepEqual(requiredAbilitiesIn(cluster.storage("n2")), [ability, "feed"].sort());
  });
}

test("the progress that release 0.3.0 has stored counts only for an index without an array or a type", () => {
  const counts = (...fields: string[]): boolean =>
    definitionOf({ number: 1, bucket: "b", name: "i", fields, parsedFields: [] }) === JSON.stringify([1, "b", fields]);
  assert.deepEqual([counts("tags"), counts("tags[]"), counts(TYPED)], [true, false, false]);
});

test("a typed index bars earlier releases from the store, even without a table", () => {
  assert.ok(formatFor("typed-indexes") > formatFor("id-pages"));
});
