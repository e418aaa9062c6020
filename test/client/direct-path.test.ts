/** The ordinary calls of the client take the direct path of a real node. */
import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { ClientRequest } from "node:http";
import { after, before, test } from "node:test";
import { ClosedError, MurmurClient } from "../../src/client/client.js";
import { CALL_END } from "../../src/client/tracing/channels.js";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";

let node: OneNode;
before(async () => {
  node = await startOneNode(
    "buckets: { short: { ttl: 1h }, visits: { type: counter }, tags: { type: set }, profiles: { type: map }, chat: { type: row } }",
  );
});
after(() => node.stop());

async function directResponses(): Promise<number> {
  const metrics = await (await fetch(`${node.url}/metrics`)).text();
  return Number(/^murmur_requests_direct_total (\d+)/m.exec(metrics)?.[1]);
}

/**
 * Repeats the calls until all get direct responses. The first ones go over HTTP, and a busy machine may make one slow.
 */
function becomeDirect(count: number, calls: () => Promise<void>): Promise<unknown> {
  return eventually(async () => {
    const before = await directResponses();
    await calls();
    return (await directResponses()) - before === count;
  });
}

test("puts, gets and deletes are direct at any level, with a ttl, for a missing key, and when they are traced", async () => {
  const bucket = node.db.bucket("short");
  const calls = async () => {
    const { context } = await bucket.put("ä/b", { n: 1 }, { consistency: "ALL" });
    const found = await bucket.get("ä/b", { consistency: "ONE" });
    assert.deepEqual([found.value, found.context, found.replicas[0]?.role], [{ n: 1 }, context, "self"]);
    assert.ok(Number(found.expiresAt) > Date.now());
    await bucket.put("ä/b", "text", { ttl: "none", consistency: 1 });
    const { value, expiresAt } = await bucket.get("ä/b", { hedge: "never" });
    assert.deepEqual([value, expiresAt], ["text", undefined]);
    await bucket.delete("ä/b");
    assert.equal((await bucket.get("ä/b")).found, false);
  };
  await becomeDirect(6, calls);
  let traced = 0;
  const onEnd = () => traced++;
  CALL_END.subscribe(onEnd);
  await becomeDirect(6, calls).finally(() => CALL_END.unsubscribe(onEnd));
  assert.ok(traced >= 6);
});

test("cells, and changes of counters, sets and maps, are direct too", async () => {
  const { db } = node;
  let count = 0;
  await becomeDirect(6, async () => {
    assert.equal((await db.bucket("visits").add("ada", 1)).value, ++count);
    assert.deepEqual((await db.bucket("tags").addTo("ada", ["a", "b"])).value, ["a", "b"]);
    assert.ok(!("value" in (await db.bucket("tags").addTo("ada", "a", { return: "minimal" }))));
    assert.deepEqual((await db.bucket("profiles").editMap("ada", { set: { count } })).value, { count });
    const { context } = await db.bucket("chat").put("ada", count, { sort: "ä" });
    const found = await db.bucket("chat").get("ada", { sort: "ä" });
    assert.deepEqual([found.value, found.context], [count, context]);
  });
});

test("a plain get is refused like any other, and the bucket that follows a drop is direct again", async () => {
  const { db } = node;
  const bucket = db.bucket("again");
  await db.createBucket("again");
  await becomeDirect(1, async () => void (await bucket.put("k", "old")));
  await assert.rejects(bucket.get("k", { consistency: "THREE" }), { code: "bad-request", message: /has only 1/ });
  await assert.rejects(bucket.get(""), { code: "bad-request" });
  await db.dropBucket("again");
  await assert.rejects(bucket.get("k"), { code: "bucket-dropped" });
  await db.createBucket("again");
  await becomeDirect(3, async () => {
    assert.equal((await bucket.get("k", { consistency: "ONE" })).found, false);
    await bucket.put("l", "new");
    assert.equal((await bucket.get("l")).value, "new");
  });
});

test("plain gets count toward the client's limit, and end when it is closed", async () => {
  const db = new MurmurClient({ nodes: [node.url], timeoutMs: 30_000, limits: { requestsPendingMax: 2 } });
  const get = () => db.bucket("short").get("none");
  await becomeDirect(1, async () => void (await get()));
  const gets = Promise.allSettled([get(), get(), get()]);
  await db.close();
  const [first, , third] = (await gets).map((each) => (each.status === "rejected" ? each.reason : undefined));
  assert.ok(first instanceof ClosedError && !first.mayHaveApplied);
  assert.equal(third?.code, "overloaded");
});

test("getMany reads a few registers directly, with the results that a batch gives", async () => {
  const bucket = node.db.bucket("short");
  await Promise.all([bucket.put("json", { n: 1 }), bucket.put("bytes", Uint8Array.of(0, 255), { ttl: "none" })]);
  const keys = ["json", "none", "bytes", "json"];
  const batched = await bucket.getMany(keys, { hedge: "never" });
  await becomeDirect(4, async () => assert.deepEqual(await bucket.getMany(keys), batched));
  await becomeDirect(0, async () => assert.equal((await bucket.getMany(Array(33).fill("json"))).length, 33));
  await assert.rejects(bucket.getMany(keys, { consistency: "THREE" }), { code: "bad-request", message: /has only 1/ });
  await assert.rejects(bucket.getMany(["json", { key: "json", sort: "1" }]), { code: "bad-request" });
});

test("a client at its limit has as many calls of getMany under way as of get", async (context) => {
  const db = new MurmurClient({ nodes: [node.url], timeoutMs: 30_000, limits: { requestsPendingMax: 16 } });
  context.after(() => db.close());
  const getMany = () => db.bucket("short").getMany(["a", "b"]);
  await becomeDirect(2, async () => void (await getMany()));
  assert.equal((await Promise.all(Array.from({ length: 15 }, getMany))).length, 15);
});

test("a small batch goes in a frame, and a large one over HTTP", async (context) => {
  let overHttp = 0;
  const onRequest = ({ request }: { request: ClientRequest }) => void (request.path === "/v1/batch" && overHttp++);
  subscribe("http.client.request.start", onRequest as never);
  context.after(() => unsubscribe("http.client.request.start", onRequest as never));
  const httpRequestsFor = async (items: number) => {
    overHttp = 0;
    const writes = Array.from({ length: items }, (_, index) => ({ bucket: "short", key: `w${index}`, value: items }));
    assert.ok((await node.db.batch({ writes })).writes.every(({ ok }) => ok));
    return overHttp;
  };
  await eventually(async () => (await httpRequestsFor(32)) === 0);
  assert.equal((await node.db.bucket("short").get("w31")).value, 32);
  assert.equal(await httpRequestsFor(33), 1);
});

test("getMany unwraps a counter although its bucket had registers at the client's last call", async (context) => {
  const db = new MurmurClient({ nodes: [node.url], timeoutMs: 30_000 });
  context.after(() => db.close());
  const getMany = () => db.bucket("retyped").getMany(["k"]);
  await node.db.createBucket("retyped");
  await becomeDirect(1, async () => void (await getMany()));
  await node.db.dropBucket("retyped");
  await node.db.createBucket("retyped", { type: "counter" });
  await node.db.bucket("retyped").add("k", 5);
  assert.equal((await getMany())[0]?.plain, 5);
});

test("a burst after an idle time shares one new connection, and an aborted put is not sent", async (context) => {
  const db = new MurmurClient({ nodes: [node.url], timeoutMs: 30_000 });
  context.after(() => db.close());
  const bucket = db.bucket("short");
  const burst = async () => void (await Promise.all(Array.from({ length: 20 }, () => bucket.get("none"))));
  const paths: string[] = [];
  const onRequest = ({ request }: { request: ClientRequest }) => void paths.push(request.path);
  subscribe("http.client.request.start", onRequest as never);
  context.after(() => unsubscribe("http.client.request.start", onRequest as never));
  const { now } = Date;
  let idleMs = 0;
  context.mock.method(Date, "now", () => now() + idleMs);

  // On a busy machine the connection may take so long that the requests go over HTTP after all.
  await eventually(async () => {
    await becomeDirect(20, burst);
    idleMs += 1500;
    paths.length = 0;
    const aborter = new AbortController();
    const put = bucket.put("aborted", 1, { signal: aborter.signal });
    aborter.abort();
    await Promise.all([assert.rejects(put), burst()]);
    return paths.includes("/v1/frames") && !paths.some((path) => path.includes("/keys/"));
  });
  assert.equal((await bucket.get("aborted")).found, false);
});
