/** ioredis and node-redis on a cluster of three, also while a node is killed. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { Redis } from "ioredis";
import { createClient, WatchError } from "redis";
import { eventually } from "../../eventually.js";
import { DETECTS_FAILURES_SLOWLY } from "../../patience.js";
import { startCluster } from "../../patient-cluster.js";
import { RawClient } from "./harness.js";

test("ioredis and node-redis", async (context) => {
  const cluster = await startCluster(
    {
      buckets: { exact: { writes: "agreed" } },
      redis: { rules: [{ keys: "x:*", bucket: "exact" }] },
      // Commands that the killed owner has got wait for their deadline.
      limits: { requestDeadlineMs: 4000, publishWaitMs: 4000 },
    },
    DETECTS_FAILURES_SLOWLY,
  );
  const [first, second, third] = cluster.nodes.map(({ redisUrl }) => redisUrl) as [string, string, string];
  const io = new Redis(cluster.redisUrl);
  const listener = new Redis(third);
  const others = await Promise.all([first, second].map((url) => createClient({ url }).connect()));
  const node = others[1] as (typeof others)[0];
  context.after(() => {
    for (const client of [io, listener]) client.disconnect();
    for (const client of others) client.destroy();
    return cluster.stop();
  });

  await context.test("each reads what the other has written at another node", async () => {
    await io.pipeline().set("a", Buffer.of(0, 255), "EX", 100).hset("h", { n: 1 }).zadd("z", 1.5, "m").exec();
    assert.deepEqual(await node.multi().hIncrBy("h", "n", 2).hGetAll("h").exec(), [3, { n: "3" }]);
    assert.deepEqual(await node.zRangeWithScores("z", 0, -1), [{ value: "m", score: 1.5 }]);
    assert.deepEqual([await io.getBuffer("a"), await io.hgetall("h")], [Buffer.of(0, 255), { n: "3" }]);
    const keys: string[] = [];
    for await (const page of node.scanIterator()) keys.push(...page);
    assert.deepEqual(keys.sort(), ["a", "h", "z"]);
  });

  await context.test("a message reaches a subscriber of another node", async () => {
    await listener.subscribe("news");
    const heard = once(listener, "message");
    assert.deepEqual({ ...(await node.pubSubNumSub("news")) }, { news: 1 });
    assert.deepEqual([await node.publish("news", "hello"), await heard], [1, ["news", "hello"]]);
    listener.disconnect();
  });

  await context.test("WATCH lets no increment get lost between two nodes", async () => {
    const count = async (client: typeof node) => {
      for (let made = 0; made < 8;) {
        await client.watch("x:n");
        const next = Number(await client.get("x:n")) + 1;
        const exec = client.multi().set("x:n", next).exec();
        made += await exec.then(
          () => 1,
          (error) => (error instanceof WatchError ? 0 : Promise.reject(error)),
        );
      }
    };
    await Promise.all(others.map(count));
    assert.equal(await io.get("x:n"), "16");
  });

  await context.test(
    "a command that looks and then writes is one step beside a write through another node",
    async () => {
      for (let round = 0; round < 20; round++) {
        const text = `text${round}`;
        const scores = `scores${round}`;
        await io.pipeline().set(text, "old").zadd(scores, 1, "a", 2, "b", 3, "c").exec();
        const [seen] = await Promise.all([io.getex(text, "EX", 100), node.set(text, "new")]);
        if (seen === "old") assert.equal(await io.ttl(text), -1);
        const changes = [io.zadd(scores, "CH", 4, "c"), node.zAdd(scores, { score: 4, value: "c" }, { CH: true })];
        assert.deepEqual((await Promise.all(changes)).sort(), [0, 1]);
        await Promise.all([io.zremrangebyrank(scores, 0, 0), node.zRemRangeByRank(scores, 0, 0)]);
        assert.deepEqual(await node.zRange(scores, 0, -1), ["c"]);
      }
    },
  );

  await context.test("while a node is killed, each increment that was answered counts once", async () => {
    const keys = ["k1", "k2", "k3", "k4", "k5", "k6", "x:1", "x:2"];
    let answered = 0;
    let unknown = 0;
    let killed: Promise<void> | undefined;
    const count = (client: Redis | typeof node, key: string) =>
      client.incr(key).then(
        () => answered++,
        ({ message }: Error) =>
          message.includes("may have been applied") ? unknown++ : assert.match(message, /^(TRY|NOREP)/),
      );
    const round = () => Promise.all(keys.flatMap((key) => [count(io, key), count(node, key)]));
    for (let rounds = 1; rounds <= 12; rounds++) {
      if (rounds === 5) killed = cluster.kill("n3");
      await round();
    }
    await killed;
    const before = answered;
    await round();
    assert.equal(answered - before, 2 * keys.length);
    await cluster.start("n3");
    // Now and then the node still counts as down for a moment after its start.
    const readAll = () =>
      io.call("MURMUR.WITH", "r=ALL", "MGET", ...keys).catch(({ message }) => assert.match(message, /^NOREPLICAS/));
    const counts = (await eventually(readAll, Array.isArray)) as string[];
    const sum = counts.reduce((all, each) => all + Number(each), 0);
    assert.ok(answered <= sum && sum <= answered + unknown, `${sum} of ${answered} and ${unknown} more`);
  });

  await context.test("a subscriber that has missed a message loses its connection", async (context) => {
    const subscriber = await RawClient.to(Number(new URL(third).port));
    context.after(() => subscriber.socket.destroy());
    await subscriber.expect(["SUBSCRIBE invalidate", ["subscribe", "invalidate", 1]]);
    await cluster.partition(["n1", "n2"], ["n3"]);
    await io.publish("invalidate", "missed");
    await cluster.heal();
    await io.publish("invalidate", "later");
    assert.equal(await subscriber.next(), "closed");
  });
});
