/** Batches and lists of keys and cells, against fake nodes that fail as each test needs. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";
import type { MurmurClient, MurmurError } from "../../src/client/client.js";
import { CLIENT_LIMITS } from "../../src/client/limits.js";
import { Deadline, eventually } from "../eventually.js";
import { CONTEXT, FakeCluster, type FakeNode, problem, reply } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";

let cluster: FakeCluster;
let world: SimWorld;
let db: MurmurClient;

beforeEach(async () => {
  cluster = await FakeCluster.start(2);
  world = new SimWorld();
  db = world.client({ nodes: cluster.urls });
});
afterEach(async () => {
  await db.close();
  await cluster.stop();
});

const base64 = (text: string) => Buffer.from(text).toString("base64");

function allRespondWith(instead: FakeCluster["nodes"][number]["instead"]): void {
  for (const node of cluster.nodes) node.instead = instead;
}

test("each item of a batch has its own result: a value, siblings, not found or an error", async () => {
  const results = [
    { status: 200, value: base64("[1]"), contentType: "application/json", context: CONTEXT },
    { status: 404, code: "not-found", context: CONTEXT },
    { status: 300, siblings: [{ value: base64("a"), contentType: "text/plain" }], context: CONTEXT },
    { status: 504, code: "timeout", detail: "1 of 2", required: 2, received: 1, mayHaveApplied: false },
    { status: 204, context: CONTEXT },
    { status: 504, code: "timeout", detail: "1 of 2", mayHaveApplied: true },
  ];
  allRespondWith((_asked, response) => reply(response, 200, { results }));
  const { reads, writes } = await db.batch({
    reads: ["a", "b", "c", "d"].map((key) => ({ bucket: "b", key })),
    writes: [
      { bucket: "b", key: "e", value: "text", ttl: 1000 },
      { bucket: "b", key: "f", delete: true, context: CONTEXT, stamp: 1_700_000_000_000_000 },
    ],
    merge: "never",
    consistency: { read: "ONE", write: 2 },
    timeoutMs: 1000,
  });
  const [found, absent, several, late] = reads;
  const whole = { contentType: undefined, siblings: [], context: CONTEXT, ok: true };
  assert.deepEqual(found, { ...whole, found: true, value: [1], values: [[1]], contentType: "application/json" });
  assert.deepEqual(absent, { ...whole, found: false, value: undefined, values: [] });
  const siblings = [{ value: "a", contentType: "text/plain" }];
  assert.deepEqual(several, { ...whole, found: true, value: undefined, values: ["a"], siblings });
  const errorOf = (item: { ok: boolean; error?: MurmurError } | undefined) => {
    const { name, code, received, mayHaveApplied } = (item as { error: MurmurError }).error;
    return [name, code, received, mayHaveApplied];
  };
  assert.deepEqual(errorOf(late), ["TimeoutError", "timeout", 1, false]);
  assert.deepEqual(writes[0], { ok: true, context: CONTEXT });
  assert.deepEqual(errorOf(writes[1]), ["TimeoutError", "timeout", undefined, true]);
  const [asked] = cluster.asked;
  const { timeoutMs, ...body } = JSON.parse(String(asked?.body));
  assert.ok(timeoutMs > 900 && timeoutMs < 1000);
  assert.deepEqual(body, {
    reads: ["a", "b", "c", "d"].map((key) => ({ bucket: "b", key })),
    writes: [
      { bucket: "b", key: "e", value: base64("text"), contentType: "text/plain; charset=utf-8", ttl: "1000ms" },
      { bucket: "b", key: "f", delete: true, context: CONTEXT, stamp: 1_700_000_000_000_000 },
    ],
    merge: "never",
    r: "ONE",
    w: 2,
  });
});

test("writes of a batch have conditions, and one that fails names the version that it has met", async () => {
  const results = [{ status: 412, code: "precondition-failed", detail: "no", context: CONTEXT }, { status: 204 }];
  const bodies: unknown[] = [];
  allRespondWith(({ body }, response) => {
    bodies.push(JSON.parse(String(body)));
    return reply(response, 200, { results });
  });
  const { writes } = await db.batch({
    writes: [
      { bucket: "b", key: "e", value: "text", ifAbsent: true },
      { bucket: "b", key: "f", delete: true, version: "v1", fence: 3 },
    ],
  });
  const [{ writes: sent }] = bodies as [{ writes: Record<string, unknown>[] }];
  assert.deepEqual(
    sent.map(({ ifAbsent, ifVersion, fence }) => [ifAbsent, ifVersion, fence]),
    [
      [true, undefined, undefined],
      [undefined, "v1", 3],
    ],
  );
  const [failed] = writes;
  assert.ok(failed?.ok === false && failed.version === CONTEXT);
  assert.deepEqual([failed.error.code, failed.error.mayHaveApplied], ["precondition-failed", false]);
});

test("items of a batch may be cells, and their contexts are kept apart from those of their keys", async () => {
  const results = [
    { status: 404, context: CONTEXT },
    { status: 204, context: CONTEXT },
    { status: 204, context: CONTEXT },
    { status: 200, value: base64('{"value":1}'), contentType: "application/json", context: CONTEXT },
    { status: 204, context: CONTEXT },
  ];
  allRespondWith((_asked, response) => reply(response, 200, { results }));
  const cell = (sort: string) => ({ bucket: "rows", key: "k", sort });
  await db.batch({
    reads: [cell("1")],
    writes: [
      { ...cell("2"), value: "text" },
      { ...cell("3"), delete: true },
      { ...cell("ä b"), op: { add: 1 } },
      { bucket: "rows", key: "whole", value: "text" },
    ],
    readRepair: "never",
  });
  const body = JSON.parse(String(cluster.asked[0]?.body));
  assert.equal(body.readRepair, "never");
  const sorts = [...body.reads, ...body.writes].map(({ sort }) => sort);
  assert.deepEqual(sorts, ["1", "2", "3", "ä b", undefined]);
  allRespondWith(() => false);
  const contextSentFor = async (key: string) => {
    for (const node of cluster.nodes) node.asked.length = 0;
    await db.bucket("rows").put(key, "text");
    return cluster.asked[0]?.headers["murmur-context"];
  };
  // Until the client has learned the cluster, it sends no contexts.
  await eventually(async () => (await contextSentFor("whole")) !== undefined);
  assert.equal(await contextSentFor("k"), undefined);
  const wrong = db.batch({ reads: [cell("")] });
  await assert.rejects(wrong, { name: "BadRequestError", message: /a sort key is a string that is not empty/ });
});

test("a call with a long timeout sends nodes no more than the longest timeout that they accept", async () => {
  allRespondWith((_asked, response) =>
    reply(response, 200, { results: [{ status: 404, context: CONTEXT }], keys: [] }),
  );
  await db.batch({ reads: [{ bucket: "b", key: "k" }], timeoutMs: 300_000 });
  await db.bucket("b").keys({ timeoutMs: 300_000 });
  allRespondWith(() => false);
  await db.bucket("b").get("k", { timeoutMs: 300_000 });
  const batch = cluster.asked.find(({ method }) => method === "POST");
  assert.equal(JSON.parse(String(batch?.body)).timeoutMs, CLIENT_LIMITS.serverTimeoutMsMax);
  const timeouts = cluster.asked.filter(({ method }) => method === "GET").map(({ query }) => query.get("timeout"));
  assert.deepEqual(timeouts, Array(2).fill(`${CLIENT_LIMITS.serverTimeoutMsMax}ms`));
});

test("a batch of reads is repeated at another node; one with writes only if nothing was applied", async () => {
  const read = { reads: [{ bucket: "b", key: "k" }] };
  const write = { writes: [{ bucket: "b", key: "k", value: 1 }] };
  const bad = cluster.nodes[0] as FakeCluster["nodes"][number];
  const good = cluster.nodes[1] as FakeCluster["nodes"][number];
  good.instead = (_asked, response) => reply(response, 200, { results: [{ status: 204, context: CONTEXT }] });
  const untilBadIsAsked = async (call: () => Promise<unknown>) => {
    bad.asked.length = 0;
    for (const deadline = new Deadline(); bad.asked.length === 0; deadline.check()) {
      // After a failure, the client prefers the other node for a while.
      world.pass(CLIENT_LIMITS.unavailableRestMs);
      await call();
    }
  };
  bad.instead = (_asked, response) => response.destroy() !== undefined;
  await untilBadIsAsked(() => db.batch(read));
  await assert.rejects(
    untilBadIsAsked(() => db.batch(write)),
    { name: "ConnectionError", mayHaveApplied: true },
  );
  bad.instead = (_asked, response) => problem(response, 503, "overloaded");
  await untilBadIsAsked(() => db.batch(write));
});

test("after an error that is not the node's fault, the node still gets requests", async () => {
  const [first, second] = cluster.nodes as [FakeNode, FakeNode];
  second.instead = ({ method }, response) => method === "POST" && reply(response, 200, { results: [] });
  const asksFirst = async (deed: FakeNode["instead"], signal?: AbortSignal) => {
    first.instead = (asked, response) => asked.method === "POST" && deed(asked, response);
    first.asked.length = 0;
    for (const deadline = new Deadline(); first.asked.length === 0; deadline.check())
      await db.batch(signal === undefined ? {} : { signal }).catch(() => {});
    second.asked.length = 0;
    first.asked.length = 0;
    await db.bucket("b").get("k");
    return first.asked.length === 1;
  };
  const limits = { unavailableRestMs: 60_000 };
  // Once the client has learned the ring, all requests about a key go to the first node.
  const begin = async () => {
    await db.close();
    cluster.lookedAt = 0;
    db = world.client({ nodes: cluster.urls, hedge: "never", limits });
    const isFirst = () => asksFirst((_asked, response) => reply(response, 200, { results: [] }));
    await eventually(async () => (await isFirst()) && (await isFirst()) && cluster.lookedAt >= 2);
  };
  await begin();
  for (const [status, code] of [
    [400, "bad-request"],
    [413, "too-large"],
    [422, "id-reused"],
    [504, "timeout"],
  ] as const) {
    assert.ok(await asksFirst((_asked, response) => problem(response, status, code)), code);
  }
  const stop = new AbortController();
  assert.ok(await asksFirst(() => stop.abort() === undefined, stop.signal), "aborted by the caller");
  for (const code of ["unavailable", "clock-skew", "draining"]) {
    await begin();
    assert.ok(!(await asksFirst((_asked, response) => problem(response, 503, code))), code);
  }
});

test("Retry-After is kept, and if the call has no time for it, it fails at once", async () => {
  cluster.isKnown = false;
  const [only] = cluster.nodes as [FakeCluster["nodes"][number]];
  await db.close();
  db = world.client({ nodes: [only.url] });
  only.instead = (_asked, response) => problem(response, 503, "overloaded", {}, { "Retry-After": "1" });
  const calls = [
    () => db.batch({ reads: [{ bucket: "b", key: "k" }] }),
    () => db.batch({ writes: [{ bucket: "b", key: "k", value: 1 }] }),
    () => db.bucket("b").keys(),
    () => db.bucket("b").range("k"),
    () => db.bucket("b").deleteCells("k"),
  ];
  for (const call of calls) {
    only.asked.length = 0;
    const refused = assert.rejects(call(), { name: "OverloadedError" });
    await eventually(() => world.timers.includes(1000));
    assert.equal(only.asked.length, 1);
    await world.passing(1000, refused);
    // A third request would be sent after two seconds, which is the end of the call.
    assert.equal(only.asked.length, 2);
  }
});

test("a batch ends at its deadline, when its caller aborts it, or when the client is closed", async () => {
  allRespondWith(() => true);
  const write = { writes: [{ bucket: "b", key: "k", value: 1 }] };
  const late = db.batch({ ...write, timeoutMs: 200 });
  await eventually(() => cluster.asked.length >= 1);
  await assert.rejects(world.passing(200, late), { name: "TimeoutError", mayHaveApplied: true });
  const stop = new AbortController();
  const aborted = db.batch({ ...write, signal: stop.signal });
  await eventually(() => cluster.asked.length >= 2);
  stop.abort(new Error("no longer wanted"));
  await assert.rejects(aborted, /no longer wanted/);
  const closed = assert.rejects(db.batch(write), { name: "ClosedError", mayHaveApplied: true });
  await eventually(() => cluster.asked.length >= 3);
  await db.close();
  await closed;
  await assert.rejects(db.batch(write), { name: "ClosedError" });
});

test("cells are deleted page by page, and the error says whether cells may have been deleted", async () => {
  const rows = db.bucket("rows");
  allRespondWith((_asked, response) => reply(response, 200, { deleted: 2, next: "b" }));
  assert.deepEqual(await rows.deleteCells("k", { from: "a b", limit: 2, consistency: "ALL" }), {
    deleted: 2,
    next: "b",
  });
  const [asked] = cluster.asked;
  assert.deepEqual([asked?.method, asked?.path], ["DELETE", "/v1/buckets/rows/partitions/k"]);
  assert.deepEqual([asked?.query.get("from"), asked?.query.get("limit"), asked?.query.get("w")], ["a b", "2", "ALL"]);
  allRespondWith((_asked, response) => reply(response, 200, { deleted: 0, next: null }));
  assert.deepEqual(await rows.deleteCells("k"), { deleted: 0, next: undefined });
  allRespondWith((_asked, response) => problem(response, 504, "timeout", { mayHaveApplied: true }));
  await assert.rejects(rows.deleteCells("k"), { name: "TimeoutError", mayHaveApplied: true });
  allRespondWith((_asked, response) => reply(response, 200, {}));
  await assert.rejects(rows.deleteCells("k"), { code: "bad-answer", mayHaveApplied: true });
});

test("requests that are not valid are refused before they are sent, and responses that are not valid are errors", async () => {
  await assert.rejects(db.batch({ reads: [{ bucket: "b", key: "" }] }), { name: "BadRequestError" });
  await assert.rejects(db.batch({ reads: [{ bucket: "/", key: "k" }] }), { name: "BadRequestError" });
  for (const half of [{ from: "a\ud800" }, { to: "\udc00" }]) {
    const says = { name: "BadRequestError", message: /(from|to) has half of a surrogate pair/ };
    await assert.rejects(db.bucket("rows").deleteCells("k", half), says);
    await assert.rejects(db.bucket("rows").range("k", half), says);
  }
  const sums = [1, Number.NaN].map((by) => ({ bucket: "b", key: `${by}`, op: { add: by } }));
  const says = { name: "BadRequestError", message: /: writes\[1\]\.op\.add is NaN/ };
  await assert.rejects(db.batch({ writes: sums }), says);
  await assert.rejects(db.batch({ readRepair: new Map() as never }), {
    name: "BadRequestError",
    message: /: readRepair is a Map/,
  });
  await assert.rejects(db.bucket("b").keys({ limit: 0 }), { name: "BadRequestError", message: /limit/ });
  assert.equal(cluster.asked.length, 0);
  allRespondWith((_asked, response) => reply(response, 200, {}));
  const read = { bucket: "b", key: "k" };
  const write = { bucket: "b", key: "k", delete: true } as const;
  await assert.rejects(db.batch({ reads: [read] }), { code: "bad-answer", mayHaveApplied: false });
  await assert.rejects(db.batch({ writes: [write] }), { code: "bad-answer", mayHaveApplied: true });
  allRespondWith((_asked, response) =>
    reply(response, 200, { results: [{ status: 200 }, { status: 500, code: "internal" }, { status: 200 }] }),
  );
  const { reads, writes } = await db.batch({ reads: [read], writes: [write, { ...write, key: "l" }] });
  const errors = [...reads, ...writes].map((each) => (each.ok ? [] : [each.error.code, each.error.mayHaveApplied]));
  assert.deepEqual(errors, [
    ["bad-answer", false],
    ["internal", true],
    ["bad-answer", true],
  ]);
  for (const text of ["null", '"results"']) {
    allRespondWith((_asked, response) => response.end(text) !== undefined);
    await assert.rejects(db.batch({ writes: [write] }), { name: "MurmurError", mayHaveApplied: true });
  }
  allRespondWith((_asked, response) => reply(response, 200, {}));
  await assert.rejects(db.bucket("b").keys(), { code: "bad-answer" });
  allRespondWith((_asked, response) => problem(response, 400, "bad-request"));
  await assert.rejects(db.bucket("b").keys({ after: "x" }), { name: "BadRequestError", message: /as told/ });
});

test("the options of a batch may be a second argument, and a level under another name is refused", async () => {
  allRespondWith((_asked, response) => reply(response, 200, { results: [{ status: 204, context: CONTEXT }] }));
  const writes = [{ bucket: "b", key: "k", value: 1 }];
  await db.batch({ writes, consistency: undefined }, { consistency: "ALL", timeoutMs: 9000 });
  const { w, timeoutMs } = JSON.parse(String(cluster.asked[0]?.body));
  assert.deepEqual([w, timeoutMs > 2000], ["ALL", true]);
  const reason = new Error("no longer wanted");
  await assert.rejects(db.batch({ writes }, { signal: AbortSignal.abort(reason) }), reason);
  for (const [call, message] of [
    [() => db.batch({ writes, consistency: { w: "ALL" } as object }), /there is no "w"; .* write: 'ALL'/],
    [() => db.batch({ writes }, { consistency: { writes: "ALL" } as object }), /there is no "writes"/],
    [() => db.batch({ writes, consistency: "ALL" }, { consistency: "ONE" }), /consistency is in both arguments/],
    [() => db.batch({ writes }, "ALL" as never), /options such as/],
  ] as const) {
    await assert.rejects(call, { name: "BadRequestError", message });
  }
  assert.equal(cluster.asked.length, 1);
});

test("values has all values of a key or a cell: none, one or several", async () => {
  const [pen, ink] = ["pen", "ink"].map((text) => ({ value: base64(text), contentType: "text/plain" }));
  const cells = [
    { sort: "a", context: CONTEXT, ...pen },
    { sort: "b", context: CONTEXT, siblings: [pen, ink] },
  ];
  const carts = db.bucket("carts");
  assert.deepEqual((await carts.get("ada")).values, []);
  await carts.put("ada", "pen");
  assert.deepEqual((await carts.get<string>("ada")).values satisfies readonly string[], ["pen"]);
  allRespondWith((_asked, response) => reply(response, 300, { siblings: [pen, ink] }, { "Murmur-Context": CONTEXT }));
  const { values, siblings } = await carts.get<string>("ada");
  assert.deepEqual(
    [values, siblings.map(({ value }) => value.length)],
    [
      ["pen", "ink"],
      [3, 3],
    ],
  );
  await assert.rejects(carts.get("ada", { single: true }), { values });
  allRespondWith((_asked, response) => reply(response, 200, { cells }));
  const page = await carts.range<string>("ada");
  assert.deepEqual(
    page.cells.map((cell) => cell.values),
    [["pen"], ["pen", "ink"]],
  );
});
