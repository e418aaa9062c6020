/** Short commands from which much work follows. The node's heap is small, and it ends if it keeps all of that work. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { startCluster } from "../../patient-cluster.js";
import { encoded, RawClient, type Shown } from "./harness.js";

const LARGE = "v".repeat(1_000_000);
const MEMBERS = 40_000;
const TOO_LONG = /^-UNSUPPORTED the reply has more than/;

function times<Item>(count: number, itemAt: (index: number) => Item): Item[] {
  return Array.from({ length: count }, (_, index) => itemAt(index));
}

async function exec(client: RawClient, commands: readonly (string | string[])[]): Promise<Shown> {
  return (await client.pipeline(["MULTI", ...commands, "EXEC"])).at(-1) as Shown;
}

test("short commands on large values", async (context) => {
  const flags = process.env.MURMUR_TEST_NODE_FLAGS ?? "";
  process.env.MURMUR_TEST_NODE_FLAGS = `${flags} --max-old-space-size=256`.trim();
  const cluster = await startCluster({ nodes: 1, redis: "exact" }).finally(() => {
    process.env.MURMUR_TEST_NODE_FLAGS = flags;
  });
  context.after(() => cluster.stop());
  const client = await RawClient.to(Number(new URL(cluster.redisUrl).port));
  context.after(() => client.socket.destroy());
  await client.expect(
    [["HSET", "hash", "large", LARGE, "small", "s"], 2],
    [["SET", "string", LARGE], "+OK"],
    [["SADD", "set", ...times(MEMBERS, (index) => `m${index}`)], MEMBERS],
    [["ZADD", "ranks", ...times(MEMBERS, (index) => [`${index}`, `m${index}`]).flat()], MEMBERS],
  );

  await context.test("HMGET names one large field many times", async () => {
    await client.expect([["HMGET", "hash", ...times(2000, () => "large")], TOO_LONG]);
    assert.deepEqual(await client.ask("HMGET hash large small none large"), [LARGE, "s", null, LARGE]);
  });

  await context.test("pipelines read one large string, and their clients take the replies later", async () => {
    const clients = await Promise.all(times(8, () => RawClient.to(client.socket.remotePort as number)));
    const begun = clients.map(({ socket }) => {
      socket.removeAllListeners("data").write(encoded(["GET", "string"]).repeat(100));
      return once(socket, "readable");
    });
    await Promise.all(begun);
    await client.expect(["STRLEN string", LARGE.length]);
    for (const { socket } of clients) socket.destroy();
  });

  await context.test("a transaction rewrites one large string many times", async () => {
    const changes = times(600, (index) => `SETRANGE string ${index} w`);
    const replies = await exec(client, [...changes, "GETRANGE string 598 601"]);
    assert.deepEqual(replies, [...changes.map(() => LARGE.length), "wwvv"]);
  });

  await context.test("pipelines make many large strings from nothing", async () => {
    const clients = await Promise.all(times(3, () => RawClient.to(client.socket.remotePort as number)));
    const pipelines = clients.map((each, number) =>
      each.pipeline(times(150, (index) => `SETRANGE ${number}:${index} 999999 v`)),
    );
    const replies = (await Promise.all(pipelines)).flat();
    for (const { socket } of clients) socket.destroy();
    assert.deepEqual(replies, Array(450).fill(LARGE.length));
  });

  await context.test("the writes of a transaction return many large strings", async () => {
    const pair = ["SETRANGE made 999999 v", "SETRANGE made 0 v", "GETSET made short"];
    assert.match(String(await exec(client, times(600, () => pair).flat())), TOO_LONG);
    await client.expect(["GET made", "short"]);
  });

  await context.test("a transaction reads all members many times", async () => {
    assert.match(String(await exec(client, Array(300).fill("SMEMBERS set"))), TOO_LONG);
    assert.match(String(await exec(client, Array(300).fill("ZRANGE ranks 0 -1 WITHSCORES"))), TOO_LONG);
  });

  await context.test(
    "a transaction copies a large set to many keys, and may do so if it deletes them again",
    async () => {
      const copies = times(150, (index) => `COPY set copy${index}`);
      assert.match(String(await exec(client, copies)), /^-UNSUPPORTED an atomic change has/);
      const undone = copies.slice(0, 60).flatMap((copy, index) => [copy, `DEL copy${index}`]);
      assert.deepEqual(await exec(client, undone), Array(undone.length).fill(1));
    },
  );

  await context.test("a combination has many large sets", async () => {
    const sets = times(80, () => "set");
    await client.expect(
      [["SINTERCARD", "80", ...sets], MEMBERS],
      [["SUNIONSTORE", "union", ...sets], MEMBERS],
      [["ZINTERSTORE", "sums", "81", "ranks", ...sets], MEMBERS],
      ["ZSCORE sums m7", "87"],
      [["SDIFF", ...sets], []],
    );
  });
});
