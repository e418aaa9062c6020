/** The administrative paths: status, health, metrics and the description of the API, and never a page of Express. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { ReplicaCall } from "../../../src/core/coordinator/requests.js";
import type { Log } from "../../../src/core/ports.js";
import { type Answer, startEdge, type TestEdge } from "./harness.js";

let edge: TestEdge;
before(async () => {
  edge = await startEdge();
});
after(() => edge.stop());

interface Described {
  readonly parameters?: readonly { readonly name: string; readonly in: string }[];
  readonly responses: Readonly<Record<string, unknown>>;
}

async function describedPaths(): Promise<Record<string, Record<string, Described>>> {
  return (await edge.ask("GET", "/openapi.json")).json.paths as Record<string, Record<string, Described>>;
}

function assertIsOurs(answer: Answer, label: string): void {
  const text = answer.body.toString();
  assert.doesNotMatch(text, /<\/?html|node_modules|\bat .*:\d+:\d+|Error:/i, label);
  assert.equal(answer.headers["x-powered-by"], undefined, label);
  assert.equal(answer.headers["x-content-type-options"], "nosniff", label);
  assert.equal(answer.headers["access-control-allow-origin"], undefined, label);
}

test("the state of the cluster is answered as the store reports it", async () => {
  const table: [path: string, expected: object][] = [
    ["/v1/cluster", edge.store.cluster()],
    ["/v1/ring", edge.store.ring()],
    ["/v1/jobs", { node: "n1", jobs: edge.store.jobs() }],
    ["/v1/latency", edge.store.latency()],
    ["/v1/top", edge.store.top()],
    ["/v1/conflicts", edge.store.conflicts(undefined, 100)],
    ["/v1/conflicts?bucket=b&limit=1", edge.store.conflicts("b", 1)],
    ["/v1/hints", { node: "n1", targets: edge.store.hints() }],
    ["/v1/repair", { node: "n1", ...edge.store.repairStatus() }],
    ["/v1/owners/users/a%2Fb", { token: "users:612f62", partition: 3, owners: [] }],
    ["/v1/owners/users/%00", { token: "users:00", partition: 3, owners: [] }],
    ["/v1/owners64/users/YS9i?x=1", { token: "users:612f62", partition: 3, owners: [] }],
    ["/health/live", { live: true }],
    ["/health/ready", { ready: true, draining: false, sees: ["n1"] }],
  ];
  for (const [path, expected] of table) {
    const got = await edge.ask("GET", path);
    assert.equal(got.status, 200, path);
    assert.equal(got.headers["content-type"], "application/json", path);
    assert.equal(got.headers["content-security-policy"], "default-src 'none';frame-ancestors 'none'");
    assert.deepEqual(got.json, JSON.parse(JSON.stringify(expected)), path);
    assertIsOurs(got, path);
    const head = await edge.ask("HEAD", path);
    assert.equal(head.headers["content-length"], got.headers["content-length"], path);
  }
});

test("/health/ready says whether the node is ready, and why not", async () => {
  edge.store.waitsFor = "start n2";
  const got = await edge.ask("GET", "/health/ready");
  const scraped = await edge.ask("GET", "/metrics");
  edge.store.waitsFor = undefined;
  assert.match(scraped.body.toString(), /^murmur_ready 0$/m);
  assert.match((await edge.ask("GET", "/metrics")).body.toString(), /^murmur_ready 1$/m);
  assert.equal(got.status, 503);
  assert.deepEqual(got.json, { ready: false, draining: false, sees: ["n1"], waitsFor: "start n2" });
  assert.equal((await edge.ask("GET", "/health/live")).status, 200);
});

test("a scrape has the progress and the last pass of each job", async () => {
  const lines = (await edge.ask("GET", "/metrics")).body.toString().split("\n");
  const gauges = { progress_ratio: 0.25, blocked: 1, last_pass_age_seconds: 60, last_pass_duration_seconds: 4 };
  for (const [gauge, value] of Object.entries(gauges)) {
    assert.ok(lines.includes(`murmur_job_${gauge}{name="index-walk"} ${value}`), gauge);
  }
});

test("/health/serving fails while the node is not ready or is cut off, and /health/ready only for the first", async () => {
  const probes = async (waitsFor?: string, cutOffBy?: string) => {
    Object.assign(edge.store, { waitsFor, cutOffBy });
    const serving = await edge.ask("GET", "/health/serving", { headers: { host: "10.0.0.7:8101" } });
    return [(await edge.ask("GET", "/health/ready")).status, serving.status, serving.json];
  };
  assert.deepEqual(await probes("start n2"), [503, 503, { serving: false, waitsFor: "start n2" }]);
  assert.deepEqual(await probes(undefined, "no quorum"), [200, 503, { serving: false, waitsFor: "no quorum" }]);
  assert.deepEqual(await probes(), [200, 200, { serving: true }]);
});

test("the replicas of a key are asked for by its address, and by a sort key in a row bucket only", async () => {
  const values = [{ contentType: "text/plain", value: "YS9i" }];
  const replicas = [{ node: "n1", state: "same", rebuilding: false, values }];
  const cell = await edge.ask("GET", "/v1/replicas64/rows-of-counters/YS9i?sort=x+y&timeout=1s");
  assert.deepEqual(cell.json, { bucket: "rows-of-counters", key: "a/b", sort: "x y", type: "counter", replicas });
  const statuses = { "users/a%2Fb": 200, "users/a?sort=x": 400, "row/a": 400, "row/a?sort=": 400, "unheard-of/a": 503 };
  for (const [rest, status] of Object.entries(statuses)) {
    assert.equal((await edge.ask("GET", `/v1/replicas/${rest}`)).status, status, rest);
  }
  edge.warnings.length = 0;
});

test("only a POST accepts lost data, and its answer says what was lost", async () => {
  const path = "/v1/data-loss/accept";
  const accepted = { nodes: ["n1"], partitions: 3, empty: 1 };
  assert.deepEqual((await edge.ask("POST", path)).json, { node: "n1", accepted });
  assert.equal((await edge.ask("GET", path)).status, 405);
});

test("only a POST that no foreign page sent stops the node, after it was answered", async () => {
  const path = "/v1/drain";
  assert.equal((await edge.ask("GET", path)).status, 405);
  assert.equal((await edge.ask("POST", path, { headers: { origin: "https://evil.example" } })).status, 403);
  assert.equal(edge.store.stops, 0);
  const { drainMsMax } = (await edge.ask("POST", path)).json;
  assert.ok(Number(drainMsMax) > 0);
  assert.equal(edge.store.stops, 1);
  edge.store.stops = undefined;
  const refused = await edge.ask("POST", path);
  edge.store.stops = 0;
  assert.deepEqual([refused.status, refused.json.code], [403, "forbidden"]);
});

test("the log level is set by a POST, and each answer is logged while it is debug", async () => {
  const path = "/v1/log-level";
  const lines: object[] = [];
  const log: Partial<Log> = { level: "info", debug: (sentence, facts) => void lines.push({ sentence, ...facts }) };
  const other = await startEdge({ log });
  const answered = await other.ask("POST", `${path}?level=warn`);
  assert.deepEqual(answered.json, { node: "n1", level: "warn" });
  assert.deepEqual((await other.ask("GET", path)).json, { node: "n1", level: "warn" });
  for (const query of ["", "?level=", "?level=loud", "?level=info&node=n2", "?node=n1"]) {
    assert.equal((await other.ask("POST", path + query)).status, 400, query);
  }
  await other.stop();
  const { durationMs, ...first } = JSON.parse(JSON.stringify(lines[0]));
  assert.deepEqual(first, { sentence: "request", method: "POST", path: `${path}?level=warn`, status: 200 });
  assert.ok(durationMs > 0);
});

test("the log level of a node whose log is kept by another program is not set here", async () => {
  assert.deepEqual((await edge.ask("GET", "/v1/log-level")).json, { node: "n1", level: null });
  assert.equal((await edge.ask("POST", "/v1/log-level?level=debug")).status, 403);
});

test("the first page links to all others", async () => {
  const index = await edge.ask("GET", "/");
  assert.equal(index.status, 200);
  assert.equal(index.json.node, "n1");
  for (const link of index.json.links as string[]) {
    const needsLog = /^\/v1\/(layout|layout\/plan|log)$/.test(link);
    assert.equal((await edge.ask("GET", link)).status, needsLog ? 503 : 200, link);
  }
});

test("an unknown path is answered by a problem, never by an HTML page", async () => {
  const table: [method: string, path: string, status: number, code: string][] = [
    ["GET", "/nowhere", 404, "not-found"],
    ["GET", "/v1/cluster/", 404, "not-found"],
    ["GET", "/V1/cluster", 404, "not-found"],
    ["GET", "//user@[bad/v1", 404, "not-found"],
    ["GET", "/%", 404, "not-found"],
    ["GET", "/v1/owners/users", 404, "not-found"],
    ["GET", "/v1/owners/users/", 400, "bad-request"],
    ["GET", "/v1/owners/users/%", 400, "bad-request"],
    ["GET", "/v1/conflicts?bucket=a%2Fb", 400, "bad-request"],
    ["GET", "/v1/conflicts?limit=0", 400, "bad-request"],
    ["GET", "/v1/conflicts?values=true", 400, "bad-request"],
    ["GET", "/v1/owners/users/%ff", 400, "bad-request"],
    ["GET", "/v1/owners64/users/*", 400, "bad-request"],
    ["GET", "/v1/owners/b%20d/x", 400, "bad-request"],
    ["POST", "/v1/cluster", 405, "method-not-allowed"],
    ["DELETE", "/v1/owners/users/a", 405, "method-not-allowed"],
    ["OPTIONS", "/metrics", 405, "method-not-allowed"],
    ["GET", `/${"a".repeat(9000)}`, 414, "uri-too-long"],
  ];
  for (const [method, path, status, code] of table) {
    const got = await edge.ask(method, path, method === "POST" ? { body: "{" } : {});
    assert.equal(got.status, status, `${method} ${path}`);
    assert.equal(got.headers["content-type"], "application/problem+json");
    assert.equal(got.json.code, code);
    assert.equal(got.headers.allow, status === 405 ? "GET, HEAD" : undefined);
    assertIsOurs(got, path);
  }
});

test("an internal error is logged, and its text is not sent to the client", async () => {
  const { store } = edge;
  const ring = store.ring;
  store.ring = () => {
    throw new Error("secret of /srv/murmur/file.js:1:1");
  };
  const got = await edge.ask("GET", "/v1/ring");
  store.ring = ring;
  assert.equal(got.status, 500);
  assert.equal(got.json.code, "internal");
  assert.doesNotMatch(got.body.toString(), /secret|srv/);
  assertIsOurs(got, "500");
  assert.equal(edge.warnings.length, 1);
});

test("a flush waits for the hints, within a timeout, and says how many are left", async () => {
  const path = "/v1/hints/flush";
  const whole = await edge.ask("POST", path);
  assert.deepEqual([whole.status, whole.json], [200, { node: "n1", hints: 2, left: 0, complete: true }]);
  assert.deepEqual((await edge.ask("POST", `${path}?timeout=50ms`)).json.complete, false);
  const refusals: [method: string, query: string, status: number, detail: RegExp][] = [
    ["GET", "", 405, /POST/],
    ["POST", "?timeout=soon", 400, /^timeout takes a duration/],
    ["POST", "?timeout=0ms", 400, /^timeout takes a duration/],
    ["POST", "?timeout=1h", 400, /^timeout is at most 30000ms/],
    ["POST", "?wait=1s", 400, /^a flush takes no parameter but timeout/],
  ];
  for (const [method, query, status, detail] of refusals) {
    const got = await edge.ask(method, `${path}${query}`);
    assert.equal(got.status, status, query);
    assert.match(got.json.detail as string, detail);
  }
  const foreign = await edge.ask("POST", path, { headers: { origin: "https://evil.example" } });
  assert.equal(foreign.status, 403);
  edge.store.held = [];
  const busy = await edge.ask("POST", path);
  edge.store.held = undefined;
  assert.deepEqual([busy.status, busy.json.code], [503, "overloaded"]);
});

test("a POST begins a repair, and a GET reports on it", async () => {
  const path = "/v1/repair";
  const begun = await edge.ask("POST", `${path}?check=true&bucket=users`);
  assert.deepEqual([begun.status, begun.json.begun, begun.json.node], [200, true, "n1"]);
  assert.deepEqual(edge.store.repairs, [{ isCheck: true, bucket: "users" }]);
  assert.equal((await edge.ask("POST", path)).json.begun, false);
  assert.deepEqual(edge.store.repairs[1], { isCheck: false, bucket: undefined });
  const refusals: [method: string, query: string, status: number, detail: RegExp][] = [
    ["PUT", "", 405, /GET, HEAD, POST/],
    ["POST", "?check=yes", 400, /^check takes true or false, not "yes"/],
    ["POST", "?bucket=", 400, /^a bucket's name is/],
    ["POST", "?bucket=users&bucket=carts", 400, /^bucket is given twice/],
    ["POST", "?buckets=users", 400, /^a repair takes no parameter but check and bucket/],
  ];
  for (const [method, query, status, detail] of refusals) {
    const got = await edge.ask(method, `${path}${query}`);
    assert.equal(got.status, status, query);
    assert.match(got.json.detail as string, detail);
  }
  const foreign = await edge.ask("POST", path, { headers: { origin: "https://evil.example" } });
  assert.equal(foreign.status, 403);
  assert.equal(edge.store.repairs.length, 2);
});

test("the metrics count requests and never show keys", async () => {
  await edge.ask("PUT", "/v1/buckets/users/keys/a-key?w=2", { body: "x" });
  await edge.ask("GET", "/v1/buckets/users/keys/a-key?r=one");
  await edge.ask("GET", "/v1/buckets/users/keys/no-key");
  await edge.ask("PATCH", "/v1/buckets/users/keys/a-key");
  const got = await edge.ask("GET", "/metrics");
  assert.match(got.headers["content-type"] as string, /^text\/plain; version=0.0.4/);
  const text = got.body.toString();
  for (const line of [
    'murmur_writes_total{level="2",result="ok"} 1',
    'murmur_reads_total{level="ONE",result="ok"} 1',
    'murmur_reads_total{level="QUORUM",result="not-found"} 1',
    'murmur_request_seconds_count{operation="read"} 2',
    'murmur_request_seconds_count{operation="write"} 1',
  ]) {
    assert.ok(text.includes(`${line}\n`), line);
  }
  assert.match(text, /^murmur_requests_refused_total\{code="method-not-allowed"\} \d+$/m);
  assert.doesNotMatch(text, /a-key|no-key/);
});

test("every path and method in the API's description exists", async () => {
  const paths = await describedPaths();
  assert.ok(Object.keys(paths).length >= 11);
  for (const [template, item] of Object.entries(paths)) {
    const path = template.replace("{bucket}", "users").replace("{key}", "YQ");
    for (const method of Object.keys(item).filter((name) => name !== "parameters")) {
      const got = await edge.ask(method.toUpperCase(), path, method === "put" ? { body: "x" } : {});
      assert.ok(Object.keys(item[method]?.responses ?? {}).includes(String(got.status)), `${method} ${path}`);
      assert.notEqual(got.status, 405);
    }
  }
});

test("the API's description has every state of a replica in an envelope", async () => {
  const states: readonly ReplicaCall["state"][] = ["same", "behind", "failed", "pending"];
  const { components } = (await edge.ask("GET", "/openapi.json")).json as unknown as {
    components: { schemas: { Envelope: { properties: { replicas: { items: { properties: { state: object } } } } } } };
  };
  const { state } = components.schemas.Envelope.properties.replicas.items.properties;
  assert.deepEqual((state as { enum: string[] }).enum, states);
});

const ADD = { body: '{"add":1}', headers: { "content-type": "application/json" } };

test("the API's description has every query parameter", async () => {
  const values: Record<string, string> = {
    consistency: "ONE",
    timeout: "1s",
    ttl: "1s",
    stamp: "1",
    repeated: "1s",
    readRepair: "never",
    merge: "never",
    hedge: "never",
    return: "minimal",
    written: "true",
  };
  const key = "/v1/buckets/{bucket}/keys/{key}";
  const operations = Object.entries((await describedPaths())[key] ?? {}).filter(([name]) => name !== "parameters");
  for (const [method, { parameters = [] }] of operations) {
    const names = parameters.filter((parameter) => parameter.in === "query").map(({ name }) => name);
    assert.ok(names.length >= 2, method);
    // Only row buckets have cells, only agreed ones take a fencing token, and only sets and maps are read in parts.
    // They, sessions, the stamps of calls, and `expiresAt`, which excludes `ttl`, have tests of their own.
    const parts = ["has", "size", "field"];
    const special = ["sort", "fence", "seen", "actor", "above", "expiresAt", ...parts];
    const plain = names.filter((name) => !special.includes(name));
    assert.ok(names.includes("sort"), method);
    if (method === "get") for (const part of parts) assert.ok(names.includes(part), part);
    const query = plain.map((name) => `${name}=${values[name]}`).join("&");
    const [bucket, sent] = method === "post" ? ["visits", ADD] : ["stamped", { headers: { "murmur-began": "1" } }];
    const actor = names.includes("actor") ? "&actor=0123456789ab" : "";
    const got = await edge.ask(method.toUpperCase(), `/v1/buckets/${bucket}/keys/b?${query}${actor}`, sent);
    assert.ok([200, 204, 404].includes(got.status), `${method} ${query}`);
  }
});
