/** POST /v1/batch: the result of each item, and mistakes that refuse the whole batch. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { after, before, beforeEach, test } from "node:test";
import { contextText } from "../../../src/api/value-json.js";
import type { Failure, FailureKind } from "../../../src/core/coordinator/requests.js";
import { contextUpTo } from "../../../src/core/crdt/causal-context.js";
import { eventually } from "../../eventually.js";
import { ACTOR, type Answer, NOW_MS, startEdge, type TestEdge } from "./harness.js";

const BATCH_BYTES_MAX = 70_000;

let edge: TestEdge;
before(async () => {
  edge = await startEdge({ limits: { batchItemsMax: 20, valueBytesMax: 1000, batchBytesMax: BATCH_BYTES_MAX } });
});
after(() => edge.stop());
beforeEach(() => {
  edge.store.readOutcome = undefined;
  edge.store.writeOutcome = undefined;
  edge.store.reads.length = 0;
  edge.store.writes.length = 0;
});

function post(body: unknown, headers: Record<string, string> = {}): Promise<Answer> {
  const text = typeof body === "string" ? body : JSON.stringify(body);
  return edge.ask("POST", "/v1/batch", { body: text, headers: { "content-type": "application/json", ...headers } });
}

interface Result {
  readonly status: number;
  readonly value?: string;
  readonly contentType?: string;
  readonly context?: string;
  readonly code?: string;
  readonly mayHaveApplied?: boolean;
}

async function resultsOf(body: unknown): Promise<{ results: Result[]; missing: number[] }> {
  const answer = await post(body);
  assert.equal(answer.status, 200, answer.body.toString());
  assert.equal(answer.headers["content-type"], "application/json");
  assert.equal(answer.headers["x-content-type-options"], "nosniff");
  return answer.json as unknown as { results: Result[]; missing: number[] };
}

const base64 = (text: string | Uint8Array) => Buffer.from(text).toString("base64");
const OF_ANOTHER = contextText({ bucket: "users", key: Buffer.from("b") }, contextUpTo({ timeUs: 1, actor: ACTOR }));
const base64url = (text: string | Uint8Array) => Buffer.from(text).toString("base64url");
const failure = (kind: FailureKind): Failure => ({
  kind,
  detail: "one of two",
  level: "QUORUM",
  required: 2,
  received: 1,
  alive: 3,
  mayHaveApplied: true,
  replicas: [],
});

test("the results are those of the reads, then those of the writes, in the order of the request", async () => {
  const write = (key: string) => ({ bucket: "users", key, value: base64(`of ${key}`), contentType: "text/plain" });
  const written = await resultsOf({ writes: [write("b"), write("a")] });
  assert.deepEqual(
    written.results.map(({ status, context }) => [status, typeof context]),
    [
      [204, "string"],
      [204, "string"],
    ],
  );
  const { results, missing } = await resultsOf({
    reads: ["a", "nobody", "b"].map((key) => ({ bucket: "users", key })),
    writes: [{ bucket: "users", key: "a", delete: true }],
  });
  assert.deepEqual(
    results.map(({ status, value, contentType, code }) => [status, value, contentType, code]),
    [
      [200, base64("of a"), "text/plain", undefined],
      [404, undefined, undefined, "not-found"],
      [200, base64("of b"), "text/plain", undefined],
      [204, undefined, undefined, undefined],
    ],
  );
  assert.deepEqual(missing, []);
  assert.equal(results[0]?.context, written.results[1]?.context);
});

test("reads answer the expiry of a value, and with details the operation that makes an equal map", async () => {
  const op = { set: { name: "Ada" }, counters: { logins: 2 }, sets: { langs: { add: ["en"] } } };
  const writes = [
    { bucket: "users", key: "expiring", value: base64("x"), ttl: "60s" },
    { bucket: "profiles", key: "ada", op: { ...op, maps: { home: { set: { city: "London" } } } } },
  ];
  await resultsOf({ writes });
  const reads = writes.map(({ bucket, key }) => ({ bucket, key }));
  const detailed = (await resultsOf({ reads, details: true })).results as { expiresAt?: string; op?: string }[];
  assert.equal(detailed[0]?.expiresAt, new Date(NOW_MS + 60_000).toISOString());
  assert.deepEqual(JSON.parse(detailed[1]?.op ?? ""), writes[1]?.op);
  const plain = (await resultsOf({ reads })).results;
  assert.deepEqual(
    plain.map((result) => ["expiresAt", "op"].filter((name) => name in result)),
    [["expiresAt"], []],
  );
  assert.equal((await post({ reads, details: 1 })).status, 400);
});

test("a value may have any bytes and keeps its type, and both forms of a key name the same key", async () => {
  const value = Buffer.from([0, 255, 10, 13]);
  const key = "a/b\u0000c😀";
  await resultsOf({ writes: [{ bucket: "users", key, value: base64(value) }] });
  const { results } = await resultsOf({ reads: [{ bucket: "users", key64: base64url(key) }] });
  assert.deepEqual(Buffer.from(results[0]?.value ?? "", "base64"), value);
  assert.equal(results[0]?.contentType, "application/octet-stream");
  const single = await edge.ask("GET", `/v1/buckets/users/keys64/${base64url(key)}`);
  assert.deepEqual(single.body, value);
});

test("the options of a batch mean the same as the query parameters of a key", async () => {
  await resultsOf({
    r: "one",
    w: 2,
    timeoutMs: 50,
    hedge: "10ms",
    readRepair: "never",
    reads: [{ bucket: "users", key: "a" }],
    writes: [{ bucket: "users", key: "a", value: "", ttl: "60s" }],
  });
  const read = edge.store.reads[0];
  const write = edge.store.writes[0];
  assert.deepEqual([read?.level, read?.timeoutMs, read?.readRepair], ["ONE", 50, false]);
  assert.deepEqual(read?.hedge.after, { kind: "after", ms: 10 });
  assert.deepEqual([write?.level, write?.timeoutMs], [2, 50]);
  assert.equal(write?.op.kind === "put" && write.op.expiresAtMs, NOW_MS + 60_000);
});

test("without options, each item has the defaults of its bucket", async () => {
  await resultsOf({
    reads: ["users", "short"].map((bucket) => ({ bucket, key: "a" })),
    writes: ["users", "short"].map((bucket) => ({ bucket, key: "a", value: "" })),
  });
  assert.deepEqual(
    edge.store.reads.map(({ level, timeoutMs }) => [level, timeoutMs]),
    [
      ["QUORUM", 2000],
      ["ONE", 2000],
    ],
  );
  assert.deepEqual(
    edge.store.writes.map(({ level, op }) => [level, op.kind === "put" && op.expiresAtMs]),
    [
      ["QUORUM", undefined],
      ["ALL", NOW_MS + 60_000],
    ],
  );
});

test("a context makes a write supersede what was read", async () => {
  const context = contextUpTo({ timeUs: NOW_MS * 1000, actor: ACTOR });
  const text = contextText({ bucket: "users", key: Buffer.from("a") }, context);
  await resultsOf({ writes: [{ bucket: "users", key: "a", value: "", context: text }] });
  assert.deepEqual(edge.store.writes[0]?.context, context);
});

test("an item that missed the deadline has status 504 and is listed as missing; other failures have their own status", async () => {
  edge.store.writeOutcome = { ok: false, failure: failure("timeout") };
  const item = (key: string) => ({ bucket: "users", key, value: "" });
  const { results, missing } = await resultsOf({
    reads: [{ bucket: "users", key: "missing" }],
    writes: [item("a"), item("b")],
  });
  assert.deepEqual(missing, [1, 2]);
  const { status, code, mayHaveApplied } = results[1] as Result;
  assert.deepEqual([results[0]?.status, status, code, mayHaveApplied], [404, 504, "timeout", true]);
  const table: [FailureKind, number][] = [
    ["unavailable", 503],
    ["disk-full", 507],
    ["bad-level", 400],
    ["too-large", 413],
  ];
  for (const [kind, expected] of table) {
    edge.store.readOutcome = { ok: false, failure: failure(kind) };
    const outcome = await resultsOf({ reads: [{ bucket: "users", key: "a" }] });
    assert.deepEqual([outcome.results[0]?.status, outcome.missing], [expected, []], kind);
  }
});

test("with partial: false, one failure fails the whole batch, with the highest status", async () => {
  const body = {
    partial: false,
    reads: [{ bucket: "users", key: "a" }],
    writes: [{ bucket: "users", key: "a", value: "" }],
  };
  assert.equal((await post(body)).status, 200);
  edge.store.readOutcome = { ok: false, failure: failure("unavailable") };
  const one = await post(body);
  assert.deepEqual([one.status, one.json.code, one.json.mayHaveApplied], [503, "unavailable", true]);
  assert.match(String(one.json.detail), /^1 of 2 items failed, such as results\[0\]: /);
  edge.store.writeOutcome = { ok: false, failure: { ...failure("timeout"), mayHaveApplied: false } };
  const both = await post(body);
  assert.deepEqual([both.status, both.json.code, both.json.mayHaveApplied], [504, "timeout", false]);
  assert.match(String(both.json.detail), /^2 of 2 items failed, such as results\[1\]: /);
});

test("with partial: false, no write is applied if the local level of a read is refused", async (context) => {
  const refusal = { ...failure("bad-level"), level: "LOCAL_QUORUM", mayHaveApplied: false } as const;
  context.mock.method(edge.store, "localReadRefusal", () => refusal);
  const items = { reads: [{ bucket: "users", key: "a" }], writes: [{ bucket: "users", key: "b", value: "" }] };
  const { status, json } = await post({ ...items, partial: false });
  assert.deepEqual([status, json.level, json.mayHaveApplied, edge.store.writes], [400, "LOCAL_QUORUM", false, []]);
  assert.equal((await post(items)).status, 200);
});

test("a mistake is refused with its place, and no item is carried out", async () => {
  const read = { bucket: "users", key: "a" };
  const write = { ...read, value: "" };
  const table: [body: unknown, status: number, detail: RegExp][] = [
    ["{", 400, /^the body is not JSON$/],
    ["[]", 400, /^the body: takes an object$/],
    ["", 400, /^the body is not JSON$/],
    [{}, 400, /^reads: takes a list; a batch has reads, writes or both$/],
    [{ reads: {} }, 400, /^reads: takes a list/],
    [{ reads: [read, 5] }, 400, /^reads\[1\]: takes an object, not 5$/],
    [{ reads: [{ key: "a" }] }, 400, /^reads\[0\]\.bucket: takes a bucket's name$/],
    [{ reads: [read, { ...read, key: "" }] }, 400, /^reads\[1\]\.key: the key is empty$/],
    [{ reads: [{ ...read, key: 5 }] }, 400, /^reads\[0\]\.key: takes a text$/],
    [{ reads: [{ ...read, key: "\ud800" }] }, 400, /^reads\[0\]\.key: has half of a surrogate pair/],
    [{ reads: [{ ...read, sort: 5 }] }, 400, /^reads\[0\]\.sort: takes a text$/],
    [{ reads: [{ ...read, sort: "\udc00" }] }, 400, /^reads\[0\]\.sort: has half of a surrogate pair/],
    [{ reads: [{ ...read, key: "a".repeat(1025) }] }, 400, /^reads\[0\]\.key: the key has 1025 bytes/],
    [{ reads: [{ ...read, key64: "YQ" }] }, 400, /^reads\[0\]: takes either key or key64$/],
    [{ reads: [{ bucket: "users" }] }, 400, /^reads\[0\]: takes either key or key64$/],
    [{ reads: [{ bucket: "users", key64: "YQ==" }] }, 400, /^reads\[0\]\.key64: takes the key's bytes in base64url/],
    [{ reads: [{ bucket: "users", key64: "_w" }] }, 400, /^reads\[0\]\.key64: the key is not valid UTF-8$/],
    [
      { reads: [{ bucket: "a b", key: "a" }] },
      400,
      /^reads\[0\]\.bucket: a bucket's name is 1 to 64 of .*, not "a b"$/,
    ],
    [{ writes: [{ bucket: "", key: 5 }] }, 400, /^writes\[0\]\.bucket: a bucket's name is/],
    [{ reads: [{ ...read, buckte: 1 }] }, 400, /^reads\[0\]: unknown field "buckte"; did you mean bucket\?$/],
    ['{"reads":[],"__proto__":{}}', 400, /^the body: unknown field "__proto__"/],
    [{ reads: [read], timeout: "5ms" }, 400, /^the body: unknown field "timeout"; did you mean timeoutMs\?$/],
    [{ reads: [read], timeoutMs: "5ms" }, 400, /^timeoutMs: takes milliseconds, from 1 to 30000$/],
    [{ reads: [read], timeoutMs: 0 }, 400, /^timeoutMs: /],
    [{ reads: [read], partial: "no" }, 400, /^partial: takes true or false$/],
    [{ reads: [read], r: "SOME" }, 400, /^r takes ONE.*not "SOME"/],
    [{ reads: [read], r: 4 }, 400, /^r takes ONE.*from 1 to 3, not "4"/],
    [{ reads: [read], r: "ANY" }, 400, /^ANY is a level of writes/],
    [{ reads: [read], r: {} }, 400, /^r: takes a text$/],
    [{ reads: [read], hedge: "soon" }, 400, /^hedge takes /],
    [{ writes: [read] }, 400, /^writes\[0\]\.value: takes the bytes in base64, with its padding; .* json$/],
    [{ writes: [{ ...write, value: "YQ" }] }, 400, /^writes\[0\]\.value: /],
    [{ writes: [{ ...write, value: base64("x".repeat(1001)) }] }, 413, /^writes\[0\]\.value: 1001 bytes/],
    [{ writes: [{ ...write, contentType: "\u0007" }] }, 400, /^writes\[0\]\.contentType: Content-Type has/],
    [{ writes: [{ ...write, contentType: 5 }] }, 400, /^writes\[0\]\.contentType: takes a text$/],
    [{ writes: [{ ...write, ttl: "soon" }] }, 400, /^writes\[0\]\.ttl takes a duration/],
    [{ writes: [{ ...write, stamp: 1 }] }, 400, /^writes\[0\]\.stamp: .* clientStamps: true/],
    [{ writes: [{ ...write, bucket: "stamped", stamp: 1.5 }] }, 400, /^writes\[0\]\.stamp takes microseconds/],
    [{ writes: [{ ...write, context: "AQ!" }] }, 400, /^writes\[0\]\.context is not one that/],
    [{ writes: [{ ...write, context: OF_ANOTHER }] }, 400, /^writes\[0\]\.context is the context of another key: read/],
    [{ writes: [{ ...read, delete: "yes" }] }, 400, /^writes\[0\]\.delete: takes true or false$/],
    [{ writes: [{ ...write, delete: true }] }, 400, /^writes\[0\]\.value: a delete has none$/],
    [{ writes: [{ ...read, delete: true, op: { add: 5 } }] }, 400, /^writes\[0\]\.op: a delete has none$/],
    [{ writes: [{ ...read, delete: false }] }, 400, /^writes\[0\]\.value: takes the bytes in base64/],
    [{ writes: [{ ...read, op: { add: 5 } }] }, 409, /^writes\[0\]\.op: a register bucket takes value or delete/],
    [{ writes: [write, { ...read, key: "b", value: "" }, write] }, 400, /^writes\[2\]: the same key as writes\[0\]/],
    [
      { reads: Array.from({ length: 21 }, () => read) },
      413,
      /^21 reads and writes; the limit is 20 \(batchItemsMax\)$/,
    ],
    [`{"reads":[],"x":"${"x".repeat(70_000)}"}`, 413, /^a batch of 70019 bytes; the limit is 70000$/],
  ];
  for (const [body, status, detail] of table) {
    const label = JSON.stringify(body).slice(0, 100);
    const answer = await post(body);
    assert.equal(answer.status, status, label);
    assert.match(String(answer.json.detail), detail, label);
    assert.equal(answer.json.mayHaveApplied, false, label);
  }
  const invalid = Buffer.from([0x7b, 0xff, 0x7d]);
  const headers = { "content-type": "application/json" };
  const answer = await edge.ask("POST", "/v1/batch", { body: invalid, headers });
  assert.deepEqual([answer.status, answer.json.detail], [400, "the body is not UTF-8"]);
  assert.deepEqual([edge.store.reads, edge.store.writes], [[], []]);
});

test("delete: false and delete: null are the same as no delete", async () => {
  const writes = [false, null].flatMap((isDelete, index) => [
    { bucket: "users", key: `put ${index}`, value: base64("new"), delete: isDelete },
    { bucket: "visits", key: `count ${index}`, op: { add: 1 }, delete: isDelete },
  ]);
  await resultsOf({ writes });
  assert.deepEqual(
    edge.store.writes.map(({ op }) => op.kind),
    ["put", "add", "put", "add"],
  );
});

test("the API's description has every field of a batch, and no others", async () => {
  const document = (await edge.ask("GET", "/openapi.json")).json as unknown as { paths: { "/v1/batch": Described } };
  const { schema } = document.paths["/v1/batch"].post.requestBody.content["application/json"];
  const { reads, writes } = schema.properties;
  for (const [body, properties] of [
    [{ reads: [], xyz: 1 }, schema.properties],
    [{ reads: [{ xyz: 1 }] }, reads?.items?.properties],
    [{ writes: [{ xyz: 1 }] }, writes?.items?.properties],
  ] as const) {
    const { detail } = (await post(body)).json;
    const [, taken] = /unknown field "xyz"; it takes (.*)$/.exec(String(detail)) ?? [];
    assert.deepEqual(taken?.split(", ").sort(), Object.keys(properties ?? {}).sort());
  }
});

interface Described {
  readonly post: { readonly requestBody: { readonly content: Record<"application/json", { schema: Schema }> } };
}

interface Schema {
  readonly properties: Readonly<Record<string, { readonly items?: Schema }>>;
}

test("the Idempotency-Key of a batch counts for each write as if that write were alone", async () => {
  const named = { "idempotency-key": "order-4711" };
  const write = (key: string, more: object = {}) => ({ bucket: "users", key, value: base64("x"), ...more });
  const visit = { bucket: "visits", key: "home", op: { add: 1 } };
  const writes = [
    write("a"),
    visit,
    write("b", { idempotencyKey: "its-own" }),
    write("c", { idempotencyKey: "its-own" }),
  ];
  assert.equal((await post({ writes }, named)).status, 200);
  const type = { "content-type": "application/octet-stream" };
  await edge.ask("PUT", "/v1/buckets/users/keys/a", { headers: { ...type, ...named }, body: "x" });
  const [a, home, b, c, alone] = edge.store.writes.map(({ id }) => id);
  assert.deepEqual(a, alone);
  assert.deepEqual(home?.id, a?.id);
  assert.notDeepEqual(home?.body, a?.body);
  assert.notDeepEqual(b?.id, a?.id);
  assert.deepEqual(c, b);

  const twice = await post({ writes: [visit, visit] }, named);
  assert.equal(twice.status, 400, "under one name they would count as one");
  assert.match(String(twice.json.detail), /^writes\[1\]: the same key as writes\[0\]; a batch with an Idempotency-Key/);
});

test("Murmur-Delete applies to all deletes of a batch, and to nothing else", async () => {
  const owner = { bucket: "users", key: Buffer.from("a") };
  const context = contextText(owner, contextUpTo({ timeUs: 1, actor: ACTOR }));
  const writes = [
    { bucket: "users", key: "a", delete: true, context },
    { bucket: "users", key: "b", value: base64("x") },
  ];
  assert.equal((await post({ writes }, { "murmur-delete": "latest" })).status, 200);
  assert.equal((await post({ writes })).status, 200);
  assert.deepEqual(
    edge.store.writes.map(({ takesLatest }) => takesLatest),
    [true, undefined, undefined, undefined],
  );
  assert.equal((await post({ writes }, { "murmur-delete": "all" })).status, 400);
});

test("a batch takes only POST and JSON, no query parameters and no conditional headers", async () => {
  const body = '{"reads":[]}';
  const table: [method: string, path: string, headers: Record<string, string>, status: number][] = [
    ["GET", "/v1/batch", {}, 405],
    ["PUT", "/v1/batch", { "content-type": "application/json" }, 405],
    ["POST", "/v1/batch?r=ONE", { "content-type": "application/json" }, 400],
    ["POST", "/v1/batch", {}, 415],
    ["POST", "/v1/batch", { "content-type": "text/json" }, 415],
    ["POST", "/v1/batch", { "content-type": "application/json; charset=latin1" }, 415],
    ["POST", "/v1/batch", { "content-type": "application/json", "content-encoding": "br" }, 415],
    ["POST", "/v1/batch", { "content-type": "application/json", "idempotency-key": "two words" }, 400],
    ["POST", "/v1/batch", { "content-type": "application/json", origin: "http://evil.example" }, 403],
    ["POST", "/v1/batch", { "content-type": "Application/JSON; charset=UTF-8" }, 200],
  ];
  for (const [method, path, headers, status] of table) {
    const answer = await edge.ask(method, path, { headers, body: method === "GET" ? "" : body });
    assert.equal(answer.status, status, `${method} ${path} ${JSON.stringify(headers)}`);
    if (status === 405) assert.equal(answer.headers.allow, "POST");
  }
  assert.deepEqual((await post(body)).json, { results: [], missing: [] });
});

test("100 Continue is sent once, when all but the body is found good", async () => {
  const head =
    "POST /v1/batch HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nExpect: 100-continue\r\nContent-Length: 12\r\n";
  const good = await edge.raw(`${head}Content-Type: application/json\r\n\r\n{"reads":[]}`);
  assert.match(good, /^HTTP\/1\.1 100 Continue\r\n\r\nHTTP\/1\.1 200 OK/);
  const bad = await edge.raw(`${head}Content-Type: text/plain\r\n\r\n{"reads":[]}`);
  assert.match(bad, /^HTTP\/1\.1 415 /);
});

test("the body of a refused batch is discarded up to twice its limit, so that the client can read the answer", async () => {
  const headers = { "content-type": "application/json" };
  const twice = await edge.ask("POST", "/v1/batch", { headers, body: Buffer.alloc(2 * BATCH_BYTES_MAX) });
  assert.equal(twice.status, 413);
  const kept = await edge.ask("POST", "/v1/batch", {
    headers: { connection: "keep-alive" },
    body: Buffer.alloc(2 * BATCH_BYTES_MAX),
  });
  assert.deepEqual([kept.status, kept.headers.connection], [415, "keep-alive"], "read away, and no reason to close");
});

test("the body of a batch that turns out too large while it arrives is discarded too", async () => {
  const socket = connect(edge.server.port, "127.0.0.1");
  const chunk = (bytes: number) => `${bytes.toString(16)}\r\n${"x".repeat(bytes)}\r\n`;
  const head = "POST /v1/batch HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n";
  socket.write(`${head}Transfer-Encoding: chunked\r\n\r\n${chunk(BATCH_BYTES_MAX + 1)}`);
  assert.match(String(await once(socket, "data")), /^HTTP\/1\.1 413 /);
  let hasEnded = false;
  socket.once("end", () => {
    hasEnded = true;
  });
  // Another request after each chunk. Its answer shows that the node has read the chunk.
  for (let count = 0; count < 5; count++) {
    socket.write(chunk(1000));
    await edge.ask("GET", "/health/live");
    assert.equal(hasEnded, false, `chunk ${count}`);
  }
  socket.write("0\r\n\r\n");
  if (!hasEnded) await once(socket, "end");
});

test("each item counts as a request under way, and in the metrics", async () => {
  const busy = await startEdge({ limits: { requestsPendingMax: 3 } });
  const headers = { "content-type": "application/json" };
  const ask = (keys: readonly string[]) => {
    const reads = keys.map((key) => ({ bucket: "users", key }));
    return busy.ask("POST", "/v1/batch", { headers, body: JSON.stringify({ reads }) });
  };
  busy.store.held = [];
  const first = ask(["a", "b"]);
  await eventually(() => busy.store.held?.length === 2);
  const refused = await ask(["c", "d"]);
  assert.deepEqual([refused.status, refused.json.code, refused.headers["retry-after"]], [503, "overloaded", "1"]);
  for (const answer of busy.store.held) answer();
  busy.store.held = undefined;
  assert.equal((await first).status, 200);
  const never = await ask(["a", "b", "c", "d"]);
  assert.deepEqual([never.status, never.json.limits], [413, { batchItemsMax: 3 }], "no waiting would help");
  // No item stays counted: three are accepted again and again.
  for (let round = 0; round < 3; round++) assert.equal((await ask(["a", "b", "c"])).status, 200);
  const text = (await busy.ask("GET", "/metrics")).body.toString();
  assert.match(text, /murmur_reads_total\{level="QUORUM",result="not-found"\} 11/);
  assert.match(text, /murmur_request_seconds_count\{operation="batch"\} 4/);
  await busy.stop();
});

test("a put with the readAt of a read is backdated, and no other write takes that field", async () => {
  const putAfterRead = async (bucket: string) => {
    const address = { bucket, key: "backdated" };
    const { results, readAt } = JSON.parse((await post({ reads: [address], details: true })).body.toString());
    return { ...address, value: "", context: results[0].context, readAt };
  };
  const put = await putAfterRead("users");
  await resultsOf({ writes: [put] });
  const stamps = edge.store.writes.map(({ stampUs, isBackdated }) => [stampUs, isBackdated]);
  assert.deepEqual(stamps, [[(NOW_MS - 60_000) * 1000 + 1, true]]);

  const mistakes: [object, RegExp][] = [
    [{ ...put, readAt: "now" }, /readAt: takes the readAt of an earlier response/],
    [{ ...put, readAt: -1 }, /readAt: is too long ago/],
    [{ ...put, readAt: NOW_MS * 1000 }, /readAt: lies in the future/],
    [{ ...put, context: undefined }, /readAt: needs the context/],
    [{ ...put, value: undefined, delete: true }, /readAt: a delete has none/],
    [{ ...put, idempotencyKey: "once" }, /idempotencyKey: a put with readAt has none/],
    [{ ...(await putAfterRead("stamped")), stamp: 5 }, /stamp: a put with readAt has none/],
    [await putAfterRead("locks"), /takes ifVersion instead/],
    [await putAfterRead("carts"), /not the type siblings/],
  ];
  for (const [write, reason] of mistakes) assert.match((await post({ writes: [write] })).body.toString(), reason);
  assert.equal(edge.store.writes.length, 1);
});
