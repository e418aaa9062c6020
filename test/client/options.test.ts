/** Misspelt and undefined options. option-meanings.test.ts goes through all calls with the options of others. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";
import type { BatchOptions, MurmurClient } from "../../src/client/client.js";
import { FakeCluster, reply } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";

let cluster: FakeCluster;
let db: MurmurClient;
const warnings: string[] = [];
const onWarning = ({ name, message }: Error) => {
  if (name === "MurmurWarning") warnings.push(message);
};

beforeEach(async () => {
  warnings.length = 0;
  process.on("warning", onWarning);
  cluster = await FakeCluster.start(1);
  db = new SimWorld().client({ nodes: cluster.urls });
});
afterEach(async () => {
  process.off("warning", onWarning);
  await db.close();
  await cluster.stop();
});

/** Passes options that the types do not allow, as a program without types may do. */
const untyped = <Options>(options: object) => options as Options;

test("a call that removes something is refused if it has an unknown option, and nothing is sent", async () => {
  const bucket = db.bucket("b");
  const write = { bucket: "b", key: "k" };
  const table: [() => Promise<unknown>, RegExp][] = [
    [
      () => bucket.deleteCells("k", untyped({ until: "2026" })),
      /deleteCells: unknown option "until"; it takes from, to/,
    ],
    [() => bucket.deleteCells("k", untyped({ form: "2026" })), /unknown option "form"; did you mean from\?/],
    [() => bucket.deleteCells("k", untyped({ until: undefined })), /unknown option "until"/],
    [() => bucket.deleteCells("k", untyped({ to: undefined })), /to is undefined, and all cells would be deleted/],
    [() => bucket.deleteCells("k", untyped({ to: null })), /to is a string, not null/],
    [() => bucket.delete("k", untyped({ contxt: "AQ" })), /delete: unknown option "contxt"; did you mean context\?/],
    [() => bucket.removeFrom("k", "a", untyped({ contxt: "AQ" })), /did you mean context\?/],
    [() => bucket.editMap("k", { maps: { m: { remove: ["a"] } } }, untyped({ contxt: "AQ" })), /mean context\?/],
    [() => db.batch(untyped({ writes: [{ ...write, delete: true, contxt: "AQ" }] })), /writes\[0\]: .* mean context\?/],
    [() => bucket.deleteCells("k", untyped({ sort: "a" })), /unknown option "sort"/],
    [() => db.batch(untyped({ writes: [{ ...write, op: { remove: ["a"] }, contxt: "AQ" }] })), /mean context\?/],
    [() => db.batch(untyped({ writes: [{ ...write, delete: true }], partal: false })), /did you mean partial\?/],
  ];
  for (const [call, message] of table) await assert.rejects(call, { name: "BadRequestError", message });
  assert.deepEqual(cluster.asked, []);
});

test("options that cannot change what a delete removes are allowed, so that one object may serve all calls", async () => {
  class SharedOptions {
    readonly consistency = "ALL";
    readonly ttl = "60s";
    readonly hedge = "never";
    readonly from = undefined;
  }
  // In a class that was compiled for an old engine, methods are enumerable.
  Object.defineProperty(SharedOptions.prototype, "clone", { enumerable: true, value: () => new SharedOptions() });
  const bucket = db.bucket("b");
  const options = Object.freeze(new SharedOptions());
  await bucket.put("k", 1, untyped(options));
  await bucket.get("k", untyped(options));
  await bucket.delete("k", untyped(options));
  assert.deepEqual(
    cluster.asked.map(({ method }) => method),
    ["PUT", "GET", "DELETE"],
  );
  await new Promise((resolve) => setImmediate(resolve));
  assert.deepEqual(warnings, []);
});

test("a read and a write refuse a name that is not ours, and a write refuses to merge", async () => {
  const users = db.bucket("users");
  const write = { bucket: "users", key: "a", value: 1 };
  const table: [() => Promise<unknown>, RegExp][] = [
    [() => users.put("a", 1, untyped({ timeoutMS: 100 })), /unknown option "timeoutMS"; did you mean timeoutMs\?/],
    [() => users.get("a", untyped({ hegde: "never" })), /unknown option "hegde"; did you mean hedge\?/],
    [() => users.range("a", untyped({ path: () => "/v1/buckets/b" })), /unknown option "path"/],
    [() => users.put("a", 1, untyped({ dryRun: false })), /unknown option "dryRun"/],
    [() => users.put("a", 1, untyped({ merge: true })), /"merge"; .* a put replaces the whole value/],
    [() => users.update("a", () => 1, untyped({ merge: true })), /"merge"/],
    [() => users.put("a", 1, untyped({ token: 7 })), /"token"; did you mean fence\?/],
    [() => db.batch(untyped({ writes: [write], merge: true })), /merge is true/],
    [() => db.batch(untyped({ writes: [{ ...write, merge: true }] })), /writes\[0\]: unknown option "merge"/],
    [() => db.batch(untyped({ writes: [write], checks: [] })), /unknown option "checks"/],
    [() => db.transact(untyped({ writes: [{ ...write, merge: true }] })), /"merge"/],
    [() => db.transaction((tx) => tx.put("users", "a", 1, untyped({ merge: true }))), /"merge"/],
    [() => db.transaction(() => 1, untyped({ consistency: "ALL" })), /a transaction always works at QUORUM/],
  ];
  for (const [call, message] of table) await assert.rejects(call, { name: "BadRequestError", message });
  assert.deepEqual(cluster.asked, []);
});

test("in a write of a batch, fields without a value are ignored", async () => {
  const sent: unknown[] = [];
  cluster.node("n1").instead = ({ body }, response) => {
    const { writes } = JSON.parse(String(body));
    sent.push(...writes);
    return reply(response, 200, { results: writes.map(() => ({ status: 204, context: "AQ" })) });
  };
  const at = (key: string) => ({ bucket: "b", key });
  const put = { value: "bmV3", contentType: "text/plain; charset=utf-8" };
  await db.batch(
    untyped({
      writes: [
        { ...at("1"), value: "new", delete: undefined, op: undefined },
        { ...at("2"), value: "new", delete: false },
        { ...at("3"), value: "new", delete: null, op: null },
        { ...at("4"), op: { add: 1 }, delete: undefined, value: undefined },
        { ...at("5"), delete: true, value: undefined, op: undefined },
      ],
    }),
  );
  assert.deepEqual(sent, [
    { ...at("1"), ...put },
    { ...at("2"), ...put },
    { ...at("3"), ...put },
    { ...at("4"), op: { add: 1 } },
    { ...at("5"), delete: true },
  ]);
});

test("a write of a batch with two actions, or with none, is refused", async () => {
  const table: [object, RegExp][] = [
    [{ delete: true, value: "new" }, /writes\[1\] has delete and value; it takes one of them/],
    [{ delete: true, value: null }, /has delete and value/],
    [{ delete: true, op: { add: 1 } }, /has delete and op/],
    [{ value: 1, op: { add: 1 } }, /has op and value/],
    [{ delete: true, ttl: "1s" }, /writes\[1\]\.ttl: a delete has none/],
    [{ delete: "false" }, /writes\[1\]\.delete takes true or false, not "false"/],
    [{ delete: false }, /writes\[1\] does nothing; give it a value, an op, or delete: true/],
    [{}, /writes\[1\] does nothing/],
  ];
  for (const [write, message] of table) {
    const writes = [
      { bucket: "b", key: "good", value: 1 },
      { bucket: "b", key: "k", ...write },
    ];
    await assert.rejects(db.batch(untyped<BatchOptions>({ writes })), { name: "BadRequestError", message });
  }
  assert.deepEqual(cluster.asked, []);
});

test("an increment with a stamp is not repeated, because increments have no stamps", async () => {
  let asked = 0;
  cluster.node("n1").instead = (_asked, response) => {
    asked++;
    return response.destroy() !== undefined;
  };
  const write = { bucket: "b", key: "k", op: { add: 1 }, stamp: 1_700_000_000_000_000 };
  await assert.rejects(db.batch({ writes: [write] }), { mayHaveApplied: true });
  assert.equal(asked, 1);
});
