/** Reports about all nodes through one, and the files of the dashboard. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { ClusterConflicts, ClusterTop, Overview } from "../../../src/api/reports/survey-reports.js";
import type { PeerResponse } from "../../../src/core/node/node-api.js";
import { PromMeter } from "../../../src/machine/system/meter.js";
import type { Edge } from "../../../src/server/edge/edge.js";
import { History } from "../../../src/server/survey/history.js";
import { EventListener } from "./event-listener.js";
import { startEdge, type TestEdge } from "./harness.js";

const BROWSER = { accept: "text/html,application/xhtml+xml,*/*;q=0.8" };
const OTHERS: Readonly<Record<string, PeerResponse>> = {
  n3: { missing: "down" },
  n4: { json: "{}" },
  n5: { json: '{"of": "another form"}' },
  n6: { json: "" },
};
const MISSING = ["down", "unable", "unable", "unable"].map((why, index) => ({ node: `n${index + 3}`, why }));

async function started(context: TestContext, changes?: Parameters<typeof startEdge>[0]): Promise<TestEdge> {
  const edge = await startEdge(changes);
  context.after(() => edge.stop());
  return edge;
}

/** n1 and its peer n2, which answers. The other peers do not. */
async function startPair(context: TestContext): Promise<readonly [TestEdge, TestEdge]> {
  const one = await started(context);
  const other = await started(context);
  const { peers } = one.store;
  peers.members = () => ["n1", "n2", ...Object.keys(OTHERS)].map((node) => ({ node, isUp: node !== "n3" }));
  peers.ask = (node, question, _, done) =>
    done(OTHERS[node] ?? { json: other.server.respondToSurvey(question).replaceAll('"n1"', '"n2"') });
  return [one, other];
}

test("the hot keys of all nodes are summed, and those who cannot tell are named", async (context) => {
  const [one, other] = await startPair(context);
  const hot = (key: string, rate: number) =>
    ({ bucket: "users", key, readsPerSecond: rate, writesPerSecond: 1, errorPerSecond: 0.1 }) as const;
  one.store.top = () => ({ node: "n1", keys: [hot("ada", 10), hot("eve", 7)] });
  other.store.top = () => ({ node: "n1", keys: [hot("eve", 6)] });
  const { keys, missing } = (await one.ask("GET", "/v1/cluster/top")).json as ClusterTop;
  assert.deepEqual(keys, [{ ...hot("eve", 13), writesPerSecond: 2, errorPerSecond: 0.2 }, hot("ada", 10)]);
  assert.deepEqual(missing, MISSING);
});

test("the sizes of buckets are summed, and a node that still counts is not taken for empty", async (context) => {
  const [one, other] = await startPair(context);
  const size = (bucket: string, rows: number) => ({ bucket, rows, bytes: 10 * rows });
  const report = async () => (await one.ask("GET", "/v1/cluster/sizes")).json;
  const own = { buckets: [size("users", 5), size("carts", 4)], estimated: false };
  one.store.sizes = () => own;
  assert.deepEqual(await report(), { node: "n1", ...own, counting: ["n2"], missing: MISSING });

  other.store.sizes = () => ({ buckets: [size("carts", 3)], estimated: true });
  const buckets = [size("carts", 7), size("users", 5)];
  assert.deepEqual(await report(), { node: "n1", buckets, estimated: true, counting: [], missing: MISSING });
});

test("the lost updates of all nodes are of one bucket, and no more than asked for", async (context) => {
  const [one] = await startPair(context);
  const { conflicts } = (await one.ask("GET", "/v1/cluster/conflicts?bucket=tags&limit=3")).json as ClusterConflicts;
  assert.deepEqual(
    conflicts.map(({ bucket, noticedBy }) => `${bucket} ${noticedBy}`),
    ["tags n1", "tags n1", "tags n2"],
  );
});

test("the first overview comes at once, with what only a peer knows of itself", async (context) => {
  const [one, other] = await startPair(context);
  const member = { state: "up", host: "h", http: 1, peer: 2, rack: "r", datacenter: "d", partitions: 8 } as const;
  const status = { ...one.store.cluster(), nodes: ["n1", "n2"].map((node) => ({ ...member, node })) };
  one.store.cluster = () => status;
  other.store.cluster = () => ({ ...status, disk: "full" });
  const listener = await EventListener.open(one.server.port, "", "/v1/cluster/events");
  context.after(() => listener.close());
  const { findings, vitals, missing }: Overview = await listener.next("overview");
  assert.deepEqual(
    findings.map(({ level, kind, command }) => [level, kind, command]),
    [["error", "disk", "murmur buckets n2"]],
  );
  assert.deepEqual(
    vitals.map(({ self, nodes }) => [self, nodes.length]),
    [
      ["n1", 1],
      ["n2", 1],
    ],
  );
  assert.deepEqual(missing, MISSING);
});

test("the overview has the findings of murmur status about levels, sizes and connections", async (context) => {
  const [one, other] = await startPair(context);
  const member = { state: "up", host: "h", http: 1, peer: 2, rack: "r", datacenter: "d", partitions: 8 } as const;
  const status = { ...one.store.cluster(), nodes: ["n1", "n2"].map((node) => ({ ...member, node })) };
  const process = { pid: 1, data: "data", memoryBytes: 1, connections: 128, connectionsMax: 128, storeBytes: 9e9 };
  const frozen = [{ bucket: "old", differences: ["consistency.read ONE"], declaration: "old: {}" }];
  const settings = { ...one.store.settings(), frozen };
  one.store.cluster = () => status;
  one.store.settings = () => settings;
  other.store.cluster = () => ({ ...status, process });
  const listener = await EventListener.open(one.server.port, "", "/v1/cluster/events");
  context.after(() => listener.close());
  const { findings }: Overview = await listener.next("overview");
  assert.deepEqual(
    findings.map(({ level, kind, nodes }) => `${level} ${kind} ${nodes}`),
    ["error connections n2", "warning levels ", "warning size n2"],
  );
});

test("a node keeps three minutes of its seconds, also when its clock is set back", () => {
  const meter = new PromMeter();
  const samplers: Edge["samplers"] = new Set();
  let second = 1000;
  let isUp = true;
  const node = { peers: { members: () => [{ node: "n2", isUp }] } };
  const history = new History({ node, samplers, wallMs: () => second * 1000 } as unknown as Edge, meter);
  for (; second < 1200; second++) history.record();
  isUp = false;
  for (const [result, times] of Object.entries({ ok: 2, "not-found": 1, timeout: 1 })) {
    meter.count("murmur_reads_total", { level: "ONE", result }, times * 1000);
  }
  for (const durationMs of [1, 1, 1, 2]) for (const sampler of samplers) sampler.record(durationMs);
  history.record();
  const [before, last] = history.last(2);
  assert.deepEqual([before?.reads, before?.p50Ms, before?.down], [0, undefined, undefined]);
  assert.deepEqual([last?.at, last?.p50Ms, last?.p99Ms, last?.down], [1200, 1, 2, ["n2"]]);
  assert.equal(Math.round((last?.reads ?? 0) / (last?.failed ?? 0)), 4);
  assert.deepEqual([history.last(1000).length, history.last(0).length], [180, 0]);
  assert.notEqual(history.downMs("n2"), undefined);
  second = 1100;
  isUp = true;
  history.record();
  assert.deepEqual([history.last(1)[0]?.at, history.last(1000).length, history.downMs("n2")], [1100, 80, undefined]);
});

test("browsers get the dashboard at /, and all others the index", async (context) => {
  const edge = await started(context);
  const typeFor = async (accept: string) =>
    (await edge.ask("GET", "/", { headers: { accept } })).headers["content-type"];
  assert.equal(await typeFor(BROWSER.accept), "text/html; charset=utf-8");
  for (const accept of ["*/*", "application/json", "text/html;q=0", "application/json, text/html;q=0.5"]) {
    assert.equal(await typeFor(accept), "application/json", accept);
  }
  const { headers } = await edge.ask("GET", "/", { headers: BROWSER });
  assert.match(String(headers["content-security-policy"]), /^default-src 'none'; script-src 'self';/);
  assert.equal(headers.vary, "Accept");
  assert.equal(
    (await edge.ask("GET", "/", { headers: { ...BROWSER, "if-none-match": `${headers.etag}` } })).status,
    304,
  );
  for (const path of ["/web/", "/web/../http/tokens.js", "/web/%2e%2e/index.js", "/web/parts/way.d.ts"]) {
    assert.equal((await edge.ask("GET", path)).status, 404, path);
  }
});

test("the dashboard's files need no token, and its data do", async (context) => {
  const edge = await started(context, { tokens: [] });
  const statusOf = async (path: string, method = "GET") =>
    (await edge.ask(method, path, { headers: { ...BROWSER, host: "balancer.example" } })).status;
  for (const path of ["/", "/web/dashboard/main.js", "/web/lib/preact.js", "/web/lib/geist.woff2"]) {
    assert.equal(await statusOf(path), 200, path);
  }
  for (const path of ["/v1/cluster", "/v1/cluster/events", "/v1/cluster/top", "/v1/cluster/conflicts", "/web/none"]) {
    assert.equal(await statusOf(path), 401, path);
  }
  assert.equal(await statusOf("/", "POST"), 401);
  assert.equal((await edge.ask("GET", "/")).status, 401);
});
