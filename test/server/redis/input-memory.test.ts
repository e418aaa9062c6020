/** The memory of what Redis' clients have sent and that does not run yet: queued commands, and those that arrive in part. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { eventually } from "../../eventually.js";
import { encoded, nodeFor, type RawClient } from "./harness.js";

const MIB = 1024 * 1024;
const NO_ROOM = /TRYAGAIN .*\(bodyBytesPendingMax\); nothing was done/;

async function smallNode(context: TestContext, limits = "", redis = "") {
  const { open, url } = await nodeFor(context, `${redis}limits: { bodyBytesPendingMax: ${2 * MIB}, ${limits} }`);
  const pendingBytes = async () =>
    Number(/^murmur_body_bytes_pending (\d+)/m.exec(await (await fetch(`${url}/metrics`)).text())?.[1]);
  return { open, url, pendingBytes };
}

const increments = (key: string, count: number) => Array.from({ length: count }, () => `INCR ${key}`);

/** Sends a SET without its last bytes, and returns the function that sends them. */
function beginSet(client: RawClient, key: string, bytes: number) {
  client.socket.write(encoded(["SET", key, "v".repeat(bytes)]).slice(0, -3));
  return () => {
    client.socket.write("v\r\n");
    return client.next();
  };
}

test("open transactions count at their real cost, and one that finds no room is refused whole", async (context) => {
  const { open, url, pendingBytes } = await smallNode(context, "requestDeadlineMs: 1000");
  const [first, second, small] = [await open(), await open(), await open()];
  // It has 40 KB on the wire, and costs more than all the room.
  assert.equal((await first.pipeline(["MULTI", ...increments("a", 2000)])).at(-1), "+QUEUED");
  assert.ok((await pendingBytes()) > MIB - 1024);

  const replies = await second.pipeline(["MULTI", ...increments("b", 2000), "SELECT 1", "EXEC"]);
  assert.match(String(replies.at(-1)), NO_ROOM);
  assert.equal(replies.filter((reply) => NO_ROOM.test(String(reply))).length, 2);
  await second.expect(["GET b", /uses no key until a SELECT succeeds/], ["SELECT 0", "+OK"], ["GET b", null]);

  assert.deepEqual((await small.pipeline(["MULTI", "INCR c", "EXEC"])).at(-1), [1]);
  assert.ok((await fetch(`${url}/v1/buckets/plain/keys/k`, { method: "PUT", body: "v".repeat(500_000) })).ok);
  await first.expect(["DISCARD", "+OK"]);
  assert.equal(await pendingBytes(), 0);
});

test("large commands and transactions that arrive together wait for room, and not for each other", async (context) => {
  const { open, pendingBytes } = await smallNode(context);
  const clients = await Promise.all(Array.from({ length: 6 }, open));
  const load = async (client: RawClient, index: number) => {
    const replies = await client.pipeline([
      ["SET", `s${index}`, "v".repeat(900_000)],
      "MULTI",
      ...increments(`n${index}`, 1500),
      "EXEC",
    ]);
    return [replies[0], (replies.at(-1) as number[]).at(-1)];
  };
  assert.deepEqual(
    await Promise.all(clients.map(load)),
    clients.map(() => ["+OK", 1500]),
  );
  assert.equal(await pendingBytes(), 0);
});

test("commands that have arrived in part count, until their connections end", async (context) => {
  const { open, pendingBytes } = await smallNode(context, "requestDeadlineMs: 1000");
  const [first, second, third] = [await open(), await open(), await open()];
  beginSet(first, "a", 900_000);
  await eventually(async () => (await pendingBytes()) > 800_000);
  await second.pipeline(["MULTI", ...increments("b", 500)]);
  await third.expect([["SET", "c", "v".repeat(900_000)], NO_ROOM], ["GET c", null]);
  for (const { socket } of [first, second]) socket.destroy();
  await eventually(async () => (await pendingBytes()) === 0);
  await third.expect([["SET", "c", "v".repeat(900_000)], "+OK"]);
});

test("large input that stalls is given up, and a small transaction stays open", async (context) => {
  const { open, pendingBytes } = await smallNode(context, "bodyDeadlineMs: 1000");
  const [small, upload, large] = [await open(), await open(), await open()];
  await small.pipeline(["MULTI", "INCR a"]);
  const finish = beginSet(upload, "b", 500_000);
  await eventually(async () => (await pendingBytes()) > 0);
  await large.pipeline(["MULTI", ...increments("c", 100)]);
  await eventually(async () => (await pendingBytes()) === 0);
  assert.match(String(await finish()), /TRYAGAIN .*\(bodyDeadlineMs\)/);
  await large.expect(["EXEC", /TRYAGAIN .*\(bodyDeadlineMs\)/], ["MGET b c", [null, null]]);
  await small.expect(["EXEC", [1]]);
});

test("a WATCH of 100 keys stays while large input is given up", async (context) => {
  const { open, pendingBytes } = await smallNode(context, "bodyDeadlineMs: 1000", "  keys: exact\n");
  const [usual, large] = [await open(), await open()];
  const watch = (count: number) => ["WATCH", ...Array.from({ length: count }, (_, index) => `k${index}`)];
  await usual.expect([watch(100), "+OK"]);
  await large.expect([watch(200), "+OK"]);
  await eventually(async () => (await pendingBytes()) === 0);
  assert.match(String((await large.pipeline(["MULTI", "INCR k0", "EXEC"])).at(-1)), /EXECABORT/);
  assert.deepEqual((await usual.pipeline(["MULTI", "INCR k0", "EXEC"])).at(-1), [1]);
});
