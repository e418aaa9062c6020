/** What a rewind makes of single records: which parts it shows, and which states are its own unfinished work. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { ClusterStatus } from "../../src/api/reports/reports.js";
import { Cluster } from "../../src/cli/connection/cluster.js";
import type { OpBody } from "../../src/cli/export/exported.js";
import type { Address } from "../../src/cli/export/from-cluster.js";
import { type Content, correctionsOf, isHalfCorrected } from "../../src/cli/rewind/corrections.js";
import { differencesOf, differencesText } from "../../src/cli/rewind/differences.js";
import { LiveBucket } from "../../src/cli/rewind/live-bucket.js";
import { FakeNode, reply } from "./harness.js";

const count = (add: number, expiresAt?: string): Content[] => [{ op: JSON.stringify({ add }), expiresAt }];
const put = (value: string | Buffer, contentType = "text/plain", expiresAt?: string): Content => ({
  value: Buffer.from(value),
  contentType,
  expiresAt,
});
const json = (value: unknown) => put(JSON.stringify(value), "application/json");
const op = (value: unknown): Content[] => [{ op: JSON.stringify(value) }];
const dateless = (value: unknown): Content[] => [{ op: JSON.stringify(value), expiresAt: undefined }];
const shown = (present: Content[], past: Content[]) => differencesText(differencesOf(present, past));
const PADDING = "x".repeat(100);

test("of two documents, each member that differs is shown, wherever it stands", () => {
  const order = { id: PADDING, total: 4711, address: { street: PADDING, zip: "10115" }, note: "gift" };
  const damaged = { id: PADDING, total: 0, address: { street: PADDING, zip: null }, extra: true };
  assert.equal(
    shown([json(damaged)], [json(order)]),
    'total: 0 -> 4711; address.zip: null -> "10115"; extra: true -> (none); note: (none) -> "gift"',
  );
  const [a, b] = ["9007199254740993", "9007199254740992"].map((id) => put(`{"a":"${PADDING}","id":${id}}`));
  assert.equal(shown([a as Content], [b as Content]), "id: 9007199254740993 -> 9007199254740992");
});

test("of two sets or lists, the elements that only one has are shown, and the rest is counted", () => {
  const elements = Array.from({ length: 100 }, (_, index) => `e${index}`);
  assert.equal(shown(op({ add: elements.slice(0, -1) }), op({ add: elements })), 'add.*: (none) -> "e99"');
  assert.match(shown(op({ add: elements.slice(20) }), op({ add: elements })), /"e7"; and 12 other parts$/);
  assert.match(shown([json([PADDING, 1, 2])], [json([PADDING, 2, 1])]), /^…x+",1,2\] -> …x+",2,1\]$/);
});

test("of texts and bytes, the place of the first difference is shown", () => {
  assert.match(shown([put(`${PADDING}bad${PADDING}`)], [put(`${PADDING}good`)]), /^…x{16}badx+… -> …x{16}good$/);
  const emoji = "😀".repeat(50);
  assert.match(shown([put(`${emoji}😁`)], [put(`${emoji}😂`)]), /^…😀+😁 -> …😀+😂$/u);
  assert.equal(shown([put(Buffer.of(255, 1))], [put(Buffer.of(255, 2))]), "0xff01 -> 0xff02");
});

test("a type, an expiry or one sibling may be all that differs", () => {
  assert.equal(shown([put("1")], [json(1)]), "(type): text/plain -> application/json");
  const expiring = put("1", "text/plain", "2999-01-01T00:00:00Z");
  assert.equal(shown([expiring], [put("1")]), "(expiry): 2999-01-01T00:00:00Z -> (none)");
  assert.equal(shown([put("book")], [put("book"), put("pen")]), "(none) -> pen");
});

test("only the exact result of a correction's first writes is half corrected", () => {
  const past = op({ set: { name: "ada" }, counters: { visits: 3 } });
  const damaged = op({ set: { name: "bad", junk: 1 }, counters: { visits: 9 } });
  const isHalf = (present: unknown) => isHalfCorrected("map", op(present), damaged, past);
  const counters = { visits: 9 };
  assert.ok(isHalf({ set: { name: "bad" }, counters }));
  assert.ok(!isHalf({ set: { name: "bad" } }));
  assert.ok(!isHalf({ set: { name: "bad" }, counters: { visits: 10 } }));
  assert.ok(!isHalf({ set: { name: "newer" }, counters }));
  assert.ok(!isHalf({ set: { name: "bad", later: 1 }, counters }));
  assert.ok(!isHalf({ set: { name: "bad", junk: 1 }, counters }));
  assert.ok(!isHalf({}));

  assert.ok(isHalfCorrected("set", [], op({ add: ["b"] }), op({ add: ["a"] })));
  assert.ok(!isHalfCorrected("set", op({ add: ["c"] }), op({ add: ["b"] }), op({ add: ["a"] })));
  assert.ok(!isHalfCorrected("set", [], op({ add: ["a"] }), op({ add: ["a", "b"] })));
  const siblings = [put("book"), put("pen")];
  assert.ok(isHalfCorrected("siblings", [put("book")], [put("bad")], siblings));
  assert.ok(!isHalfCorrected("siblings", [put("pen")], [put("bad")], siblings));
  assert.ok(!isHalfCorrected("siblings", [], [put("bad")], siblings));
});

test("a counter of a map gets its difference, and is never removed in order to be written again", () => {
  const past = op({
    set: { empty: {} },
    counters: { visits: 3 },
    maps: { counting: { counters: { n: 1 } }, plain: { set: { a: 1 } } },
  });
  const counting = { set: { junk: 1 }, counters: { n: 5 } };
  const damaged = op({ counters: { visits: 9, junk: 1 }, maps: { counting, plain: { set: { a: 2 } } } });
  assert.deepEqual(correctionsOf("map", damaged, past), [
    ...dateless({ remove: ["junk", "plain"], maps: { counting: { remove: ["junk"] } } }),
    ...dateless({ set: { empty: {} }, maps: { plain: { set: { a: 1 } } } }),
    ...dateless({ counters: { visits: -6 }, maps: { counting: { counters: { n: -4 } } } }),
  ]);
  const afterRemoval = op({ counters: { visits: 9 }, maps: { counting: { counters: { n: 5 } } } });
  assert.ok(isHalfCorrected("map", afterRemoval, damaged, past));

  const [lowest, highest] = [-1, 1].map((sign) => ({ counters: { n: sign * Number.MAX_SAFE_INTEGER } }));
  assert.deepEqual(correctionsOf("map", op(lowest), op(highest)), [
    ...dateless({ remove: ["n"] }),
    ...dateless(highest),
  ]);
});

test("a count that one increment cannot correct gets several", () => {
  const most = Number.MAX_SAFE_INTEGER;
  assert.deepEqual(correctionsOf("counter", count(-5), count(most)), [...count(most), ...count(5)]);
});

test("a counter gets its past expiry, by a delete if it has another one now", () => {
  const [soon, later] = [1, 2].map((hours) => new Date(Date.now() + hours * 3_600_000).toISOString());
  assert.deepEqual(correctionsOf("counter", count(7, soon), count(5, soon)), count(-2, soon));
  for (const present of [count(5, later), count(5)]) {
    assert.deepEqual(correctionsOf("counter", present, count(5, soon)), ["delete", ...count(5, soon)]);
    assert.ok(isHalfCorrected("counter", [], present, count(5, soon)));
  }
  assert.deepEqual(correctionsOf("counter", [], count(5, "2020-01-01T00:00:00Z")), []);
  assert.equal(differencesText(differencesOf(count(5), count(5, soon))), `(expiry): (none) -> ${soon}`);
});

test("a set or a map that is larger than a batch is written anew in chunks, and an interruption loses none", () => {
  const expiresAt = new Date(Date.now() + 3_600_000).toISOString();
  const names = Array.from({ length: 5000 }, (_, index) => `${index}`.padEnd(1000, "x"));
  const wholes = { set: { add: names }, map: { set: Object.fromEntries(names.map((name) => [name, 1])) } };
  const namesIn = ({ op }: OpBody) => JSON.parse(op).add ?? Object.keys(JSON.parse(op).set);
  for (const [type, whole] of Object.entries(wholes)) {
    const past = [{ op: JSON.stringify(whole), expiresAt }];
    const [first, ...chunks] = correctionsOf(type, op(whole), past) as ["delete", OpBody, ...OpBody[]];
    assert.equal(first, "delete");
    assert.ok(chunks.every((chunk) => chunk.op.length < 2 ** 21 && chunk.expiresAt === expiresAt));
    assert.deepEqual(chunks.flatMap(namesIn), names);

    assert.deepEqual(correctionsOf(type, [], past), chunks);
    for (const damaged of [op(whole), []]) assert.ok(isHalfCorrected(type, [chunks[0]], damaged, past));
    const foreign = { op: type === "set" ? '{"add":["new"]}' : '{"set":{"new":1}}', expiresAt };
    assert.ok(!isHalfCorrected(type, [foreign], op(whole), past));
  }
});

test("one field of a map that is larger than a batch is written anew in chunks too", () => {
  const expiresAt = new Date(Date.now() + 3_600_000).toISOString();
  const names = Array.from({ length: 5000 }, (_, index) => `${index}`.padEnd(1000, "x"));
  const mapWith = (add: readonly string[]) => ({ maps: { inner: { sets: { large: { add } } } } });
  const past = [{ op: JSON.stringify(mapWith(names)), expiresAt }];
  const damaged = op(mapWith(names));

  const [first, ...chunks] = correctionsOf("map", damaged, past) as ["delete", OpBody, ...OpBody[]];
  assert.equal(first, "delete");
  assert.ok(chunks.every((chunk) => chunk.op.length < 2 ** 21));
  assert.deepEqual(
    chunks.flatMap((chunk) => JSON.parse(chunk.op).maps.inner.sets.large.add),
    names,
  );

  const isHalf = (add: readonly string[]) =>
    isHalfCorrected("map", [{ op: JSON.stringify(mapWith(add)), expiresAt }], damaged, past);
  assert.ok(isHalf(names.slice(0, 2500)));
  assert.ok(!isHalf([...names.slice(0, 2500), "new"]));
  assert.ok(!isHalf(names.slice(1)));
});

test("a correction that has timed out is sent again only while the record is still damaged", async (context) => {
  const node = await FakeNode.start();
  context.after(() => node.stop());
  for (const key of ["quiet", "busy"])
    node.keys.set(`users/${key}`, { value: Buffer.from("bad"), contentType: "text/plain" });
  node.instead = ({ path, body }, response) => {
    const reads: Address[] = path === "/v1/batch" ? JSON.parse(String(body)).reads : [];
    const values = reads.map(({ key }) => node.keys.get(`users/${key}`)?.value.toString("base64"));
    const results = values.map((value) => ({ status: 200, value, contentType: "text/plain" }));
    return reads.length > 0 && reply(response, 200, { results });
  };
  const tried = new Set<string>();
  node.onBatchItem = ({ key }) => {
    if (tried.has(key)) return undefined;
    tried.add(key);
    if (key === "busy") node.keys.set("users/busy", { value: Buffer.from("later"), contentType: "text/plain" });
    return { status: 504, code: "timeout" };
  };

  const status = { buckets: [], defaults: { type: "register" } } as unknown as ClusterStatus;
  const live = new LiveBucket(new Cluster([node.url], 60_000), status, "users", { consistency: "QUORUM" });
  const records = ["quiet", "busy"].map((key) => ({
    address: { bucket: "users", key },
    past: [put("good")],
    damaged: [put("bad")],
  }));
  const uncorrected = await live.correct(records).finally(() => live.close());
  assert.deepEqual(
    [...node.keys.values()].map(({ value }) => String(value)),
    ["good", "later"],
  );
  assert.deepEqual(
    uncorrected.map(({ record, reason }) => [record.address.key, reason]),
    [["busy", undefined]],
  );
});

test("a map is not deleted if its counters would leave no space to write it anew", async (context) => {
  const node = await FakeNode.start();
  context.after(() => node.stop());
  const [earlier, later] = [1, 2].map((hours) => new Date(Date.now() + hours * 3_600_000).toISOString());
  const edits = new Map(
    Object.entries({ small: 10, large: 2500 }).map(([key, length]) => {
      const counters = Object.fromEntries(Array.from({ length }, (_, index) => [`${index}`.padEnd(1000, "x"), 1]));
      return [key, JSON.stringify({ maps: { inner: { counters } } })];
    }),
  );
  node.instead = ({ path, body }, response) => {
    const reads: Address[] = path === "/v1/batch" ? JSON.parse(String(body)).reads : [];
    const results = reads.map(({ key = "" }) => ({ status: 200, value: "", op: edits.get(key), expiresAt: later }));
    return reads.length > 0 && reply(response, 200, { results });
  };
  const written = new Set<string>();
  node.onBatchItem = ({ key }) => {
    written.add(key);
    return { status: 400, code: "bad-request" };
  };

  const status = { buckets: [], defaults: { type: "map" } } as unknown as ClusterStatus;
  const live = new LiveBucket(new Cluster([node.url], 60_000), status, "pages", { consistency: "QUORUM" });
  const records = [...edits].map(([key, op]) => ({
    address: { bucket: "pages", key },
    past: [{ op, expiresAt: earlier }],
  }));
  const [first] = await live.correct(records).finally(() => live.close());
  assert.deepEqual([...written], ["small"]);
  assert.match(first?.reason ?? "", /too many counters.*--into/);
});

test("a map that is corrected in place is half corrected after any number of its chunks", () => {
  const names = Array.from({ length: 2500 }, (_, index) => `${index}`.padEnd(1000, "x"));
  const fields = (valueAt: (index: number) => number) =>
    Object.fromEntries(names.map((name, index) => [name, valueAt(index)]));

  const counted = (valueAt: (index: number) => number) => op({ counters: fields(valueAt) });
  const isHalf = (valueAt: (index: number) => number) =>
    isHalfCorrected(
      "map",
      counted(valueAt),
      counted(() => 3),
      counted(() => 1),
    );
  assert.ok(isHalf((index) => (index < 2200 ? 1 : 3)));
  assert.ok(!isHalf((index) => (index < 2200 ? 1 : 4)), "an application has counted on");
  assert.ok(!isHalf((index) => (index < 10 ? 1 : 3)), "the first chunk was not written");

  const inner = (set?: object) => op({ maps: { inner: { counters: { n: 2 }, set } } });
  const past = op({ maps: { inner: { counters: { n: 1 } } } });
  assert.ok(isHalfCorrected("map", inner(), inner(fields(() => 1)), past), "the removal has several chunks");
});
