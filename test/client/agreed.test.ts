/** create, compareAndSet and update in the client: their conditions, their retries, and their results. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { afterEach, beforeEach, test } from "node:test";
import type { MurmurClient } from "../../src/client/client.js";
import { contextUpTo, encodeContextToken } from "../../src/core/crdt/causal-context.js";
import { eventually } from "../eventually.js";
import { type Asked, FakeCluster, type FakeNode, problem, reply } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";

let cluster: FakeCluster;
let world: SimWorld;
let db: MurmurClient;
/** The version and value of the one key. */
let version: number;
let value: string | undefined;
/** Called before a write is judged. If it returns false, the write is made, but its response is lost. */
let onWrite: (asked: Asked) => boolean;
let made: Set<unknown>;

beforeEach(async () => {
  cluster = await FakeCluster.start(1);
  version = 0;
  value = undefined;
  onWrite = () => true;
  made = new Set();
  for (const node of cluster.nodes) {
    node.instead = (asked, response) => {
      const hasResponse = asked.method === "GET" || onWrite(asked);
      const status = asked.method === "GET" ? (value === undefined ? 404 : 200) : change(asked);
      if (!hasResponse) return response.destroy() !== undefined;
      const fence = version === 0 ? {} : { "Murmur-Fence": version };
      const headers = { "Murmur-Context": `v${version}`, "Content-Type": "application/json", ...fence };
      if (status === 412) return problem(response, 412, "precondition-failed", {}, headers);
      return response.writeHead(status, headers).end(status === 200 ? value : undefined) !== undefined;
    };
  }
  world = new SimWorld();
  db = world.client({ nodes: cluster.urls, limits: { unavailableRestMs: 0 } });
});
afterEach(async () => {
  await db.close();
  await cluster.stop();
});

/** What a node of an agreed bucket does with a write. A change with an id that it knows is not made again. */
function change({ headers, body }: Asked): number {
  const { "if-match": match, "if-none-match": noneMatch, "idempotency-key": id } = headers;
  if (id !== undefined && made.has(id)) return 204;
  const isMet = noneMatch === "*" ? value === undefined : match === undefined || match === `"v${version}"`;
  if (!isMet) return 412;
  made.add(id);
  version++;
  value = String(body);
  return 204;
}

test("a key is created once, and changed only by a client that has read its present version", async () => {
  const jobs = db.bucket("jobs");
  assert.deepEqual([await jobs.create("daily", 1), await jobs.create("daily", 2)], [true, false]);
  const { version: read } = await jobs.get("daily");
  assert.deepEqual(await jobs.compareAndSet("daily", 3, { version: read }), { ok: true, version: "v2", fence: 2 });
  const late = await jobs.compareAndSet("daily", 4, { version: read });
  assert.deepEqual(late, { ok: false, version: "v2", value: 3 });
  assert.deepEqual(await jobs.compareAndSet("daily", 4, { version: late.version }), {
    ok: true,
    version: "v3",
    fence: 3,
  });
});

test("the version of a key without a value is undefined, and compareAndSet then creates it", async () => {
  version = 7;
  const jobs = db.bucket("jobs");
  const { version: read } = await jobs.get("daily");
  assert.equal(read, undefined);
  assert.equal((await jobs.compareAndSet("daily", 1, { version: read })).ok, true);
  value = undefined;
  assert.deepEqual(await jobs.compareAndSet("daily", 2, { version: "v7" }), {
    ok: false,
    version: undefined,
    value: undefined,
  });
});

test("a put whose response is lost is sent again with its id, so it cannot replace what came after it", async () => {
  cluster.buckets = [{ bucket: "jobs", type: "register", writes: "agreed", replication: 3 }];
  const jobs = db.bucket("jobs");
  // Until the client has learned the bucket, it does not repeat a put whose outcome is unknown.
  await eventually(async () => {
    await jobs.put("daily", 1);
    return cluster.asked.at(-1)?.headers["idempotency-key"] !== undefined;
  });
  let lost = 0;
  onWrite = () => ++lost > 1;
  const before = version;
  await jobs.put("daily", 2);
  // The fake node takes a batch for any other write.
  await db.batch({ writes: [{ bucket: "jobs", key: "daily", value: 3 }] }).catch(() => {});
  assert.equal(version, before + 2);
  assert.ok(String(cluster.asked.at(-1)?.body).includes('"idempotencyKey":"'));
});

test("update begins again when another client was faster, and writes nothing for undefined", async () => {
  const jobs = db.bucket("jobs");
  const read: unknown[] = [];
  const count = (n: number | undefined) => {
    read.push(n);
    if (read.length < 3) {
      version = version + 1;
      value = String(10 * read.length);
    }
    return (n ?? 0) + 1;
  };
  assert.equal(await jobs.update("visits", count, { fence: 5, contentType: "application/json" }), 21);
  assert.deepEqual([read, value, version], [[undefined, 10, 20], "21", 3]);
  assert.equal(cluster.asked.at(-1)?.query.get("fence"), "5");
  assert.equal(await jobs.update<number>("visits", () => undefined), undefined);
  assert.equal(version, 3);
  const reason = new Error("stopped");
  await assert.rejects(jobs.update("visits", count, { signal: AbortSignal.abort(reason) }), reason);
});

test("a change whose response is lost is sent again, and made once", async () => {
  const jobs = db.bucket("jobs");
  for (const call of [
    () => jobs.create("daily", 1),
    () => jobs.update<number>("daily", (n = 0) => n + 1),
    async () => (await jobs.compareAndSet("daily", 3, { version: "v2" })).ok,
  ]) {
    let answers = 0;
    onWrite = () => answers++ > 0;
    assert.ok(await call());
  }
  assert.deepEqual([version, value], [3, "3"]);
});

test("a change that was lost on its way, and came too late when it was sent again, was not made", async () => {
  const jobs = db.bucket("jobs");
  const loseFirst = () => {
    let requests = 0;
    for (const node of cluster.nodes) {
      const { instead } = node;
      node.instead = (asked, response) => {
        if (asked.method === "GET" || requests++ > 0) return instead(asked, response);
        version = version + 1;
        value = '"of another client"';
        return response.destroy() !== undefined;
      };
    }
  };
  loseFirst();
  const refused = { code: "precondition-failed", mayHaveApplied: true };
  await assert.rejects(jobs.create("daily", 1), refused, "it could still be made if the key was deleted");
  loseFirst();
  const late = await jobs.compareAndSet<unknown>("daily", 2, { version: "v1" });
  assert.deepEqual(late, { ok: false, version: "v2", value: "of another client" });
  loseFirst();
  assert.equal(await jobs.update("daily", (text) => `${text}!`), "of another client!");
});

test("other buckets refuse these calls, in words of the caller", async () => {
  const detail = "If-None-Match is for keys of a bucket with `writes: agreed`";
  for (const node of cluster.nodes) {
    node.instead = ({ method }, response) => method !== "GET" && problem(response, 409, "type-mismatch", { detail });
  }
  const users = db.bucket("users");
  const refused = {
    code: "type-mismatch",
    detail: "a conditional write is for keys of a bucket with `writes: agreed`",
  };
  await assert.rejects(
    users.update("ada", () => 1),
    refused,
  );
  await assert.rejects(users.lock("ada", { ttl: "10s" }), refused);
  await assert.rejects(users.lock("ada", undefined as never), /ttl is a duration/);
});

test("a fencing token that is too low is an error of its own, not a lost race", async () => {
  for (const node of cluster.nodes) node.instead = (_asked, response) => problem(response, 412, "fenced");
  const jobs = db.bucket("jobs");
  const refused = { code: "fenced", name: "BadRequestError", mayHaveApplied: false };
  await assert.rejects(jobs.create("daily", 1, { fence: 1 }), refused);
  await assert.rejects(jobs.compareAndSet("daily", 1, { fence: 1, version: "v1" }), refused);
});

const AGREED = [{ bucket: "jobs", type: "register", writes: "agreed", replication: 3 }];

/** Replaces `db` by a client whose next call is its first. */
async function fresh(): Promise<void> {
  await db.close();
  db = world.client({ nodes: cluster.urls });
}

test("in an agreed bucket an undefined version means no value, also in a client's first call", async () => {
  cluster.buckets = AGREED;
  await db.bucket("jobs").put("plan", 1, { version: undefined });
  const unmet = { code: "precondition-failed", mayHaveApplied: false };
  for (const call of [
    () => db.bucket("jobs").put("plan", 2, { version: undefined }),
    () => db.bucket("jobs").delete("plan", { version: undefined }),
    () => db.bucket("jobs").put("plan", 2, { ifAbsent: true }),
  ]) {
    await fresh();
    await assert.rejects(call, unmet);
    await assert.rejects(call, unmet);
  }
  await fresh();
  await db.bucket("users").put("plan", 3);
  await db.bucket("jobs").put("plan", 4);
  assert.deepEqual([version, value], [3, "4"]);
  cluster.isKnown = false;
  await fresh();
  await assert.rejects(db.bucket("jobs").put("plan", 5, { version: undefined }), unmet, "no condition is dropped");
});

test("a first batch has versions in its reads, and conditions for undefined ones", async () => {
  cluster.buckets = AGREED;
  const found = { status: 200, value: "MQ==", contentType: "application/json", context: "v1" };
  const agreed = { ...found, fence: 1 };
  // The cluster is known only after the response.
  cluster.node("n1").instead = (_asked, response) => reply(response, 200, { results: [agreed, found, agreed] });
  const { answer } = cluster;
  cluster.answer = () => {
    cluster.answer = answer;
  };
  const plan = { bucket: "jobs", key: "plan" };
  const user = { bucket: "users", key: "ada" };
  const other = { bucket: "jobs", key: "b" };
  const { reads } = await db.batch({ reads: [plan, user, other] });
  assert.deepEqual(
    reads.map((read) => read.ok && read.version),
    ["v1", undefined, "v1"],
  );
  await fresh();
  const changing = { step: 1 };
  const written = db.batch({
    writes: [
      { ...plan, value: changing, version: undefined },
      { ...user, value: 1, version: undefined },
      { ...other, delete: true, version: undefined },
    ],
  });
  changing.step = 2;
  await written;
  const { writes } = JSON.parse(String(cluster.asked.at(-1)?.body));
  assert.deepEqual(
    writes.map(({ ifAbsent }: { ifAbsent?: true }) => ifAbsent),
    [true, true, true],
  );
  assert.deepEqual([atob(writes[0].value), writes[0].contentType], ['{"step":1}', "application/json"]);
});

test("update outlasts a read and a write that fail, writes once, and says at last whether it may have", async () => {
  await db.close();
  world = new SimWorld({ u32: () => 0 });
  db = world.client({ nodes: cluster.urls, limits: { attemptsMax: 1 } });
  const node = cluster.node("n1");
  const { instead } = node;
  const refuses: FakeNode["instead"] = (_asked, response) => problem(response, 504, "timeout");
  let deeds = [refuses];
  node.instead = (asked, response) => (deeds.shift() ?? instead)(asked, response);
  let answers = 0;
  onWrite = () => answers++ > 0;
  const count = (n = 0) => n + 1;
  assert.deepEqual([await db.bucket("jobs").update("runs", count), version, value], [1, 1, "1"]);
  answers = 0;
  deeds = [instead, instead, refuses, refuses];
  await assert.rejects(db.bucket("jobs").update("runs", count), { name: "TimeoutError", mayHaveApplied: true });
  deeds = [refuses, refuses, refuses];
  await assert.rejects(db.bucket("jobs").update("runs", count), { name: "TimeoutError", mayHaveApplied: false });
});

test("update keeps the content type while the value stays of its kind", async () => {
  cluster.node("n1").instead = () => false;
  const pages = db.bucket("pages");
  const bytes = new Uint8Array([0xe4]);
  for (const [first, type, next, kept] of [
    ["<p>", "text/html", "<h1>", "text/html"],
    [bytes, "text/csv; charset=iso-8859-1", "ö", "text/csv; charset=utf-8"],
    [bytes, "image/png", new Uint8Array(2), "image/png"],
    ['"text"', "application/json", "12", "application/json"],
    ["<p>", "text/html", { p: 1 }, "application/json"],
    [bytes, "image/png", "text", "text/plain; charset=utf-8"],
  ] as const) {
    await pages.put("k", first, { contentType: type });
    await pages.update("k", () => next);
    const { value: read, contentType } = await pages.get("k");
    assert.deepEqual([read, contentType], [next, kept]);
  }
});

test("close ends the calls at once, and gives a leader's lock back when its task has ended", async () => {
  const jobs = db.bucket("jobs");
  const { promise: isLeading, resolve: onLeading } = Promise.withResolvers<void>();
  const leading = jobs.lead("leader", { ttl: "1h" }, async ({ signal }) => {
    onLeading();
    await once(signal, "abort");
    await assert.rejects(jobs.get("leader"), { name: "ClosedError" });
    return signal.reason.code;
  });
  await isLeading;
  const waiting = assert.rejects(jobs.lock("leader", { ttl: "1h" }), { name: "ClosedError" });
  await db.close();
  assert.equal(cluster.asked.findLast(({ method }) => method !== "GET")?.method, "DELETE");
  assert.equal(await leading, "lock-lost");
  await waiting;
  await assert.rejects(jobs.lock("leader", { ttl: "1h" }), { name: "ClosedError" });
});

test("a new client takes a lock at its first try if the cluster's clock says that its holder is dead", async () => {
  const writtenMs = 1_700_000_000_000;
  const context = Buffer.from(
    encodeContextToken(
      { bucket: "jobs", key: Buffer.from("nightly") },
      contextUpTo({ timeUs: writtenMs * 1000, actor: 1n }),
    ),
  ).toString("base64url");
  const headers = { "Murmur-Context": context, "Murmur-Fence": writtenMs * 1000 };
  cluster.node("n1").instead = (_asked, response) => reply(response, 200, { holder: "dead", ttlMs: 60_000 }, headers);
  for (const [ageMs, facts, outcome] of [
    [69_000, {}, "locked"],
    [70_001, {}, "taken"],
    [61_001, { clockSkewMsMax: 1000 }, "taken"],
    [90_000, { clockSkewMsMax: 60_000 }, "locked"],
    [900_000, { refusing: "its clock is off" }, "locked"],
  ] as const) {
    await fresh();
    cluster.clockMs = writtenMs + ageMs;
    cluster.facts = facts;
    const tried = db.bucket("jobs").lead("nightly", { ttl: "1s", waitMs: 0 }, () => "taken");
    assert.equal(await tried.catch(({ code }) => code), outcome, `${ageMs}`);
  }
});

test("update and a refused compareAndSet read from a majority, whatever level they are given", async () => {
  for (const r of ["ONE", "local_quorum", 2, undefined, "ALL"]) {
    const before = cluster.asked.length;
    await db.bucket("jobs", { r }).update("daily", () => undefined);
    await db.bucket("jobs").update("daily", () => undefined, { consistency: r });
    await db.bucket("jobs", { r }).compareAndSet("daily", 1, { version: "v9" });
    const levels = cluster.asked.slice(before).flatMap(({ query }) => query.get("r") ?? []);
    assert.deepEqual(levels, Array(3).fill(r === "ALL" ? r : "QUORUM"));
  }
});
