/** A client that resends pipelines as go-redis does, at a cluster in which only some keys have a quorum. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { eventually } from "../../eventually.js";
import { startCluster } from "../../patient-cluster.js";
import { RawClient, type Shown } from "./harness.js";

const RETRIES_MAX = 3;

/** Sends the pipeline again if its first reply has certain codes, or if the connection ends before its last reply. */
async function sendLikeGoRedis(port: number, commands: readonly string[], retries = RETRIES_MAX): Promise<Shown[]> {
  const client = await RawClient.to(port);
  const replies = await client.pipeline(commands);
  client.socket.destroy();
  const resends = /^-(TRYAGAIN|NOREPLICAS) /.test(String(replies[0])) || replies.includes("closed");
  return resends && retries > 0 ? sendLikeGoRedis(port, commands, retries - 1) : replies;
}

test("each increment of a pipeline counts at most once", async (context) => {
  const cluster = await startCluster({ nodes: 5, redis: "exact" });
  context.after(() => cluster.stop());
  const port = Number(new URL(cluster.node("n1").redisUrl).port);
  const client = await RawClient.to(port);
  context.after(() => client.socket.destroy());
  await client.expect(["INCR first", 1]);

  const assertCountsOnce = (replies: readonly Shown[]): void => {
    assert.deepEqual(new Set(replies.filter((reply) => typeof reply === "number")), new Set([1]));
    assert.ok(replies.some((reply) => /NOREPLICAS /.test(String(reply))));
    assert.ok(!replies.includes("closed"));
  };

  await context.test("while two of five nodes are down", async () => {
    await Promise.all([cluster.drain("n4"), cluster.drain("n5")]);
    const replies: Shown[] = [];
    for (let page = 0; page < 30; page++) {
      const commands = ["views", "clicks", "orders"].map((name) => `INCR ${name}:${page}`);
      replies.push(...(await sendLikeGoRedis(port, commands)));
    }
    assertCountsOnce(replies);
  });

  await context.test("at a node that is cut off, which ends the connection after the pipeline", async () => {
    await cluster.drain("n3");
    await eventually(async () => (await client.ask("SENTINEL get-master-addr-by-name any")) === null);
    // The pipeline has more commands than a connection begins at once.
    const commands = Array.from({ length: 400 }, (_, index) => `INCR long:${index}`);
    assertCountsOnce(await sendLikeGoRedis(port, commands));
  });
});
