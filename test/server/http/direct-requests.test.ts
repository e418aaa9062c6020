/**
 * The direct path has no rules of its own. Two equal simulated clusters stand behind two servers, and get the same
 * requests: one by `murmur/2`, the other by `murmur/1`.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { DirectResponseDecoder, encodeDirectResponse } from "../../../src/api/wire/direct-responses.js";
import { CANCEL, encodeKeyedRequest } from "../../../src/api/wire/request-frames.js";
import { parseServerTiming } from "../../../src/client/values/values.js";
import { ALL_RECORDS } from "../../../src/core/replica/storage-keys.js";
import { hashOfToken, newToken, type Role, tokenLine } from "../../../src/server/edge/tokens.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { eventually } from "../../eventually.js";
import "../../seed.js";
import { connectWith, type Form, type FramedAnswer, keyedTargetOf, NO_BODY } from "./framed.js";
import { type Changes, configOf, NOW_MS, startEdge, type TestEdge } from "./harness.js";

const ADA = "/v1/buckets/users/keys/ada";
const TOKENS = { all: newToken(), reader: newToken(), users: newToken(), expired: newToken(), unknown: newToken() };

function lineOf(id: keyof typeof TOKENS, roles: Role[], buckets?: string[], expiresAtMs?: number): string {
  return tokenLine({
    id,
    hash: hashOfToken(TOKENS[id]),
    grants: roles.map((role) => ({ role, buckets })),
    expiresAtMs,
  });
}

const LINES = [
  lineOf("all", ["read", "write"]),
  lineOf("reader", ["read"]),
  lineOf("users", ["read", "write"], ["users"]),
  lineOf("expired", ["read", "write"], undefined, NOW_MS - 1000),
];
const LIMITS = { valueBytesMax: 20_000, keyBytesMax: 64, targetBytesMax: 4096 };
const SETUPS: readonly (readonly [Changes, Record<string, string>])[] = [
  [{}, {}],
  [{}, { Host: "elsewhere.example" }],
  [{ tokens: LINES }, { Authorization: `Bearer ${TOKENS.all}`, Host: "elsewhere.example" }],
  [{ tokens: LINES }, { Authorization: `Bearer ${TOKENS.users}` }],
  [{ tokens: LINES, security: { anonymous: true } }, {}],
  [{ node: { admin: 0 } }, {}],
];

function mostly<Value>(usual: readonly Value[], odd: readonly Value[]): fc.Arbitrary<Value> {
  return fc.oneof({ arbitrary: fc.constantFrom(...usual), weight: 12 }, fc.constantFrom(...odd));
}

const REQUEST = fc.record({
  method: mostly(["GET", "GET", "PUT", "PUT", "DELETE"], ["HEAD", "POST"]),
  bucket: mostly(["users", "users", "short", "stamped"], ["carts", "visits", "row", "unheard-of", "bad*name"]),
  key: mostly(["keys/ada", "keys64/YS9i", "keys64/w6Q"], ["keys/", "keys/%", "keys64/_w", `keys/${"k".repeat(65)}`]),
  level: mostly(["", "ONE", "QUORUM", "ALL", "LOCAL_ONE", "2"], ["ANY", "4", "LOTS"]),
  more: mostly(
    ["", "", "timeout=500ms"],
    [
      "ttl=5s",
      "ttl=none",
      "ttl=keep",
      "hedge=1ms",
      "readRepair=never",
      "timeout=9h",
      `hedge=${"9".repeat(5000)}`,
      "stamp=7",
      "repeated=1s",
      "actor=0123456789ab",
      "sort=a",
    ],
  ),
  header: mostly<readonly string[]>(
    [[], [], ["Murmur-Delete", "latest"], ["Murmur-Late", "n2"], ["traceparent", "00-1"]],
    [
      ["Accept", "application/vnd.murmur+json"],
      ["If-None-Match", "*"],
      ["Idempotency-Key", "once"],
      ["Origin", "http://elsewhere.example"],
      ["Murmur-Context", "!"],
      ["Murmur-Delete", "all"],
      ["Murmur-Began", "x"],
      ["Murmur-Began", String(NOW_MS * 1000)],
      ["Content-Type", "\u00e4"],
      ["Authorization", `Bearer ${TOKENS.reader}`],
      ["Authorization", "Basic other"],
    ],
  ),
  hasContext: fc.boolean(),
  bodyBytes: mostly([0, 1, 100], [17_000, 20_001]),
  /** What happens to the cluster before the request. */
  event: mostly([""], ["cut", "cut", "heal", "wait", "step"]),
});

type Request = (typeof REQUEST extends fc.Arbitrary<infer Value> ? Value : never) & { readonly json?: string };

/** The bodies of a POST by its bucket, valid ones first. */
const OPERATIONS: Readonly<Record<string, readonly string[]>> = {
  visits: ['{"add":2}', '{"add":-1}', '{"add":"x"}'],
  "rows-of-counters": ['{"add":2}', '{"add":-1}', "{"],
  tags: ['{"add":["a"]}', '{"remove":["a"]}', '{"add":2}'],
  profiles: ['{"set":{"a":1}}', '{"counters":{"n":1}}', ""],
};

/** Requests for cells, and changes of counters, sets and maps. */
const TYPED_REQUEST = fc
  .record({
    request: REQUEST,
    bucket: fc.constantFrom("row", ...Object.keys(OPERATIONS)),
    operation: mostly([0, 1], [2]),
    isMinimal: fc.boolean(),
  })
  .map(({ request, bucket, operation, isMinimal }): Request => {
    const more = bucket.startsWith("row") && request.bodyBytes > 0 ? `sort=c${request.bodyBytes}` : request.more;
    const json = request.method === "PUT" ? OPERATIONS[bucket]?.[operation] : undefined;
    if (json === undefined) return { ...request, bucket, more };
    const type = request.header.includes("Content-Type") ? [] : ["Content-Type", "application/json"];
    const header = [...request.header, ...type, ...(isMinimal ? ["Prefer", "return=minimal"] : [])];
    return { ...request, method: "POST", bucket, more, header, json };
  });

/** Sends the requests one after the other, and returns all that a client or an operator could notice. */
async function traceOf(form: Form, [changes, headers]: (typeof SETUPS)[number], requests: readonly Request[]) {
  const edge = await startEdge({ ...changes, limits: LIMITS });
  const cluster = new SimCluster({ seed: "direct", buckets: Object.fromEntries(configOf({}).buckets) });
  cluster.startAll();
  edge.store.read = (request, done) => done(cluster.read("n1", request));
  edge.store.write = (request, done) => void setImmediate(() => done(cluster.write("n1", request)));
  Object.assign(edge.store, { clockForClient: cluster.member("n1").clockForClient.bind(cluster.member("n1")) });
  const framed = await connectWith(form, edge.server.port, headers);
  const contexts = new Map<string, string>();
  const answers = [];
  for (const { method, bucket, key, level, more, header, hasContext, bodyBytes, event, json } of requests) {
    if (event === "cut") cluster.network.partition([["n1"], ["n2", "n3"]]);
    if (event === "heal") cluster.network.heal();
    if (event === "wait") cluster.run(6000);
    if (event === "step") edge.store.topologyVersion++;
    const path = `/v1/buckets/${bucket}/${key}`;
    const context = hasContext ? contexts.get(path) : undefined;
    const sent = context === undefined ? header : [...header, "Murmur-Context", context];
    // A keyed request says this by itself.
    const accept = form === "keyed" || sent.includes("Accept") ? [] : ["Accept", "application/json"];
    const filler = Buffer.alloc(method === "PUT" || bodyBytes > 100 ? bodyBytes : 0, answers.length);
    const body = json === undefined ? filler : Buffer.from(json);
    const target = `${path}?${level && `consistency=${level}&`}${more}`;
    const answer = await framed.answerTo(framed.send(method, target, [...accept, ...sent], body));
    if (answer.headers["murmur-context"] !== undefined) contexts.set(path, answer.headers["murmur-context"]);
    answers.push(meaningOf(method, answer));
  }
  const rows = cluster.ids.map((id) => cluster.storage(id).scan(ALL_RECORDS.from, ALL_RECORDS.to, 1000));
  const metrics = await countsOf(edge);
  framed.socket.destroy();
  await edge.stop();
  return { trace: { answers, rows, metrics }, direct: directCount(edge) };
}

function meaningOf(method: string, { status, headers, body, replicas }: FramedAnswer): object {
  const named = ["murmur-context", "murmur-step", "murmur-expires", "murmur-clock"].map((name) => headers[name]);
  const isResult = status === 204 || (status === 404 && headers["murmur-context"] !== undefined);
  const content = isResult ? undefined : [headers["content-type"], Buffer.from(body)];
  const timings = method === "GET" ? (replicas ?? parseServerTiming(headers["server-timing"])) : undefined;
  return { status, named, content, timings };
}

/** All metrics of the edge but durations, and but the one that counts direct answers. */
async function countsOf({ meter }: TestEdge): Promise<string[]> {
  const lines = (await meter.text()).split("\n");
  return lines.filter((line) => /^murmur_/.test(line) && !/_seconds_(bucket|sum)|_direct_total|_slow_/.test(line));
}

function directCount({ meter }: TestEdge): number {
  return meter.readings("murmur_requests_direct_total")[0]?.value ?? 0;
}

test("the same requests get the same answers, and leave the same rows and metrics, on both paths", async () => {
  for (const [index, setup] of SETUPS.entries()) {
    const [requests = []] = await fc.sample<Request[]>(fc.array(REQUEST, { minLength: 100, maxLength: 100 }), {
      numRuns: 1,
      plugins: [fc.unbiased()],
      seed: (fc.readConfigureGlobal().seed ?? 0) + index,
    });
    const direct = await traceOf("keyed", setup, requests);
    const general = await traceOf("with a path", setup, requests);
    assert.deepEqual(direct.trace, general.trace);
    assert.equal(general.direct, 0);
    const isHostRefused = index === 1;
    assert.ok(
      isHostRefused ? direct.direct === 0 : direct.direct > 10,
      `${direct.direct} direct answers in setup ${index}`,
    );
  }
});

test("the same holds for cells, and for changes of counters, sets and maps", async () => {
  const requests = await fc.sample<Request>(TYPED_REQUEST, { numRuns: 300, plugins: [fc.unbiased()] });
  const direct = await traceOf("keyed", [{}, {}], requests);
  assert.deepEqual(direct.trace, (await traceOf("with a path", [{}, {}], requests)).trace);
  assert.ok(direct.direct > 10, `${direct.direct} direct answers`);
});

test("a token that has expired, or that nobody knows, is refused and counted once", async () => {
  const edge = await startEdge({ tokens: LINES });
  for (const name of ["expired", "unknown"] as const) {
    const framed = await connectWith("keyed", edge.server.port, { Authorization: `Bearer ${TOKENS[name]}` });
    assert.equal((await framed.answerTo(framed.send("GET", ADA))).status, 401);
    const counted = edge.meter.readings("murmur_access_refused_total").find(({ labels }) => labels.reason === name);
    assert.equal(counted?.value, 1);
    framed.socket.destroy();
  }
  await edge.stop();
});

test("a connection that names another cluster is refused, also on the direct path and before its token", async () => {
  for (const setup of [{}, { tokens: LINES }]) {
    const edge = await startEdge(setup);
    const framed = await connectWith("keyed", edge.server.port, { "Murmur-Cluster": "other" });
    assert.equal((await framed.answerTo(framed.send("GET", ADA))).status, 417);
    framed.socket.destroy();
    await edge.stop();
  }
});

test("direct requests count toward the limits, and give their places back however they end", async () => {
  const edge = await startEdge({ limits: { requestsPendingMax: 50 } });
  const framed = await connectWith("keyed", edge.server.port);
  edge.store.held = [];
  const put = () => framed.send("PUT", ADA, [], Buffer.from("Ada"));
  const ids = Array.from({ length: 50 }, put);
  assert.equal((await framed.answerTo(put())).status, 503);
  framed.send(CANCEL, "", [], NO_BODY, ids[0]);
  await framed.answerTo(framed.send("GET", "/v1/nothing"));
  await eventually(() => edge.store.held?.length === 50);
  for (const step of edge.store.held.splice(0)) step();
  await framed.answerTo(ids[49] as number);
  assert.equal(framed.answers.filter(({ status }) => status === 204).length, 49);
  const gauges = String((await edge.ask("GET", "/metrics")).body);
  for (const name of ["requests_pending", "requests_admitted", "body_bytes_pending"])
    assert.match(gauges, new RegExp(`^murmur_${name} 0$`, "m"));
  framed.socket.destroy();
  await edge.stop();
});

test("a slow direct request is in the slow log, with the ids of its trace", async () => {
  const edge = await startEdge({ limits: { slowRequestMs: 0 } });
  const framed = await connectWith("keyed", edge.server.port);
  await framed.answerTo(framed.send("PUT", `${ADA}?w=ONE`, ["traceparent", "00-1"], Buffer.from("Ada")));
  const [slow] = (await edge.ask("GET", "/v1/cluster/slow")).json.requests as Record<string, unknown>[];
  assert.deepEqual([slow?.operation, slow?.key, slow?.result, slow?.traceparent], ["put", "ada", "204", "00-1"]);
  framed.socket.destroy();
  await edge.stop();
});

/** Changes some bytes, and perhaps cuts the end off. */
function damaged(whole: Uint8Array): fc.Arbitrary<Uint8Array> {
  const changes = fc.array(fc.tuple(fc.nat(whole.length - 1), fc.nat(255)), { maxLength: 3 });
  return fc.tuple(changes, fc.option(fc.nat(whole.length), { freq: 2 })).map(([bytes, length]) => {
    const copy = Uint8Array.from(whole);
    for (const [at, byte] of bytes) copy[at] = byte;
    return copy.subarray(0, length ?? whole.length);
  });
}

test("damaged requests meet no internal error, and leave nothing pending", async () => {
  const edge = await startEdge();
  const headers = ["Content-Type", "text/plain", "Murmur-Began", String(NOW_MS * 1000), "Murmur-Context", "AwAAAAAB"];
  const keyed = (method: string, path: string, named: readonly string[], body = NO_BODY) =>
    encodeKeyedRequest(1, method, keyedTargetOf(path) ?? assert.fail(path), named, body);
  const requests = [
    keyed("GET", `${ADA}?r=ONE&timeout=500ms`, []),
    keyed("PUT", `${ADA}?w=ALL&ttl=5s&actor=0123456789ab`, headers.slice(0, 4), Buffer.from("Ada")),
    keyed("DELETE", "/v1/buckets/users/keys64/YWRh?w=2&actor=0123456789ab", headers),
  ];
  let framed = await connectWith("keyed", edge.server.port);
  for (const payload of await fc.sample(fc.oneof(...requests.map(damaged)), { numRuns: 300 })) {
    framed.socket.on("error", () => {});
    framed.sendPayload(payload);
    const isOpen = await framed.answerTo(framed.send("GET", ADA, [], NO_BODY, 7e8)).then(Boolean, () => false);
    framed.answers.length = 0;
    framed.socket.removeAllListeners("error");
    if (!isOpen) framed = await connectWith("keyed", edge.server.port);
  }
  framed.socket.destroy();
  await eventually(async () => /^murmur_requests_admitted 0$/m.test(String((await edge.ask("GET", "/metrics")).body)));
  assert.ok(edge.meter.readings("murmur_internal_errors_total").every(({ value }) => value === 0));
  assert.ok(edge.store.writes.length > 10);
  await edge.stop();
});

test("a damaged direct answer is read or found malformed, and never throws", async () => {
  const replicas = [{ node: "n1", askedMs: 0.25, ms: undefined, role: "late", state: "pending" }];
  const value = { expiresAt: new Date(NOW_MS).toISOString(), contentType: "text/plain", bytes: Buffer.from("Ada") };
  const whole = encodeDirectResponse({ id: 7, status: 200, step: 3, contextToken: Buffer.alloc(22), replicas, value });
  const decoder = new DirectResponseDecoder();
  const payloads = await fc.sample(damaged(whole), { numRuns: 2000 });
  const read = payloads.map((payload) => decoder.decode(payload));
  assert.ok(read.includes(undefined));
  assert.deepEqual(decoder.decode(whole)?.replicas, replicas);
});
