/** Conditions and fencing tokens of writes over HTTP. */
import assert from "node:assert/strict";
import { after, before, beforeEach, test } from "node:test";
import { contextUpTo } from "../../../src/core/crdt/causal-context.js";
import { startEdge, type TestEdge } from "./harness.js";

const LOCK = "/v1/buckets/locks/keys/daily";
const VERSION = { timeUs: 77, actor: 5n };
let edge: TestEdge;

before(async () => {
  edge = await startEdge();
});
after(() => edge.stop());
beforeEach(() => {
  edge.store.readOutcome = {
    ok: true,
    view: { contents: [], context: contextUpTo(VERSION) },
    replicas: [],
    repaired: [],
  };
  edge.store.writeOutcome = undefined;
});

const put = (headers: Record<string, string>, query = "", method = "PUT") =>
  edge.ask(method, LOCK + query, { headers, ...(method === "PUT" ? { body: "x" } : {}) });
const lastCondition = () => edge.store.writes.at(-1)?.condition;

test("the ETag of an answer names its version, and If-Match takes it", async () => {
  const { headers } = await edge.ask("GET", LOCK);
  assert.equal(headers["murmur-fence"], "77");
  const etag = String(headers.etag);
  assert.equal((await put({ "if-match": etag })).status, 204);
  assert.deepEqual(lastCondition(), { kind: "versions", versions: [VERSION] });
  await put({ "if-match": `"other", ${etag}` }, "", "DELETE");
  assert.deepEqual(lastCondition(), { kind: "versions", versions: [VERSION] });
  for (const unknown of [`W/${etag}`, '"x"', "junk"]) {
    await put({ "if-match": unknown });
    assert.deepEqual(lastCondition(), { kind: "versions", versions: [] }, unknown);
  }
  await edge.ask("PUT", "/v1/buckets/locks/keys/other", { body: "x", headers: { "if-match": etag } });
  assert.deepEqual(lastCondition(), { kind: "versions", versions: [] }, "the ETag of another key");
});

test("a read of a batch has the fencing token of its value, in agreed buckets only", async () => {
  const contents = [{ contentType: "text/plain", value: Buffer.from("x"), expiresAtMs: undefined }];
  edge.store.readOutcome = { ok: true, view: { contents, context: contextUpTo(VERSION) }, replicas: [], repaired: [] };
  const body = JSON.stringify({ reads: ["locks", "users"].map((bucket) => ({ bucket, key: "daily" })) });
  const { json } = await edge.ask("POST", "/v1/batch", { body, headers: { "content-type": "application/json" } });
  const fences = (json.results as { fence?: number }[]).map(({ fence }) => fence);
  assert.deepEqual(fences, [77, undefined]);
});

test("If-None-Match: * creates, If-Match: * replaces, and both together are refused", async () => {
  await put({ "if-none-match": "*" });
  assert.deepEqual(lastCondition(), { kind: "absent" });
  await put({ "if-match": "*" });
  assert.deepEqual(lastCondition(), { kind: "present" });
  const refused = [
    { "if-match": "*", "if-none-match": "*" },
    { "if-none-match": '"x"' },
    { "if-unmodified-since": "now" },
  ];
  for (const headers of refused) assert.equal((await put(headers as Record<string, string>)).status, 400);
});

test("412 has the ETag of the present value", async () => {
  const counts = { level: "QUORUM", required: 0, received: 0, alive: 0, mayHaveApplied: false, replicas: [] } as const;
  const context = contextUpTo(VERSION);
  for (const [kind, code] of [
    ["unmet", "precondition-failed"],
    ["fenced", "fenced"],
  ] as const) {
    edge.store.writeOutcome = { ok: false, failure: { ...counts, kind, detail: "no", context } };
    const { status, json, headers } = await put({ "if-none-match": "*" });
    assert.deepEqual([status, json.code, json.mayHaveApplied], [412, code, false]);
    assert.equal(headers.etag, (await edge.ask("GET", LOCK)).headers.etag);
  }
});

test("a fencing token is a number, and other buckets have none", async () => {
  await put({}, "?fence=12");
  assert.equal(edge.store.writes.at(-1)?.fence, 12);
  assert.equal((await put({}, "?fence=-1")).status, 400);
  assert.equal((await put({}, "?ttl=5s")).status, 204);
  const other = await edge.ask("PUT", "/v1/buckets/register/keys/a?fence=1", { body: "x" });
  assert.deepEqual([other.status, other.json.code], [409, "type-mismatch"]);
});

test("writes of a batch have conditions of their own, and 412 names the present version", async () => {
  const batch = (writes: object[]) =>
    edge.ask("POST", "/v1/batch", {
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ writes: writes.map((write) => ({ bucket: "locks", key: "daily", value: "", ...write })) }),
    });
  const { headers } = await edge.ask("GET", LOCK);
  const ifVersion = headers["murmur-context"];
  const done = await batch([
    { ifAbsent: true, fence: 3 },
    { key: "b", ifVersion },
    { key: "c", value: undefined, delete: true, ifAbsent: null, fence: 0 },
  ]);
  assert.equal(done.status, 200, String(done.body));
  assert.deepEqual(
    edge.store.writes.slice(-3).map(({ condition, fence }) => [condition, fence]),
    [
      [{ kind: "absent" }, 3],
      [{ kind: "versions", versions: [] }, undefined],
      [undefined, 0],
    ],
  );
  await batch([{ ifVersion }]);
  assert.deepEqual(lastCondition(), { kind: "versions", versions: [VERSION] });
  const counts = { level: "QUORUM", required: 0, received: 0, alive: 0, mayHaveApplied: false, replicas: [] } as const;
  edge.store.writeOutcome = {
    ok: false,
    failure: { ...counts, kind: "unmet", detail: "no", context: contextUpTo(VERSION) },
  };
  const { results } = (await batch([{ ifAbsent: true }])).json as { results: Record<string, unknown>[] };
  const [{ status, code, context } = {}] = results;
  assert.deepEqual([status, code, context], [412, "precondition-failed", ifVersion]);
});

test("a condition that a batch cannot keep refuses it with its place", async () => {
  const table: [write: object, status: number, detail: RegExp][] = [
    [
      { bucket: "register", ifAbsent: true },
      409,
      /^writes\[0\]\.ifAbsent is for keys of a bucket with `writes: agreed`/,
    ],
    [{ bucket: "register", fence: 1 }, 409, /^writes\[0\]\.fence is for keys/],
    [{ bucket: "locks", ifAbsent: 1 }, 400, /^writes\[0\]\.ifAbsent: takes true or false/],
    [{ bucket: "locks", ifAbsent: true, ifVersion: "a" }, 400, /^writes\[0\]: takes ifAbsent or ifVersion, not both/],
    [{ bucket: "locks", fence: -1 }, 400, /^writes\[0\]\.fence takes the number of a Murmur-Fence header/],
    [{ bucket: "locks", ttl: "0s" }, 400, /^writes\[0\]\.ttl takes a duration/],
  ];
  for (const [write, status, detail] of table) {
    const body = JSON.stringify({ writes: [{ key: "a", value: "", ...write }] });
    const answer = await edge.ask("POST", "/v1/batch", { headers: { "content-type": "application/json" }, body });
    assert.equal(answer.status, status);
    assert.match(String(answer.json.detail), detail);
  }
  const headers = { "content-type": "application/json", "if-none-match": "*" };
  const answer = await edge.ask("POST", "/v1/batch", { headers, body: '{"writes":[]}' });
  assert.deepEqual([answer.status, /ifAbsent/.test(String(answer.json.detail))], [400, true]);
});
