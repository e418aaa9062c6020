/** The log of slow requests: what it keeps of each protocol, who may see it, and how `murmur slow` prints it. */
import assert from "node:assert/strict";
import { connect } from "node:net";
import { type TestContext, test } from "node:test";
import type { SlowReport, SlowRequest } from "../../../src/api/reports/slow-reports.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { PromMeter } from "../../../src/machine/system/meter.js";
import { SLOW_REQUESTS_MAX, SlowLog } from "../../../src/server/edge/slow-log.js";
import { hashOfToken, newToken, type Role, tokenLine } from "../../../src/server/edge/tokens.js";
import { murmur } from "../../cli/harness.js";
import { eventually } from "../../eventually.js";
import { startOneNode } from "../../one-node.js";
import { RawClient } from "../redis/harness.js";
import { type Changes, FakeStore, startEdge, type TestEdge } from "./harness.js";

const PATH = "/v1/cluster/slow";
const ADA = "/v1/buckets/users/keys/ada";
const TRACE = "0123456789abcdef0123456789abcdef";

/** Starts an edge to which every request is slow. */
async function started(context: TestContext, changes?: Changes): Promise<TestEdge> {
  const edge = await startEdge({ limits: { slowRequestMs: 0 }, ...changes });
  context.after(() => edge.stop());
  return edge;
}

function nameOf({ operation, buckets, key = "-" }: SlowRequest): string {
  return `${operation} ${buckets}/${key}`;
}

test("each kind of request is kept without its values, but no long poll; Redis' errors are counted", async (context) => {
  const node = await startOneNode("redis: { keys: exact }\nbuckets: { a: { writes: agreed }, r: { type: row } }");
  const redis = await RawClient.to(node.port);
  context.after(() => {
    redis.socket.destroy();
    return node.stop();
  });
  const ask = async (path: string, init?: RequestInit) => (await fetch(node.url + path, init)).text();
  const slow = async () => (JSON.parse(await ask(PATH)) as SlowReport).requests;
  const takes = context.mock.method(SlowLog.prototype, "takes", () => true);
  await eventually(async () => {
    // On the direct path only a request that is slow indeed comes to the log.
    await node.db.bucket("a").put("ada", "secret");
    return (await slow())[0]?.protocol === "frames";
  });
  const before = (await slow()).length;
  await node.db.batch({ reads: ["ada", "eve"].map((key) => ({ bucket: "users", key })) });
  const body = JSON.stringify({ reads: [{ bucket: "a", key: "k" }] });
  await ask("/v1/transaction", { method: "POST", headers: { "content-type": "application/json" }, body });
  for (const path of ["r/partitions/p", "users/keys", "users/indexes/i", "users/changes", "users/changes?wait=1ms"]) {
    await ask(`/v1/buckets/${path}`);
  }
  await ask("/v1/publish?channel=c", { method: "POST", body: "secret" });
  for (const command of [
    "AUTH secret",
    "CLIENT SETNAME shop",
    "MSET k secret l secret",
    "MULTI",
    "INCR k",
    "EXEC",
    "SCAN 0",
    "HGET k f",
  ]) {
    await redis.ask(command);
  }
  takes.mock.restore();
  const requests = (await slow()).toReversed().slice(before);
  assert.doesNotMatch(JSON.stringify(await slow()), /secret|AUTH/);
  assert.deepEqual(requests.filter(({ protocol }) => protocol !== "redis").map(nameOf), [
    ...["batch users/ada", "transaction a/k", "range r/p", "list users/-", "find users/-", "changes users/-"],
    "publish /-",
  ]);
  const commands = requests.filter(({ clientName, buckets }) => clientName === "shop" && buckets.length > 0);
  assert.deepEqual(
    commands.map(({ operation, key = "-", keys, result }) => `${operation} ${key} ${keys} ${result}`),
    ["MSET k 2 OK", "EXEC k 1 OK", "SCAN - 0 OK", "HGET k 1 WRONGTYPE"],
  );
  const metrics = await ask("/metrics");
  for (const code of ["ERR", "WRONGTYPE"])
    assert.ok(metrics.includes(`murmur_redis_errors_total{code="${code}"}`), code);
  assert.match(metrics, /murmur_pages_total\{operation="list",result="ok"\} 2/);
});

test("a token sees the requests of its buckets, and keys only if it may read them", async (context) => {
  const tokens = new Map(["admin", "metrics", "read:users", "write"].map((grant) => [grant, newToken()]));
  const lines = [...tokens].map(([grant, token]) => {
    const [role, bucket] = grant.split(":") as [Role, string?];
    const grants = [{ role, buckets: bucket === undefined ? undefined : [bucket] }];
    return tokenLine({ id: role, hash: hashOfToken(token), grants, expiresAtMs: undefined });
  });
  const edge = await started(context, { tokens: lines });
  const headersOf = (grant: string) => ({ authorization: `Bearer ${tokens.get(grant)}` });
  const headers = { ...headersOf("admin"), "content-type": "application/json" };
  const reads = ["pay", "users"].map((bucket) => ({ bucket, key: "eve" }));
  await edge.ask("GET", ADA, { headers });
  await edge.ask("POST", "/v1/batch", { headers, body: JSON.stringify({ reads }) });
  await edge.ask("GET", "/v1/buckets/pay/keys/bob", { headers });
  await edge.ask("GET", ADA);
  const seenBy = async (grant: string, query = "") => {
    const { status, json } = await edge.ask("GET", PATH + query, { headers: headersOf(grant) });
    return status === 200 ? (json as SlowReport).requests.map(nameOf) : status;
  };
  assert.deepEqual(await seenBy("admin"), ["get pay/bob", "batch pay,users/eve", "get users/ada"]);
  assert.deepEqual(await seenBy("metrics", "?bucket=pay"), ["get pay/-", "batch pay,users/-"]);
  assert.deepEqual(await seenBy("read:users", "?limit=2"), ["batch users/-", "get users/ada"]);
  assert.deepEqual([await seenBy("read:users", "?bucket=pay"), await seenBy("write")], [403, 403]);
});

test("murmur slow finds a peer's request by its id, and names the nodes that cannot tell", async (context) => {
  const [one, other] = [await started(context), await started(context)];
  one.store.peers.members = () => ["n1", "n2", "n3"].map((node) => ({ node, isUp: true }));
  one.store.peers.ask = (node, question, _, done) =>
    done({ json: node === "n2" ? other.server.respondToSurvey(question).replaceAll('"n1"', '"n2"') : "" });
  other.store.waitedFor = () => [{ node: "n3", ms: 1200.04, answered: false }];
  await other.ask("GET", `${ADA}?r=ALL`, { headers: { traceparent: `00-${TRACE}-0123456789abcdef-01` } });
  await other.ask("GET", `${ADA}%1B`, { headers: { "x-request-id": "x".repeat(1000) } });
  const slow = (...words: string[]) => murmur(["slow", "--node", `http://127.0.0.1:${one.server.port}`, ...words]);
  const { code, stdout, stderr } = await slow("--id", TRACE, "--limit", "1");
  assert.match(
    stdout,
    new RegExp(`Z +n2 +[\\d,]+ +get ALL +users/ada +404 +n3 1,200 ms \\(went on without it\\) +${TRACE}\n$`),
  );
  assert.deepEqual([code, stderr], [1, "n3 has sent no readable report, so its requests are missing\n"]);
  assert.match((await slow()).stdout, /ada\\u001b.* x{200}…\n/);
});

test("a request whose client has left is kept too", async (context) => {
  const edge = await started(context);
  edge.store.held = [];
  const socket = connect(edge.server.port, "127.0.0.1");
  socket.write(`GET ${ADA} HTTP/1.1\r\nHost: 127.0.0.1:${edge.server.port}\r\n\r\n`);
  await eventually(() => edge.store.reads.length === 1);
  socket.resetAndDestroy();
  await eventually(async () => ((await edge.ask("GET", PATH)).json as SlowReport).requests[0]?.result === "left");
  for (const answer of edge.store.held) answer();
});

test("the log is bounded in its size and its rate, and counts what it skips", () => {
  let nowMs = 0;
  const meter = new PromMeter();
  const log = new SlowLog({ node: new FakeStore(), limits: DEFAULT_LIMITS, meter, wallMs: () => 0 }, () => nowMs);
  const flood = (operation: string, durationMs: number) => {
    for (let index = 0; index < 1000; index++) {
      if (log.takes(durationMs)) log.add(0, { keys: [] }, { protocol: "http", operation, result: "200" });
    }
    const { requests, skipped } = log.report(undefined, 1000);
    return [requests.length, requests.filter((each) => each.operation === operation).length, skipped];
  };
  assert.deepEqual(flood("head", 99), [0, 0, 0]);
  assert.deepEqual(flood("get", 100), [SLOW_REQUESTS_MAX, SLOW_REQUESTS_MAX, 744]);
  nowMs = 1000;
  assert.deepEqual(flood("put", 100), [SLOW_REQUESTS_MAX, 20, 744 + 980]);
  assert.equal(meter.readings("murmur_slow_requests_total")[0]?.value, 2000);
});

test("a read passes Murmur-Late on, and the description of the API has that header", async (context) => {
  const edge = await started(context);
  await edge.ask("GET", ADA, { headers: { "murmur-late": "n2" } });
  await edge.ask("GET", ADA);
  assert.deepEqual(
    edge.store.reads.map(({ lateNode }) => lateNode),
    ["n2", undefined],
  );
  assert.match(JSON.stringify((await edge.ask("GET", "/openapi.json")).json), /"name":"Murmur-Late"/);
});
