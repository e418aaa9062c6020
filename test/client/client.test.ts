/** The client against fake nodes that fail as each test needs: values, errors, retries, hedging, deadlines, aborts, closing. */
import assert from "node:assert/strict";
import { once } from "node:events";
import type { ServerResponse } from "node:http";
import { afterEach, beforeEach, test } from "node:test";
import { JsonOp } from "../../src/client/buckets/batch.js";
import {
  type BatchOptions,
  MurmurClient,
  type MurmurClientOptions,
  MurmurError,
  SiblingsError,
} from "../../src/client/client.js";
import { CLIENT_LIMITS } from "../../src/client/limits.js";
import { LOST_SHARE } from "../../src/client/requests/retry.js";
import type { ClientWorld } from "../../src/client/time/world.js";
import { contextUpTo, encodeContextToken } from "../../src/core/crdt/causal-context.js";
import { Deadline, eventually } from "../eventually.js";
import { type Asked, CONTEXT, FakeCluster, problem, reply } from "./fake-cluster.js";
import { OVER_HTTP } from "./frame-gateway.js";
import { SimWorld } from "./sim-world.js";

let cluster: FakeCluster;
let world: SimWorld;
let db: MurmurClient;

beforeEach(async () => {
  cluster = await FakeCluster.start(3);
  world = new SimWorld();
  db = world.client({ nodes: cluster.urls });
});
afterEach(async () => {
  await db.close();
  await cluster.stop();
});

/** Replaces `db` by a client that has learned the ring: all its requests go to the first owner. */
async function learned(
  options: Partial<MurmurClientOptions> = {},
  given = cluster.urls,
  clock: ClientWorld = world,
): Promise<void> {
  await db.close();
  db = new MurmurClient({ nodes: given, ...options, limits: { backoffMs: 0, ...options.limits } }, clock);
  const first = cluster.preference[0] as string;
  await eventually(async () => {
    for (const node of cluster.nodes) node.asked.length = 0;
    for (let count = 0; count < 4; count++) await db.bucket("b").get(`${count}`);
    return cluster.node(first).asked.length === cluster.asked.length;
  });
  cluster.node(first).asked.length = 0;
}

/** Reads once in each millisecond of the client's time. */
async function asksUntil(isSo: () => boolean): Promise<void> {
  for (const deadline = new Deadline(); !isSo(); deadline.check()) {
    world.pass(1);
    await db.bucket("b").get("k");
  }
}

const who = (asked: readonly Asked[]) => asked.map(({ node, method }) => `${node} ${method}`);
/** Only requests for this key, because earlier ones, from before the ring was learned, may still arrive. */
const whoFor = (key: string) => who(cluster.asked.filter(({ path }) => path.endsWith(`/${key}`)));

function hedgesDue(): number {
  const { hedgesSent, hedgesWithoutBudget, hedgesWithoutSpare } = db.stats();
  return hedgesSent + hedgesWithoutBudget + hedgesWithoutSpare;
}

/** Reads a key, and lets the client's patience end each time that one of the `silent` nodes has got the request. */
async function hedgedRead(...silent: readonly string[]): Promise<void> {
  const read = db.bucket("b").get("k");
  for (const node of silent) {
    await eventually(() => whoFor("k").includes(`${node} GET`));
    // One round trip later the client has read what the node has sent, if anything.
    await (await fetch(`${cluster.urls[0]}/v1/cluster`)).arrayBuffer();
    // Before the hedge is due, the client looks several times whether the node has stalled.
    const before = hedgesDue();
    while (hedgesDue() === before && world.timers.length > 0) world.passToNextTimer();
  }
  assert.equal((await read).found, false);
}

test("put, get and delete send and return values, content types, contexts and replicas", async () => {
  const users = db.bucket("users");
  assert.deepEqual(await users.put("ada", { name: "Ada" }), { context: CONTEXT });
  assert.deepEqual(await users.get("ada"), {
    found: true,
    value: { name: "Ada" },
    values: [{ name: "Ada" }],
    siblings: [],
    contentType: "application/json",
    context: CONTEXT,
    replicas: [
      { node: "n1", askedMs: 0, ms: 0.25, role: "self", state: "same" },
      { node: "n3", askedMs: 1.5, ms: undefined, role: "first", state: "pending" },
    ],
  });
  assert.deepEqual(await users.delete("ada"), { context: CONTEXT });
  const { found, value, contentType, context } = await users.get("ada");
  assert.deepEqual([found, value, contentType, context], [false, undefined, undefined, CONTEXT]);
});

test("options become parameters of the request, and the node gets a shorter timeout than the call has", async () => {
  const users = db.bucket("users");
  await users.put("k", "text", { consistency: "ALL", ttl: "60s", timeoutMs: 1000, contentType: "text/x" });
  await users.get("a b/..", {
    consistency: 2,
    hedge: "max(p95,5ms)",
    readRepair: "never",
    merge: "never",
    timeoutMs: 100,
  });
  const [put, get] = cluster.asked.toSorted((a, b) => b.method.localeCompare(a.method)) as [Asked, Asked];
  assert.deepEqual([put.path, put.query.get("w"), put.query.get("ttl")], ["/v1/buckets/users/keys/k", "ALL", "60s"]);
  assert.deepEqual([put.headers["content-type"], String(put.body)], ["text/x", "text"]);
  assert.equal(put.query.get("timeout"), "980ms");
  assert.equal(get.path, `/v1/buckets/users/keys64/${Buffer.from("a b/..").toString("base64url")}`);
  assert.deepEqual(
    [get.query.get("r"), get.query.get("hedge"), get.query.get("readRepair")],
    ["2", "max(p95,5ms)", "never"],
  );
  assert.equal(get.query.get("merge"), "never");
  assert.equal(get.query.get("timeout"), "90ms");
});

test("arguments that are not valid are refused before anything is sent", async () => {
  const users = db.bucket("users");
  const refused: [call: () => Promise<unknown>, says: RegExp][] = [
    [() => users.get(""), /not empty/],
    [() => users.get("k".repeat(1025)), /1025 bytes; the limit is 1024/],
    [() => users.get("\ud800"), /surrogate/],
    [() => users.get("k", { timeoutMs: 0 }), /timeoutMs/],
    [() => users.get("k", { timeoutMs: 2 ** 31 }), /timeoutMs is at most 2147483647, .* not 2147483648/],
    [() => users.keys({ timeoutMs: 2 ** 31 }), /timeoutMs is at most/],
    [() => users.addMany([["k", 1]], { timeoutMs: 2 ** 31 }), /timeoutMs is at most/],
    [() => db.batch({ timeoutMs: 2 ** 31 }), /timeoutMs is at most/],
    [() => users.put("k", 1, { stamp: 1.5 }), /stamp is a whole number of microseconds since 1970/],
    [() => users.delete("k", { stamp: 0 }), /stamp is a whole number/],
    [() => users.put("k", undefined), /value is undefined/],
    [() => users.put("k", 1, { context: "not\r\none" }), /context/],
  ];
  for (const [call, says] of refused) await assert.rejects(call(), { name: "BadRequestError", message: says });
  assert.throws(() => db.bucket("a/b"), /bucket's name/);
  assert.throws(() => db.bucket(".."), /not dots alone, not "\.\."/);
  assert.throws(() => new MurmurClient({ nodes: [] }), /one or more addresses/);
  assert.throws(() => new MurmurClient({ nodes: ["ftp://h:1"] }), /such as http/);
  assert.throws(
    () => new MurmurClient({ nodes: ["http://h:1"], limits: { socketMax: 1 } as object }),
    /did you mean socketsMax/,
  );
  const nodes = ["http://h:1"];
  assert.throws(() => new MurmurClient({ nodes, timeoutMs: 2 ** 31 }), /timeoutMs is at most 2147483647/);
  assert.throws(() => new MurmurClient({ nodes, timeoutMs: -1 }), /timeoutMs is a positive number/);
  const limits = { refreshTimeoutMs: 2 ** 31 };
  assert.throws(() => new MurmurClient({ nodes, limits }), /limits.refreshTimeoutMs is at most 2147483647/);
  for (const [name, least] of [
    ["sumRequestsMax", 1],
    ["socketsMax", 1],
    ["attemptsMax", 1],
    ["latencyHalfLifeMs", 1],
    ["retryTokensMax", 0],
  ] as const) {
    const refused = new RegExp(`limits.${name} is a number from ${least}, not ${least - 1}`);
    assert.throws(() => new MurmurClient({ nodes, limits: { [name]: least - 1 } }), refused);
    await new MurmurClient({ nodes, limits: { [name]: least } }).close();
  }
  const longest = new MurmurClient({ nodes, timeoutMs: 2 ** 31 - 1, limits: { probeMsMax: 2 ** 31 - 1 } });
  await longest.close();
  assert.equal(cluster.asked.length, 0);
});

test("until the ring is learned, the given nodes are used round robin", async () => {
  cluster.isKnown = false;
  for (let count = 0; count < 9; count++) await db.bucket("b").get(`k${count}`);
  assert.deepEqual(
    cluster.nodes.map(({ asked }) => asked.length),
    [3, 3, 3],
  );
});

test("the ring is learned from one node; then requests go to the first owner of the key, or to another one when it is down", async () => {
  cluster.preference = ["n3", "n2", "n1"];
  await learned({}, cluster.urls.slice(0, 1));
  for (let count = 0; count < 5; count++) await db.bucket("b").put(`k${count}`, count);
  assert.deepEqual(who(cluster.asked), Array(5).fill("n3 PUT"));
  await cluster.node("n3").stop();
  // The first request may use a connection that was just closed. So it is a read, which is repeated.
  await db.bucket("b").get("k");
  cluster.node("n2").asked.length = 0;
  for (let count = 0; count < 5; count++) await db.bucket("b").put(`k${count}`, count);
  assert.deepEqual(who(cluster.node("n2").asked), Array(5).fill("n2 PUT"));
});

test("a node that is back gets requests again, after a probe that risks no request of a caller", async () => {
  await learned({ limits: { probeMs: 1, probeMsMax: 2 } });
  const [n1] = cluster.nodes as [FakeCluster["nodes"][number]];
  const { port } = n1;
  await n1.stop();
  await db.bucket("b").get("k");
  assert.equal(n1.asked.length, 0);
  await n1.listen(port);
  await asksUntil(() => n1.asked.length > 0);
});

test("a write is repeated if the node says that it was not applied, and not if this is unknown", async () => {
  await learned();
  const table: [status: number, code: string, mayHaveApplied: boolean, asked: string[], error: string | undefined][] = [
    [503, "unavailable", false, ["n1 PUT", "n2 PUT"], undefined],
    [503, "draining", false, ["n1 PUT", "n2 PUT"], undefined],
    [504, "timeout", true, ["n1 PUT"], "TimeoutError"],
    [503, "failed", true, ["n1 PUT"], "FailedError"],
    [409, "type-mismatch", false, ["n1 PUT"], "BadRequestError"],
    [500, "internal", false, ["n1 PUT"], "MurmurError"],
  ];
  for (const [status, code, mayHaveApplied, asked, error] of table) {
    await learned();
    cluster.node("n1").instead = (_asked, response) => problem(response, status, code, { mayHaveApplied });
    const put = db.bucket("b").put("k", 1);
    if (error === undefined) await put;
    else await assert.rejects(put, { name: error, code, mayHaveApplied: mayHaveApplied || status === 500 });
    assert.deepEqual(who(cluster.asked), asked, code);
    cluster.node("n1").instead = () => false;
  }
});

test("when a connection breaks, a write may have been applied, and a read goes to another node", async () => {
  await learned();
  cluster.node("n1").instead = (_asked, response) => response.destroy() !== undefined;
  const put = db.bucket("b").put("k", 1);
  await assert.rejects(put, { name: "ConnectionError", mayHaveApplied: true, node: cluster.urls[0] });
  assert.deepEqual(who(cluster.asked), ["n1 PUT"]);
  assert.equal((await db.bucket("b").get("k")).found, false);
  assert.deepEqual(who(cluster.node("n2").asked), ["n2 GET"]);
});

test("when a node dies, its reads go to another node, even if they are more than the retry tokens", async () => {
  await learned({ hedge: "never" });
  const n1 = cluster.node("n1");
  const held: ServerResponse[] = [];
  n1.instead = (_asked, response) => held.push(response) > 0;
  const count = CLIENT_LIMITS.retryTokensMax + 10;
  const reads = Promise.allSettled(Array.from({ length: count }, (_, index) => db.bucket("b").get(`k${index}`)));
  await eventually(() => held.length === count);

  for (const response of held) response.destroy();

  assert.equal((await reads).filter(({ status }) => status === "fulfilled").length, count);
  assert.equal(cluster.asked.length, 2 * count);
});

test("without retry tokens, a read whose connections all break is sent to each node once", async () => {
  await learned({ limits: { retryTokensMax: 0, retryPercent: 0 } });
  for (const node of cluster.nodes) node.instead = (_asked, response) => response.destroy() !== undefined;
  await assert.rejects(db.bucket("b").get("k"), { name: "ConnectionError" });
  assert.deepEqual(whoFor("k"), ["n1 GET", "n2 GET", "n3 GET"]);
});

test("if all nodes are down, the call fails within its deadline, and a write was certainly not applied", async () => {
  await learned();
  await Promise.all(cluster.nodes.map((node) => node.stop()));
  await assert.rejects(db.bucket("b").get("k"), { name: "ConnectionError" });
  const put = db.bucket("b").put("k", 1, { timeoutMs: 50 });
  // The call waits for the cluster once, for half of its time at most.
  await eventually(() => world.timers.some((dueMs) => dueMs > 0 && dueMs <= 25));
  await assert.rejects(world.passing(25, put), {
    name: "ConnectionError",
    mayHaveApplied: false,
    message: /ECONNREFUSED/,
  });
  await Promise.all(cluster.nodes.map((node) => node.listen()));
});

test("after a partition, each owner gets the request once, because one of them may see a quorum; this costs no retry tokens", async () => {
  await learned({ limits: { retryTokensMax: 0, retryPercent: 0 } });
  for (const id of ["n1", "n2"]) cluster.node(id).instead = (_asked, response) => problem(response, 503, "unavailable");
  for (let count = 0; count < 5; count++) await db.bucket("b").put("k", count);
  for (const node of cluster.nodes) node.instead = (_asked, response) => problem(response, 503, "unavailable");
  const asked = cluster.asked.length;
  await assert.rejects(db.bucket("b").put("k", 1), { name: "UnavailableError", mayHaveApplied: false });
  assert.equal(cluster.asked.length, asked + 3);
});

test("the error names the missing replicas, even if the last attempt has gone to the dead one", async () => {
  await learned({ limits: { attemptsMax: 3 } });
  await cluster.node("n3").stop();
  for (const id of ["n1", "n2"])
    cluster.node(id).instead = (_asked, response) => problem(response, 503, "unavailable", { required: 3, alive: 2 });

  const read = db.bucket("b").get("k", { consistency: "ALL" });

  await assert.rejects(read, { name: "UnavailableError", required: 3, alive: 2, mayHaveApplied: false });
  assert.equal(db.stats().retries, 2);
});

test("retries end when their budget is used up, and after Retry-After they go to another node", async () => {
  await learned({ limits: { retryTokensMax: 2, retryPercent: 0, unavailableRestMs: 0 } });
  cluster.node("n1").instead = (_asked, response) =>
    reply(response, 503, { code: "overloaded" }, { "Retry-After": "60" });
  await db.bucket("b").get("k");
  await db.bucket("b").get("k");
  assert.deepEqual(who(cluster.asked), ["n1 GET", "n2 GET", "n2 GET"]);
  for (const node of cluster.nodes) node.instead = (_asked, response) => problem(response, 503, "clock-skew");
  await assert.rejects(db.bucket("b").get("k"), { name: "UnavailableError" });
  const asked = cluster.asked.length;
  await assert.rejects(db.bucket("b").get("k"), { name: "UnavailableError" });
  assert.equal(cluster.asked.length, asked + 1);
});

test("a read of a silent node is hedged; then other nodes are preferred, for writes too, until the node responds", async () => {
  await learned();
  const held: (() => void)[] = [];
  cluster.node("n1").instead = (_asked, response) => held.push(() => problem(response, 503, "unavailable")) > 0;
  await hedgedRead("n1");
  assert.deepEqual(who(cluster.asked), ["n1 GET", "n2 GET"]);
  await db.bucket("b").put("k", 1);
  await db.bucket("b").get("k", { hedge: "p95" });
  assert.deepEqual(who(cluster.node("n2").asked), ["n2 GET", "n2 PUT", "n2 GET"]);
  const named = () => cluster.asked.map(({ headers }) => headers["murmur-late"]);
  assert.deepEqual(named(), [undefined, "n1", undefined, "n1"], "reads name the silent node");
  cluster.node("n1").instead = () => false;
  for (const answer of held) answer();
  await asksUntil(() => cluster.node("n1").asked.length > 1);
  assert.equal(cluster.node("n1").asked.at(-1)?.headers["murmur-late"], undefined);
});

test("if the second node of a read is silent or refuses as well, a third one gets it", async () => {
  for (const second of [
    () => true,
    (_asked: Asked, response: ServerResponse) => problem(response, 503, "overloaded"),
  ]) {
    await learned();
    cluster.node("n1").instead = () => true;
    cluster.node("n2").instead = second;
    await hedgedRead("n1", "n2");
    assert.deepEqual(whoFor("k"), ["n1 GET", "n2 GET", "n3 GET"]);
    for (const node of cluster.nodes) node.instead = () => false;
  }
});

test("a read that has no token for a second request gets one later, when other reads have earned it", async () => {
  await learned({ limits: { hedgeUnmeasuredMs: 5, hedgeTokensMax: 1, hedgePercent: 50 } });
  cluster.node("n1").instead = () => true;
  let isOver = false;
  const reads = ["a", "b", "c"].map((key) => db.bucket("b").get(key));
  const all = Promise.all(reads).finally(() => (isOver = true));
  await eventually(() => cluster.node("n1").asked.length === 3);
  await world.passing(5, Promise.any(reads));
  await asksUntil(() => isOver);
  assert.equal((await all).length, 3);
});

test("after a hedged read, other nodes are preferred to the silent one, even if the clock has not moved", async () => {
  // Timers may fire early, and the latency of this node may be usual for it, even if others are faster.
  await learned({}, cluster.urls, { ...world, nowMs: () => 1 });
  cluster.node("n1").instead = () => true;
  await hedgedRead("n1");
  await db.bucket("b").put("k", 1);
  assert.deepEqual(who(cluster.asked), ["n1 GET", "n2 GET", "n2 PUT"]);
});

test("writes are not hedged, and neither are reads when hedging is off", async () => {
  for (const [options, call] of [
    [{}, () => db.bucket("b").put("silent", 1, { timeoutMs: 60 })],
    [{}, () => db.bucket("b").get("silent", { hedge: "never", timeoutMs: 60 })],
    [{ hedge: "never" }, () => db.bucket("b").get("silent", { timeoutMs: 60 })],
    [{ limits: { hedgeTokensMax: 0 } }, () => db.bucket("b").get("silent", { timeoutMs: 60 })],
  ] as [Partial<MurmurClientOptions>, () => Promise<unknown>][]) {
    await learned({ ...options, limits: { hedgeUnmeasuredMs: 1, hedgeMsMin: 1, ...options.limits } });
    cluster.node("n1").instead = () => true;
    const timedOut = assert.rejects(call(), { name: "TimeoutError", code: "timeout" });
    await eventually(() => whoFor("silent").length > 0);
    await world.passing(60, timedOut);
    const { hedgesSent, retries } = db.stats();
    assert.deepEqual([whoFor("silent").length, hedgesSent, retries], [1, 0, 0]);
    cluster.node("n1").instead = () => false;
  }
});

test("a node that got its request shortly before the deadline is not taken to be down", async () => {
  const limits = { backoffMs: 0, hedgeMsMin: 1, hedgeUnmeasuredMs: 1, probeMs: 60_000, unavailableRestMs: 0 };
  await learned({ limits, hedge: "never" });
  cluster.node("n1").instead = ({ query }, response) => {
    world.pass(Number.parseInt(query.get("timeout") as string, 10));
    return problem(response, 504, "timeout");
  };
  cluster.node("n2").instead = () => true;
  const timedOut = assert.rejects(db.bucket("b").get("k"), { name: "TimeoutError" });
  await eventually(() => cluster.node("n2").asked.length > 0);
  world.passToNextTimer();
  await timedOut;
  assert.deepEqual(whoFor("k"), ["n1 GET", "n2 GET"]);
  // The first node lags now, so the next replica gets the read.
  cluster.node("n2").instead = () => false;
  await db.bucket("b").get("k");
  assert.deepEqual(whoFor("k"), ["n1 GET", "n2 GET", "n2 GET"]);
});

test("a write that counts once is sent to another node when the first one seems lost", async () => {
  for (const options of [{ idempotencyKey: "once" }, { stamp: 1_700_000_000_000_000 }]) {
    await learned();
    cluster.node("n1").instead = () => true;
    const written = db.bucket("b").put("k", 1, options);
    await eventually(() => whoFor("k").length > 0);
    world.passToNextTimer();
    await written;
    assert.deepEqual(whoFor("k"), ["n1 PUT", "n2 PUT"]);
    cluster.node("n1").instead = () => false;
  }
});

test("a write without a response is a timeout that may have been applied", async () => {
  await learned();
  cluster.node("n1").instead = () => true;
  const put = db.bucket("b").put("k", 1, { timeoutMs: 30 });
  await eventually(() => whoFor("k").length > 0);
  await assert.rejects(world.passing(30, put), { name: "TimeoutError", mayHaveApplied: true });
});

test("one signal for many calls causes no warning of a memory leak", async () => {
  await learned();
  const warnings: Error[] = [];
  const onWarning = (warning: Error) => warnings.push(warning);
  process.on("warning", onWarning);
  const { signal } = new AbortController();
  await Promise.all(Array.from({ length: 20 }, () => db.bucket("b").get("k", { signal })));
  process.off("warning", onWarning);
  assert.deepEqual(warnings, []);
});

test("an aborted call rejects with the signal's reason, and its connection is closed", async () => {
  await learned();
  cluster.node("n1").instead = () => true;
  const stop = new AbortController();
  const call = db.bucket("b").get("k", { signal: stop.signal });
  await eventually(() => cluster.node("n1").asked.length === 1);
  const [held] = [...cluster.node("n1").sockets].slice(-1);
  const closed = held === undefined ? undefined : once(held, "close");
  stop.abort(new Error("no longer wanted"));
  await assert.rejects(call, /no longer wanted/);
  await closed;
  await assert.rejects(db.bucket("b").get("k", { signal: stop.signal }), /no longer wanted/);
  assert.equal(cluster.node("n1").asked.length, 1);
});

test("siblings come as a list, or as an error with the option `single`", async () => {
  const told = {
    siblings: [
      { contentType: "application/json", value: Buffer.from("[1]").toString("base64") },
      { contentType: "text/plain", value: Buffer.from("two").toString("base64") },
    ],
    context: CONTEXT,
  };
  for (const node of cluster.nodes) {
    node.instead = (_asked, response) => reply(response, 300, told, { "Murmur-Context": CONTEXT });
  }
  const carts = db.bucket("carts");
  const siblings = [
    { contentType: "application/json", value: [1] },
    { contentType: "text/plain", value: "two" },
  ];
  const found = await carts.get("k");
  assert.deepEqual([found.found, found.value, found.siblings, found.context], [true, undefined, siblings, CONTEXT]);
  assert.equal(cluster.asked[0]?.headers.accept, "application/json");
  await assert.rejects(carts.get("k", { single: true }), (error: SiblingsError) => {
    assert.ok(error instanceof SiblingsError && error instanceof MurmurError);
    assert.deepEqual([error.code, error.siblings, error.context], ["siblings", siblings, CONTEXT]);
    return true;
  });
});

test("a write of a register sends the highest context that was read; in a bucket of siblings, only the context of the caller", async () => {
  const owner = { bucket: "users", key: Buffer.from("k") };
  const contextAt = (timeUs: number) =>
    Buffer.from(encodeContextToken(owner, contextUpTo({ timeUs, actor: 7n }))).toString("base64url");
  cluster.buckets = [{ bucket: "carts", type: "siblings", replication: 3 }];
  await learned();
  cluster.node("n1").instead = ({ method }, response) => {
    if (method === "GET") return reply(response, 200, {}, { "Murmur-Context": contextAt(20) });
    response.writeHead(204, { "Murmur-Context": contextAt(10) }).end();
    return true;
  };
  const sent: (string | undefined)[] = [];
  for (const bucket of ["users", "carts"]) {
    await db.bucket(bucket).put("k", 1);
    await db.bucket(bucket).get("k");
    await db.bucket(bucket).delete("k");
    await db.bucket(bucket).put("k", 1, { context: contextAt(15) });
    const writes = cluster.asked.filter(({ method }) => method !== "GET");
    sent.push(...writes.map(({ headers }) => headers["murmur-context"] as string | undefined));
    cluster.node("n1").asked.length = 0;
  }
  assert.deepEqual(sent, [undefined, contextAt(20), contextAt(20), undefined, undefined, contextAt(15)]);
});

test("a delete of a register deletes the latest value, unless its caller gives a context", async () => {
  const owner = { bucket: "users", key: Buffer.from("k") };
  const contextAt = (timeUs: number) =>
    Buffer.from(encodeContextToken(owner, contextUpTo({ timeUs, actor: 7n }))).toString("base64url");
  await learned();
  const instead = ({ method }: Asked, response: ServerResponse) => {
    if (method === "POST") return reply(response, 200, { results: [{ status: 204 }, { status: 204 }] });
    response.writeHead(204, { "Murmur-Context": contextAt(20) }).end();
    return true;
  };
  for (const node of cluster.nodes) node.instead = instead;
  const users = db.bucket("users");
  await users.put("k", 1);
  await users.delete("k");
  await users.delete("k", { context: contextAt(15) });
  const [, ...deletes] = cluster.asked.filter(({ method }) => method !== "GET");
  assert.deepEqual(
    deletes.map(({ headers }) => [headers["murmur-context"], headers["murmur-delete"]]),
    [
      [contextAt(20), "latest"],
      [contextAt(15), undefined],
    ],
  );
  const write = { bucket: "users", key: "k", delete: true } as const;
  const sent = async (...writes: BatchOptions["writes"] & object) => {
    for (const node of cluster.nodes) node.asked.length = 0;
    await db.batch({ writes });
    const { headers, body } = cluster.asked.find(({ method }) => method === "POST") as Asked;
    const contexts = JSON.parse(String(body)).writes.map(({ context }: { context?: string }) => context);
    return [headers["murmur-delete"], ...contexts];
  };
  assert.deepEqual(await sent(write, { ...write, key: "other" }), ["latest", contextAt(20), undefined]);
  assert.deepEqual(await sent(write, { ...write, context: contextAt(15) }), [undefined, undefined, contextAt(15)]);
});

test("a write with a stamp is sent without a remembered context, and repeated when its outcome is unknown", async () => {
  await learned();
  const users = db.bucket("users");
  const stamp = 1_700_000_000_000_001;
  let failures = 1;
  for (const node of cluster.nodes) {
    node.instead = ({ method }, response) => {
      if (method === "GET" || failures-- <= 0) return false;
      return problem(response, 504, "timeout", { mayHaveApplied: true });
    };
  }
  await users.get("k");
  await users.put("k", "as it was then", { stamp });
  failures = 1;
  await users.delete("k", { stamp: stamp + 1 });
  const writes = cluster.asked.filter(({ method }) => method !== "GET");
  const told = writes.map(({ method, query, headers }) => [method, query.get("stamp"), headers["murmur-context"]]);
  const put = `${stamp}`;
  const gone = `${stamp + 1}`;
  assert.deepEqual(told.toSorted(), [
    ["DELETE", gone, undefined],
    ["DELETE", gone, undefined],
    ["PUT", put, undefined],
    ["PUT", put, undefined],
  ]);
  failures = 1;
  await assert.rejects(users.put("k", "unstamped"), { name: "TimeoutError", mayHaveApplied: true });
});

test("the ring is learned again after an error", async () => {
  await learned({ limits: { refreshMsMin: 0 } });
  cluster.preference = ["n2", "n3", "n1"];
  cluster.digest = "2";
  cluster.node("n1").instead = (_asked, response) => problem(response, 503, "unavailable");
  await db.bucket("b").get("k");
  await asksUntil(() => cluster.node("n2").asked.length > 20 && cluster.lookedAt >= 4);
});

test("when a node sends 503 on an idle connection, the next request goes to another node, and no call gets this response", async () => {
  await learned();
  const closed = [...cluster.node("n1").sockets].map((socket) => {
    socket.end("HTTP/1.1 503 draining\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
    return once(socket, "close");
  });
  await Promise.all(closed);
  await db.bucket("b").put("k", 1);
  assert.deepEqual(who(cluster.asked), ["n2 PUT"]);
});

test("a response without a context is an error, because no node has sent it", async () => {
  for (const node of cluster.nodes) node.instead = (_asked, response) => reply(response, 200, { hello: "there" });
  await assert.rejects(db.bucket("b").get("k"), { name: "MurmurError", code: "status-200" });
});

test("the client refuses calls above requestsPendingMax", async () => {
  await learned({ limits: { requestsPendingMax: 1 } });
  const first = db.bucket("b").get("k");
  const refusal = {
    name: "OverloadedError",
    code: "overloaded",
    mayHaveApplied: false,
    message: /bulk load.*db\.batch/,
  };
  await assert.rejects(db.bucket("b").get("k"), refusal);
  await first;
  await db.bucket("b").get("k");
});

test("closing the client ends the calls under way, and refuses later ones", async () => {
  await learned();
  cluster.node("n1").instead = () => true;
  const put = db.bucket("b").put("k", 1);
  await eventually(() => cluster.node("n1").asked.length === 1);
  const rejected = assert.rejects(put, { name: "ClosedError", mayHaveApplied: true });
  await db.close();
  await rejected;
  await assert.rejects(db.bucket("b").get("k"), { name: "ClosedError", code: "closed" });
  await db.close();
});

test("stats count the hedges that the client has sent and won, and its retries", async () => {
  await learned();
  const before = db.stats();
  cluster.node("n1").instead = () => true;
  await hedgedRead("n1");
  const after = db.stats();
  assert.ok(after.hedgesSent > before.hedgesSent);
  assert.deepEqual([after.hedgesWon - before.hedgesWon, after.retries], [1, 0]);
  let refusals = 0;
  for (const node of cluster.nodes)
    node.instead = (_, response) => refusals++ === 0 && problem(response, 503, "failed");
  await db.bucket("b").put("k", 1);
  assert.equal(db.stats().retries, 1);
});

test("with onlyGivenNodes the client learns the ring, but sends nothing to other nodes", async () => {
  await db.close();
  db = world.client({ nodes: [cluster.node("n2").url], onlyGivenNodes: true, limits: { unavailableRestMs: 0 } });
  await asksUntil(() => cluster.lookedAt >= 2);
  for (let count = 0; count < 10; count++) await db.bucket("b").put(`k${count}`, count);
  cluster.node("n2").instead = (_, response) => problem(response, 503, "unavailable");
  await assert.rejects(db.bucket("b").get("k", { timeoutMs: 150 }), MurmurError);
  assert.deepEqual([cluster.node("n1").sockets.size, cluster.node("n3").sockets.size], [0, 0]);
});

test("each request has the headers of headersFor, and an op that is JSON already is sent as it is", async () => {
  await db.close();
  db = world.client({ nodes: cluster.urls, token: "secret", headersFor: (url) => ({ "X-For": url }) });
  await db.bucket("b").put("k", 1);
  const op = new JsonOp('{"set":{"price":1.10}}') as object;
  const writes = [
    { bucket: "b", key: "m", op },
    { bucket: "b", key: "c", op: { add: 1 } },
  ];
  await assert.rejects(db.batch({ writes }), MurmurError);
  for (const { node, headers } of cluster.asked) {
    assert.deepEqual([headers["x-for"], headers.authorization], [cluster.node(node).url, "Bearer secret"]);
  }
  const body = String(cluster.asked.find(({ method }) => method === "POST")?.body);
  assert.match(body, /"key":"m","op":\{"set":\{"price":1\.10\}\}/);
  assert.deepEqual(JSON.parse(body).writes[1], writes[1]);
});

test(
  "a write that would count twice goes to another node only while it still waits for a connection",
  OVER_HTTP,
  async () => {
    await learned({ hedge: "never", limits: { socketsMax: 1 } });
    cluster.node("n1").instead = () => true;
    const sent = db
      .bucket("b")
      .put("sent", 1)
      .catch(() => {});
    await eventually(() => whoFor("sent").length === 1);
    await world.passing(CLIENT_LIMITS.timeoutMs * LOST_SHARE, db.bucket("b").put("waiting", 1));
    assert.deepEqual([whoFor("sent"), whoFor("waiting")], [["n1 PUT"], ["n2 PUT"]]);
    await db.close();
    await sent;
  },
);

test("a connection is not used again after the process has stood still for longer than idleSocketMs", async (context) => {
  await learned({ hedge: "never" });
  const { sockets } = cluster.node("n1");
  const before = new Set(sockets);
  const laterMs = Date.now() + 31_000;
  context.mock.method(Date, "now", () => laterMs);
  await db.bucket("b").put("k", 1);
  assert.ok([...sockets].some((socket) => !before.has(socket)));
});

test("if the function for the token throws at a retry, the call rejects with that error", async () => {
  const failure = new Error("no token now");
  await learned({
    token() {
      if (cluster.asked.some(({ method }) => method === "PUT")) throw failure;
      return "secret";
    },
  });
  cluster.node("n1").instead = (_asked, response) => problem(response, 503, "overloaded");
  await assert.rejects(db.bucket("b").put("k", 1), failure);
});
