/** Sessions through the client and over HTTP, at a real node. core/coordinator/sessions.test.ts has stale replicas. */

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { z } from "zod";
import type { KeyQuery, Operation } from "../../src/api/parameters.js";
import { parseQuery } from "../../src/api/query.js";
import { MurmurClient } from "../../src/client/client.js";
import { SessionRequest } from "../../src/client/sessions/request.js";
import { needsQuorum, SESSION_TTL_MS, SeenKeys } from "../../src/client/sessions/seen-keys.js";
import { CALL_START } from "../../src/client/tracing/channels.js";
import type { TracedCall } from "../../src/client/tracing/types.js";
import type { Level } from "../../src/core/config/limits.js";
import { happens, pick, SeededRandom } from "../../src/util/seeded-random.js";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { PATIENCE_MS } from "../patience.js";

let node: OneNode;
before(async () => {
  const types = ["counter", "set", "map", "row", "siblings", "redis"].map((type) => `${type}: { type: ${type} }`);
  node = await startOneNode(
    `buckets: { ${types.join(", ")}, agreed: { writes: agreed }, declared: { consistency: { read: QUORUM, write: ALL } } }`,
  );
});
after(() => node.stop());

async function metric(name: string): Promise<number> {
  const text = await (await fetch(`${node.url}/metrics`)).text();
  const lines = text.split("\n").filter((line) => line.startsWith(name));
  return lines.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
}

test("a session has the calls on one key of every type, and no others", async () => {
  const session = node.db.session();
  const [counter, set, map, row] = ["counter", "set", "map", "row"].map((name) => session.bucket(name));
  assert.ok(counter && set && map && row);
  assert.equal(await set.has("none", "a"), false);
  assert.equal(session.token(), "");
  await counter.add("k", 2);
  await set.addTo("k", ["a", "b"]);
  await set.removeFrom("k", "a");
  await map.editMap("k", { set: { name: "Ada" } }, { return: "minimal" });
  await row.put("k", "cell", { sort: "1" });
  assert.deepEqual(
    [
      (await counter.add("k", 1)).value,
      await set.size("k"),
      await map.field("k", "name"),
      await row.exists("k", { sort: "1" }),
    ],
    [3, 1, "Ada", true],
  );
  assert.equal(await metric("murmur_session_catch_ups_total"), 0);
  true satisfies Extract<keyof typeof row, "keys" | "range" | "getMany" | "update"> extends never ? true : false;
  assert.equal("keys" in row, false);
});

test("at the only replica no call finds its session ahead, with any context, idempotency key or repetition", async () => {
  const random = new SeededRandom("sessions");
  const session = node.db.session();
  for (const name of ["b", "siblings", "counter", "set", "map"]) {
    const bucket = session.bucket(name);
    const contexts: string[] = [];
    for (let step = 0; step < 40; step++) {
      const key = `mixed ${step >> 3}`;
      if (step % 8 === 0) contexts.length = 0;
      const context = happens(random, 0.5) ? contexts.at(pick(random, [-1, -2])) : undefined;
      const options = { context, idempotencyKey: happens(random, 0.4) ? `id-${step}` : undefined };
      const part = pick(random, ["a", "b"]);
      const removes = happens(random, 0.4);
      const change = () => {
        if (name === "counter") return bucket.add(key, 1, options);
        if (name === "set") return bucket.editSet(key, removes ? { remove: [part] } : { add: [part] }, options);
        if (name !== "map") return bucket.put(key, step, options);
        return bucket.editMap(key, removes ? { remove: [part] } : { counters: { [part]: 1 } }, options);
      };
      const write = happens(random, 0.3) ? () => bucket.delete(key, options) : change;
      for (let times = pick(random, [1, 1, 2]); times > 0; times--) {
        await write().catch((error) => assert.equal(error.code, "outdated-context", error.message));
        const read = await bucket.get(key);
        contexts.push(read.context);
        const what = `${name}, step ${step}, ${write === change ? "change" : "delete"} ${JSON.stringify(options)}`;
        assert.equal(read.reset, undefined, what);
      }
    }
  }
});

test("a bucket of a session keeps its schema and its type", async () => {
  const users = node.db.session().bucket("users", { schema: z.object({ name: z.string().default("Ada") }) });
  await users.put("ada", {});
  const name: string | undefined = (await users.get("ada")).value?.name;
  assert.equal(name, "Ada");
  false satisfies { name: number } extends Parameters<typeof users.put>[1] ? true : false;
  await assert.rejects(users.put("ada", { name: 1 } as never), /the schema of users refuses/);
});

test("fresh reads and writes of a session take the direct path, and its token has what they have seen", async () => {
  await node.db.createBucket("direct");
  let token = "";
  await eventually(async () => {
    const session = node.db.session();
    const before = await metric("murmur_requests_direct_total");
    await session.bucket("direct").put("k", "mine");
    assert.equal((await session.bucket("direct").get("k")).value, "mine");
    token = session.token();
    return (await metric("murmur_requests_direct_total")) - before === 2;
  });

  await node.db.dropBucket("direct");
  await node.db.createBucket("direct");
  const resets: unknown[] = [];
  const bucket = node.db.session(token, { onReset: (address) => resets.push(address) }).bucket("direct");
  const [first, second] = [await bucket.get("k"), await bucket.get("k")];
  assert.deepEqual([first.found, first.reset, second.found, second.reset], [false, true, false, undefined]);
  assert.deepEqual(resets, [{ bucket: "direct", key: "k", sort: undefined }]);
});

test("what a session cannot promise is refused by name", async () => {
  const { db } = node;
  const session = db.session();
  await assert.rejects(session.bucket("agreed").get("k"), /writes: agreed` needs no session/);
  await assert.rejects(session.bucket("redis").get("k"), /sessions do not cover buckets of the type redis/);
  await assert.rejects(session.bucket("b").put("k", 1, { consistency: "ANY" }), /a session cannot write at ANY/);
  await assert.rejects(session.bucket("b").get("k", { readRepair: "never" }), /a session needs read repair/);
  assert.throws(() => db.session("not a token"), /the token is not valid/);
  assert.throws(
    () => db.session({ ttl: "1h" } as never),
    /takes a token, a list of tokens or undefined, and then its options/,
  );
  assert.throws(() => db.session(null, { ttl: "soon" }), /ttl takes a duration/);
  const listing = await fetch(`${node.url}/v1/buckets/b/keys?seen=`);
  assert.match(await listing.text(), /unknown parameter \\"seen\\"/);
});

test("over HTTP each response has the next value of seen, which is no context", async () => {
  const url = `${node.url}/v1/buckets/b/keys/http`;
  const put = await fetch(`${url}?seen=`, { method: "PUT", body: "mine" });
  const seen = put.headers.get("murmur-seen") as string;
  const accept = "application/vnd.murmur+json";
  const got = await fetch(`${url}?timeout=5s&seen=${seen}`, { headers: { accept } });
  assert.deepEqual([got.headers.get("murmur-seen"), ((await got.json()) as { level: string }).level], [seen, "ONE"]);
  const other = await fetch(`${url}-other?seen=${seen}`, { headers: { accept } });
  assert.deepEqual([other.headers.get("murmur-reset"), other.headers.get("murmur-seen")], ["true", ""]);
  assert.equal(((await other.json()) as { reset: boolean }).reset, true);
  assert.equal((await fetch(url)).headers.get("murmur-seen"), null);
  const wrong = [put.headers.get("murmur-context"), seen.slice(0, -1), "%20", `${seen}&seen=`, "B".repeat(2000)];
  for (const text of wrong) assert.equal((await fetch(`${url}?seen=${text}`)).status, 400, String(text));
  assert.equal((await fetch(url, { method: "PUT", body: "1", headers: { "murmur-context": seen } })).status, 400);
});

const WRITES = { remember: "writes" } as const;

test("a session of writes sends its writes and lists at QUORUM, whatever the level of the client", async (context) => {
  const db = new MurmurClient({ nodes: [node.url], consistency: "ONE", timeoutMs: PATIENCE_MS });
  const levels: unknown[] = [];
  const onStart = (call: unknown) => (call as TracedCall).bucket === "row" && levels.push((call as TracedCall).level);
  CALL_START.subscribe(onStart);
  context.after(() => CALL_START.unsubscribe(onStart));
  context.after(() => db.close());

  const row = db.session(null, WRITES).bucket("row");
  await row.put("levels", 1, { sort: "1" });
  await row.range("levels");
  await row.getMany([{ key: "levels", sort: "1" }]);
  await row.get("levels", { sort: "1" });
  assert.deepEqual(levels, ["QUORUM", "QUORUM", "QUORUM", "ONE"]);

  await assert.rejects(
    row.put("levels", 2, { sort: "1", w: "ONE" }),
    /writes at LOCAL_QUORUM, QUORUM, EACH_QUORUM or ALL, not at "ONE"/,
  );
  assert.throws(
    () => db.session(null, { remember: "reads" as never }),
    /remember takes 'all' or 'writes', not "reads"/,
  );
  assert.throws(() => db.session(["damaged"]), /the token is not valid/);
});

test("a session writes at its bucket's level, also in a client's first call", async (context) => {
  await node.db.createBucket("weak", { consistency: { write: "ONE" } });
  await node.db.createBucket("hinted", { consistency: { write: "ANY" } });
  const onResponse = context.mock.method(SessionRequest.prototype, "onResponse");
  for (const [bucket, options, level] of [
    ["b", {}, "QUORUM"],
    ["b", { w: "ONE" }, "ONE"],
    ["declared", {}, "ALL"],
    ["declared", WRITES, "ALL"],
    ["weak", {}, "ONE"],
    ["weak", WRITES, "QUORUM"],
    ["hinted", {}, "ONE"],
    ["counter", {}, "QUORUM"],
  ] as const) {
    const db = new MurmurClient({ nodes: [node.url], timeoutMs: PATIENCE_MS });
    const keys = db.session(null, options).bucket(bucket);
    for (const call of ["first", "second"]) {
      await (bucket === "counter" ? keys.add("level", 1) : keys.put("level", 1));
      const last = onResponse.mock.calls.at(-1) ?? assert.fail("the write has a response");
      // A response on the direct path tells no level. A client takes that path only when it knows the bucket.
      const used = last.arguments[0].headers["murmur-level"] ?? (last.this as { level?: string }).level;
      assert.deepEqual([bucket, call, used], [bucket, call, level]);
      await db.ready();
    }
    await db.close();
  }
});

test("a session's first write does not wait for the settings of its bucket", async (context) => {
  const onStart = context.mock.fn();
  CALL_START.subscribe(onStart);
  context.after(() => CALL_START.unsubscribe(onStart));
  for (const options of [{}, { w: "ONE" }, { ...WRITES, w: "QUORUM" }] as const) {
    const db = new MurmurClient({ nodes: [node.url], timeoutMs: PATIENCE_MS });
    context.after(() => db.close());
    const startedBefore = onStart.mock.callCount();

    const write = db.session(null, options).bucket("b").put("first", 1);
    const startedAtOnce = onStart.mock.callCount() - startedBefore;
    await write;
    assert.deepEqual([options, startedAtOnce], [options, 1]);
  }
});

test("a session knows that a quorum has its write, also if the node has chosen the level", async (context) => {
  const db = new MurmurClient({ nodes: [node.url], timeoutMs: PATIENCE_MS });
  context.after(() => db.close());
  const session = db.session();
  await session.bucket("b").put("chosen", 1);

  const seenKeys = new SeenKeys(session.token(), SESSION_TTL_MS, Date.now);
  assert.equal(seenKeys.begin({ bucket: "b", key: "chosen" }).isOnQuorum, true);
});

test("over HTTP, too, only a session's reads default to ONE", () => {
  const levelOf = (operation: Operation, write: Level) => {
    const bucket = { ...node.config.defaults, consistency: { read: "QUORUM", write } } as const;
    return (parseQuery(operation, "seen=", bucket, node.config.limits) as KeyQuery).level;
  };
  assert.deepEqual(
    [levelOf("read", "ALL"), levelOf("put", "ALL"), levelOf("delete", "QUORUM"), levelOf("put", "ANY")],
    ["ONE", "ALL", "QUORUM", "ONE"],
  );
});

/** What a request with these cookies knows of a key in the bucket `saves`. */
function callWith(cookies: Iterable<string>, key: string, nowMs = Date.now()) {
  const token = node.db.session([...cookies], WRITES).token();
  return new SeenKeys(token, 1000, () => nowMs).begin({ bucket: "saves", key });
}

async function cookieAfterPuts(keys: readonly string[], cookies: readonly string[] = []) {
  const session = node.db.session(cookies, WRITES);
  await Promise.all(keys.map((key) => session.bucket("saves").put(key, 1)));
  return session.cookie() ?? assert.fail("a save sets a cookie");
}

const SAVED_KEYS = Array.from({ length: 320 }, (_, index) => `key-${index}`);

test("any number of overlapping saves leave 1 KB of cookies, and whichever arrives last covers their keys", async () => {
  const jar = new Map<string, string>();
  for (const key of SAVED_KEYS) {
    const { name, value } = await cookieAfterPuts([key]);
    jar.set(name, value);
    assert.ok(needsQuorum(callWith([value], key)));
  }
  assert.ok(SAVED_KEYS.every((key) => needsQuorum(callWith(jar.values(), key))));

  const ofMany = await cookieAfterPuts(SAVED_KEYS.slice(0, 5), [...jar.values()]);
  assert.ok(SAVED_KEYS.every((key) => needsQuorum(callWith([ofMany.value], key))));
  jar.set(ofMany.name, ofMany.value);
  assert.equal(jar.size, 33);
  assert.ok([...jar].map((pair) => pair.join("=")).join("; ").length <= 1000);
});

test("the cookie of a save leaves most other keys to one replica, and ends with the session's ttl", async () => {
  const { value, maxAgeMs } = await cookieAfterPuts(["one"]);
  assert.ok(SAVED_KEYS.filter((key) => callWith([value], key).seen !== "").length < SAVED_KEYS.length / 16);
  assert.equal(callWith([value], "one", Date.now() + maxAgeMs + 1).seen, "");
});

test("a cookie of release 0.6.0 still names its write, and does not hide a later one", async () => {
  const old = "AgAAAAa-R6ueSbTqiKaUrTQTBAABAAZkBZKXHVikH7pSDpAGyp-KJ7s";
  const seenWith = (cookies: readonly string[]) => {
    const keys = new SeenKeys("", 3_600_000, () => 1_700_000_000_000, undefined, "writes");
    for (const cookie of cookies) keys.join(cookie);
    return keys.begin({ bucket: "saves", key: "old" });
  };
  assert.equal(seenWith([old]).seen, "BAABAAZkBZKXHVikH7pSDpAGyg");
  const { value } = await cookieAfterPuts(["old"]);
  assert.ok(needsQuorum(seenWith([old, value])) && needsQuorum(seenWith([value, old])));
});

test("a session warns once where it reads below a level that the bucket declares, even the default one", async (context) => {
  await node.db.createBucket("created", { consistency: { read: "QUORUM" } });
  await node.db.createBucket("inheriting");
  const warned = context.mock.method(process, "emitWarning", () => {});
  const db = new MurmurClient({ nodes: [node.url], timeoutMs: PATIENCE_MS });
  context.after(() => db.close());
  const buckets = () =>
    warned.mock.calls.map((call) => /the bucket (\w+) declares/.exec(String(call.arguments[0]))?.[1]);

  await db.session().bucket("declared").get("k");
  await eventually(() => buckets().length > 0);
  await db.session().bucket("created").put("k", 1);
  await db.session(null, { r: "ONE" }).bucket("created").get("k");
  assert.deepEqual(buckets(), ["declared"]);
  for (const name of ["declared", "inheriting", "siblings", "created"]) await db.session().bucket(name).get("k");
  assert.deepEqual(buckets(), ["declared", "created"]);
});

test("a client that drains finishes a write that has to read its overflowed key first", async () => {
  const db = new MurmurClient({ nodes: [node.url], timeoutMs: PATIENCE_MS });
  const bucket = db.session(["damaged"], WRITES).bucket("drained", { schema: z.number().refine(async () => true) });
  await Promise.all([bucket.put("k", 1), db.close({ drain: true, timeoutMs: PATIENCE_MS })]);
  assert.equal((await node.db.bucket("drained").get("k")).value, 1);
});
