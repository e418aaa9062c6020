/** Access control: which token may use which route, what all others are told, and how tokens are made and revoked. */

import assert from "node:assert/strict";
import { after, before, mock, test } from "node:test";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { PromMeter } from "../../../src/machine/system/meter.js";
import { Access } from "../../../src/server/edge/access.js";
import { hashOfToken, newToken, parseTokens, ROLES, type Role, tokenLine } from "../../../src/server/edge/tokens.js";
import { accessRefusal, permissionFor } from "../../../src/server/http/access-rules.js";
import { openApi } from "../../../src/server/http/openapi.js";
import { eventually } from "../../eventually.js";
import type { Description } from "./described.js";
import { type Answer, FakeStore, NOW_MS, startEdge, type TestEdge } from "./harness.js";

/** One token for each role, for all buckets and for one. */
const TOKENS: ReadonlyMap<string, string> = new Map(
  ROLES.flatMap((role) => (role === "backup" ? role : [role, `${role}:users`])).map((grant) => [grant, newToken()]),
);

function lineOf(grant: string, token: string, expiresAtMs?: number): string {
  const [role, bucket] = grant.split(":") as [Role, string?];
  const grants = [{ role, buckets: bucket === undefined ? undefined : [bucket] }];
  return tokenLine({ id: grant.replace(":", "-"), hash: hashOfToken(token), grants, expiresAtMs });
}

const LINES = [...TOKENS].map(([grant, token]) => lineOf(grant, token));

function openAccess(changes: { store?: FakeStore; allowsAnonymous?: boolean; lines?: readonly string[] } = {}): Access {
  const { store = new FakeStore(), allowsAnonymous = false, lines = LINES } = changes;
  const access = new Access({
    shared: store.tokens(),
    allowsAnonymous,
    meter: new PromMeter(),
    wallMs: () => NOW_MS,
  });
  access.setFileTokens(parseTokens(lines.join("\n"), "tokens"));
  return access;
}

function bearer(token: string | undefined): { authorization?: string } {
  return token === undefined ? {} : { authorization: `Bearer ${token}` };
}

function refusalOf(access: Access, token: string | undefined, method = "GET", url = "/v1/buckets/users/keys/a") {
  return accessRefusal(access, { method, url, headers: bearer(token) });
}

const ADMINS = ["admin"];
const READERS = ["read", "admin", "read:users", "admin:users"];
const WRITERS = ["write", "admin", "write:users", "admin:users"];
const METRICS = ["metrics", "admin"];
const BACKUPS = ["backup", "admin"];
const ALL = [...TOKENS.keys()].filter((grant) => grant !== "backup");
const PUBLIC = [...TOKENS.keys(), undefined];

/** Every operation of /openapi.json, and the tokens that may use it for the bucket `users`. */
const ALLOWED: Readonly<Record<string, readonly (string | undefined)[]>> = {
  "get /v1/buckets/{bucket}/keys/{key}": READERS,
  "head /v1/buckets/{bucket}/keys/{key}": READERS,
  "put /v1/buckets/{bucket}/keys/{key}": WRITERS,
  "post /v1/buckets/{bucket}/keys/{key}": WRITERS,
  "delete /v1/buckets/{bucket}/keys/{key}": WRITERS,
  "get /v1/buckets/{bucket}/keys64/{key}": READERS,
  "head /v1/buckets/{bucket}/keys64/{key}": READERS,
  "put /v1/buckets/{bucket}/keys64/{key}": WRITERS,
  "post /v1/buckets/{bucket}/keys64/{key}": WRITERS,
  "delete /v1/buckets/{bucket}/keys64/{key}": WRITERS,
  "get /v1/buckets/{bucket}/partitions/{key}": READERS,
  "delete /v1/buckets/{bucket}/partitions/{key}": WRITERS,
  "get /v1/buckets/{bucket}/partitions64/{key}": READERS,
  "delete /v1/buckets/{bucket}/partitions64/{key}": WRITERS,
  "get /v1/buckets/{bucket}/keys": READERS,
  "get /v1/buckets/{bucket}/changes": READERS,
  "get /v1/buckets/{bucket}/indexes/{index}": READERS,
  "get /v1/indexes": ["read", "admin"],
  "put /v1/indexes/{bucket}/{index}": ["admin", "admin:users"],
  "delete /v1/indexes/{bucket}/{index}": ["admin", "admin:users"],
  "get /v1/owners/{bucket}/{key}": READERS,
  "get /v1/owners64/{bucket}/{key}": READERS,
  "get /v1/replicas/{bucket}/{key}": READERS,
  "get /v1/replicas64/{bucket}/{key}": READERS,
  "post /v1/batch": ALL,
  "post /v1/transaction": ALL,
  // The roles of these depend on their channels: see test/client/pubsub.long.ts.
  "post /v1/publish": ALL,
  "get /v1/subscribe": ALL,
  "put /v1/subscribe/{stream}": ALL,
  "delete /v1/subscribe/{stream}": ALL,

  "get /": ALL,
  "get /openapi.json": ALL,
  "get /v1/cluster": ALL,
  "get /v1/ring": ALL,
  "get /v1/settings": ALL,
  "get /v1/members": ALL,
  "get /v1/layout": METRICS,
  "get /v1/layout/plan": METRICS,
  "get /v1/log": METRICS,
  "get /health/live": PUBLIC,
  "get /health/ready": PUBLIC,
  "get /health/serving": PUBLIC,
  "get /metrics": METRICS,
  "get /v1/jobs": METRICS,
  "get /v1/shelf": METRICS,
  "get /v1/latency": METRICS,
  "get /v1/events": METRICS,
  "get /v1/hints": METRICS,
  "get /v1/log-level": METRICS,
  "get /v1/repair": METRICS,
  "get /v1/cluster/events": METRICS,
  "get /v1/cluster/sizes": METRICS,
  "get /v1/cluster/top": ["read", "admin"],
  "get /v1/cluster/conflicts": ["read", "admin"],
  // The handler asks for roles: see slow.test.ts.
  "get /v1/cluster/slow": ALL,
  "get /v1/top": ["read", "admin"],
  "get /v1/conflicts": ["read", "admin"],
  "post /v1/hints/flush": ADMINS,
  "post /v1/repair": ADMINS,
  "post /v1/log-level": ADMINS,
  "post /v1/drain": ADMINS,
  "post /v1/data-loss/accept": ADMINS,
  "put /v1/backup-hold": BACKUPS,
  "delete /v1/backup-hold": BACKUPS,
  "post /v1/layout/add": ADMINS,
  "post /v1/layout/remove": ADMINS,
  "post /v1/layout/replace": ADMINS,
  "post /v1/layout/set": ADMINS,
  "post /v1/layout/commit": ADMINS,
  "post /v1/layout/cancel": ADMINS,
  "post /v1/log/recover": ADMINS,
  "post /v1/buckets": ADMINS,
  "get /v1/buckets": ALL,
  "put /v1/settings/{bucket}": ["admin", "admin:users"],
  "get /v1/generations/{bucket}": ["admin", "admin:users"],
  "get /v1/conversions/{bucket}": ["admin", "admin:users"],
  "get /v1/shelf/{bucket}": ["admin", "admin:users"],
  "delete /v1/shelf/{bucket}": ["admin", "admin:users"],
  "delete /v1/buckets/{bucket}": ["admin", "admin:users"],
  "put /v1/feeds/{bucket}": ["admin", "admin:users"],
  "delete /v1/feeds/{bucket}": ["admin", "admin:users"],
  "delete /v1/layout/plan": ADMINS,
  "get /v1/tokens": ADMINS,
  "post /v1/tokens": ADMINS,
  "delete /v1/tokens/{id}": ADMINS,
};

test("every route takes the tokens of its row, and refuses all others", () => {
  const { paths } = openApi("1", DEFAULT_LIMITS) as unknown as Description;
  const operations = Object.entries(paths).flatMap(([path, item]) =>
    Object.keys(item).flatMap((method) => (method === "parameters" ? [] : `${method} ${path}`)),
  );
  assert.deepEqual(operations.toSorted(), Object.keys(ALLOWED).sort(), "each route needs a row here");
  const access = openAccess();
  for (const operation of operations) {
    const [method, template] = operation.split(" ") as [string, string];
    const url = template.replace("{bucket}", "users").replace(/\{\w+\}/, "YQ");
    for (const grant of PUBLIC) {
      const token = grant === undefined ? undefined : TOKENS.get(grant);
      const found = refusalOf(access, token, method.toUpperCase(), url)?.status;
      const refused = grant === undefined ? 401 : 403;
      assert.equal(found, ALLOWED[operation]?.includes(grant) ? undefined : refused, `${operation} with ${grant}`);
    }
  }
});

test("the administrator of a bucket may create it, and no other", () => {
  const access = openAccess();
  const statusOf = (grant: string, query: string) =>
    refusalOf(access, TOKENS.get(grant), "POST", `/v1/buckets?${query}`)?.status;
  assert.equal(statusOf("admin:users", "name=users&type=set"), undefined);
  for (const query of ["name=carts", "name=carts&bucket=users", "type=set"])
    assert.equal(statusOf("admin:users", query), 403, query);
  assert.equal(statusOf("write:users", "name=users"), 403);
});

test("a refusal names what is missing", () => {
  const access = openAccess();
  const write = (token: string | undefined) => refusalOf(access, token, "PUT", "/v1/buckets/carts/keys/a?w=ONE");
  assert.match(write(undefined)?.detail ?? "", /needs a token.*Authorization: Bearer/);
  assert.deepEqual(write(undefined)?.headers, ["WWW-Authenticate", 'Bearer realm="murmur"']);
  assert.match(write(TOKENS.get("write:users"))?.detail ?? "", /token write-users lacks the role write:carts/);
  assert.match(write("murmur_wrong")?.detail ?? "", /no such token/);
  assert.match(
    accessRefusal(access, { url: "/", headers: { authorization: "Basic YQ==" } })?.detail ?? "",
    /has no token/,
  );
  const top = refusalOf(access, TOKENS.get("read:users"), "GET", "/v1/top");
  assert.match(top?.detail ?? "", /lacks the role read for all buckets/);
  assert.equal(refusalOf(access, TOKENS.get("read:users"), "GET", "/v1/conflicts?bucket=users"), undefined);
  assert.equal(refusalOf(access, TOKENS.get("admin"), "GET", "/v1/unheard-of")?.status, 404);
});

test("an expired token is refused, and so is one that a node has not heard of yet", () => {
  const old = newToken();
  const young = newToken();
  const store = new FakeStore();
  const access = openAccess({ store, lines: [lineOf("read", old, NOW_MS), lineOf("write", young, NOW_MS + 1)] });
  assert.match(refusalOf(access, old)?.detail ?? "", /the token read has expired/);
  assert.equal(refusalOf(access, young, "PUT"), undefined);
  store.isBehind = true;
  assert.equal(refusalOf(access, newToken())?.status, 503);
  assert.equal(refusalOf(access, young, "PUT"), undefined);
});

test("with `anonymous`, a request without a token has all rights, and a wrong token none", () => {
  const access = openAccess({ allowsAnonymous: true });
  assert.equal(refusalOf(access, undefined, "POST", "/v1/drain"), undefined);
  assert.equal(refusalOf(access, newToken())?.status, 401);
  const throughProxy = { method: "GET", url: "/v1/cluster", headers: { authorization: "Basic YQ==" } };
  assert.equal(accessRefusal(access, throughProxy), undefined, "this header had no meaning before there were tokens");
});

test("wrong tokens are answered late, as many as there is room for, and right ones never", () => {
  mock.timers.enable({ apis: ["setTimeout"] });
  try {
    const access = openAccess();
    let answered = 0;
    const refuse = (token: string | undefined) => {
      const problem = refusalOf(access, token, "PUT");
      if (problem !== undefined) access.delay(bearer(token), problem, () => answered++);
    };
    refuse(undefined);
    refuse(TOKENS.get("read"));
    assert.equal(answered, 2, "neither is a guess");
    for (let guess = 0; guess < 300; guess++) refuse("murmur_wrong");
    assert.equal(answered, 2 + 300 - 256);
    assert.equal(refusalOf(access, TOKENS.get("write"), "PUT"), undefined);
    mock.timers.tick(200);
    assert.equal(answered, 302);
  } finally {
    mock.timers.reset();
  }
});

let edge: TestEdge;
const logged: string[] = [];
before(async () => {
  const note = (...line: unknown[]) => void logged.push(JSON.stringify(line));
  edge = await startEdge({ tokens: LINES, log: { info: note, warn: note, debug: note } });
});
after(() => edge.stop());

function ask(grant: string | undefined, method: string, path: string, body?: string): Promise<Answer> {
  const token = grant === undefined ? undefined : (TOKENS.get(grant) ?? grant);
  const headers = { ...bearer(token), "content-type": "application/json" };
  return edge.ask(method, path, body === undefined ? { headers } : { headers, body });
}

test("a batch needs a role for the bucket of each of its operations", async () => {
  const read = (bucket: string) => JSON.stringify({ reads: [{ bucket, key: "a" }] });
  const write = (bucket: string) => JSON.stringify({ writes: [{ bucket, key: "a", value: "MQ==" }] });
  assert.equal((await ask("read:users", "POST", "/v1/batch", read("users"))).status, 200);
  assert.equal((await ask("write", "POST", "/v1/batch", write("carts"))).status, 200);
  for (const [grant, body, missing] of [
    ["read:users", read("short"), "read:short"],
    ["read:users", write("users"), "write:users"],
    ["write:users", write("short"), "write:short"],
    ["metrics", read("users"), "read:users"],
  ] as const) {
    const answer = await ask(grant, "POST", "/v1/batch", body);
    assert.equal(answer.status, 403);
    assert.match(String(answer.json.detail), new RegExp(`lacks the role ${missing};`));
  }
});

test("a transaction needs a role for the bucket of each of its items", async () => {
  const item = { bucket: "locks", key: "a" };
  for (const [grant, body, missing] of [
    ["read", { writes: [{ ...item, value: "MQ==" }] }, "write:locks"],
    ["write:users", { checks: [{ ...item, ifAbsent: true }] }, "read:locks"],
    ["write:users", { reads: [item] }, "read:locks"],
  ] as const) {
    const answer = await ask(grant, "POST", "/v1/transaction", JSON.stringify(body));
    assert.match(String(answer.json.detail), new RegExp(`lacks the role ${missing};`));
  }
});

test("a request with a valid token needs no known Host, and a health check no token", async () => {
  const askAs = (headers: Record<string, string>, path = "/v1/cluster") => edge.ask("GET", path, { headers });
  const host = "proxy.example";
  assert.equal((await askAs({ host, ...bearer(TOKENS.get("read")) })).status, 200);
  assert.equal((await askAs({ host })).status, 401);
  assert.equal((await askAs({}, "/health/live")).status, 200);
});

test("a token is created, used, listed and revoked, and its id is never used again", async () => {
  edge.store.missing = ["n3"];
  const made = await ask("admin", "POST", "/v1/tokens?id=shop&role=read&role=write:carts&ttl=1h");
  const { token, ...rest } = made.json;
  assert.deepEqual(rest, { node: "n1", id: "shop", roles: ["read", "write:carts"], missing: ["n3"] });
  assert.equal((await ask(String(token), "GET", "/v1/buckets/users/keys/none")).status, 404);
  const again = await ask("admin", "POST", "/v1/tokens?id=shop&role=read");
  assert.match(String(again.json.detail), /there is a token shop already/);
  const listed = (await ask("admin", "GET", "/v1/tokens")).json.tokens as { id: string }[];
  const expiresAt = new Date(NOW_MS + 3_600_000).toISOString();
  assert.deepEqual(listed.at(-1), { id: "shop", roles: ["read", "write:carts"], source: "cluster", expiresAt });

  for (const id of ["shop", "read-users"]) {
    assert.equal((await ask("admin", "DELETE", `/v1/tokens/${id}`)).status, 200);
  }
  const { tokens, revoked } = (await ask("admin", "GET", "/v1/tokens")).json;
  assert.deepEqual(revoked, ["shop", "read-users"]);
  assert.equal((tokens as object[]).length, LINES.length - 1, "a revocation beats the tokens file");
  const reused = await ask("admin", "POST", "/v1/tokens?id=shop&role=read");
  assert.match(String(reused.json.detail), /was revoked/);
  assert.equal((await ask("admin", "DELETE", "/v1/tokens/unheard-of")).status, 404);

  const log = logged.join("\n");
  assert.match(log, /"administration",\{"request":"DELETE \/v1\/tokens\/shop","token":"admin","address":"127.0.0.1"/);
  assert.ok(!log.includes(String(token)) && !log.includes(TOKENS.get("admin") as string), "no token in the log");
});

test("a stream of events ends when its token is revoked", async () => {
  const own = await startEdge({ tokens: LINES, limits: { eventHeartbeatMs: 10 } });
  const headers = bearer(TOKENS.get("metrics"));
  const { body } = await fetch(`http://127.0.0.1:${own.server.port}/v1/events`, { headers });
  const stream = (body as ReadableStream<Uint8Array>).getReader();
  await stream.read();
  own.store.tokens().revoke("metrics", () => {});
  try {
    // Each read returns soon, with a heartbeat if the stream goes on.
    await eventually(
      () => stream.read(),
      ({ done }) => done,
    );
  } finally {
    await own.stop();
  }
});

test("a wrong order for a token says what is expected", async () => {
  for (const [query, sentence] of [
    ["role=read", /id takes/],
    ["id=a", /role takes read, write/],
    ["id=a&role=reader", /not "reader"/],
    ["id=a&role=read&ttl=5", /ttl takes/],
    ["id=a&role=read&rôle=1", /takes no parameter but id, role and ttl/],
  ] as const) {
    const answer = await ask("admin", "POST", `/v1/tokens?${encodeURI(query)}`);
    assert.equal(answer.status, 400);
    assert.match(String(answer.json.detail), sentence);
  }
});

test("a stopping node finishes the requests on its port for administration too", async () => {
  const own = await startEdge({ node: { admin: 0 }, limits: { drainNoticeMs: 10 } });
  const held: (() => void)[] = [];
  own.store.held = held;
  const { port, adminPort } = own.server;
  const answer = fetch(`http://127.0.0.1:${adminPort}/v1/buckets/users/keys/a`);
  await eventually(() => held.length > 0);
  let isStopped = false;
  const stopped = own.stop().then(() => {
    isStopped = true;
  });
  const isClosed = () =>
    fetch(`http://127.0.0.1:${port}/`).then(
      () => false,
      () => true,
    );
  await eventually(isClosed);
  assert.ok(!isStopped);
  for (const answerNow of held) answerNow();
  assert.equal((await answer).status, 404);
  await stopped;
});

test("with a port of its own, administration is refused on the port for clients", async () => {
  const own = await startEdge({ node: { admin: 0 } });
  try {
    const statusAt = (port: number | undefined, path: string, method = "POST") =>
      fetch(`http://127.0.0.1:${port}${path}`, { method }).then(({ status }) => status);
    const { port, adminPort } = own.server;
    assert.deepEqual(await Promise.all([statusAt(port, "/v1/drain"), statusAt(adminPort, "/v1/drain")]), [403, 200]);
    assert.equal(await statusAt(port, "/v1/cluster", "GET"), 200);
    assert.equal(await statusAt(port, "/v1/drain%23", "POST"), 404);
  } finally {
    await own.stop();
  }
});

test("a slash in the query does not make the drop of a bucket a write of a key", () => {
  assert.deepEqual(permissionFor("DELETE", "/v1/buckets/users?a=/keys/b"), { role: "admin", bucket: "users" });
});
