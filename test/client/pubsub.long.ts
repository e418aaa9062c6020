/** Publish and subscribe with real nodes: the client, plain HTTP, tokens, and nodes that die, stall or are cut off. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { get, type IncomingMessage } from "node:http";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES, PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";

test("publish and subscribe", async (context) => {
  const tokens = {
    metrics: ["metrics"],
    all: ["read", "write"],
    carts: ["read:carts", "write:carts"],
    losing: ["read:carts"],
  };
  const limits = { subscriberHeartbeatMs: 300, subscriberBytesPendingMax: 65_536, publishWaitMs: 5000 };
  const cluster = await startCluster({ tokens, limits, durability: "os" }, DETECTS_FAILURES);
  const clients: MurmurClient[] = [];
  context.after(async () => {
    await Promise.all(clients.map((client) => client.close()));
    await cluster.stop();
  });
  const clientOf = (nodes = cluster.urls, token = cluster.tokens.all as string) => {
    clients.push(new MurmurClient({ nodes, token, onlyGivenNodes: true, timeoutMs: PATIENCE_MS }));
    return clients.at(-1) as MurmurClient;
  };
  const [first, second] = cluster.urls as [string, string];
  const headers = { authorization: `Bearer ${cluster.tokens.all}` };
  const db = clientOf([first]);

  await context.test("text and bytes arrive as they were sent, by name and by pattern", async () => {
    const other = clientOf([second]);
    const heard: unknown[] = [];
    const named = await other.subscribe("a/../b c+ü", (message, channel) => heard.push([channel, [...message]]));
    await other.subscribe("a/*", (message) => heard.push(String(message)), { pattern: true });
    assert.deepEqual(await db.publish("a/../b c+ü", Uint8Array.of(0xff, 10)), { receivers: 2, unreached: [] });
    await eventually(() => heard.length === 2);
    named.unsubscribe();
    await db.publish("a/../b c+ü", "\ufefftwo\n\nlines");
    await db.publish("a/", "");
    await eventually(() => heard.length === 4);
    assert.deepEqual(heard, [["a/../b c+ü", [0xff, 10]], "\ufffd\n", "\ufefftwo\n\nlines", ""]);
    await other.close();
    await eventually(async () => (await db.publish("a/", "")).receivers === 0);
  });

  await context.test("bad arguments and missing roles are refused, and other subscriptions go on", async () => {
    const carts = clientOf([second], cluster.tokens.carts);
    await carts.subscribe("carts:*", () => {}, { pattern: true });
    await assert.rejects(
      carts.subscribe("*", () => {}, { pattern: true }),
      { code: "forbidden" },
    );
    await assert.rejects(carts.publish("users:1", "x"), /lacks the role write:users/);
    assert.equal((await carts.publish("carts:1", "x")).receivers, 1);
    await assert.rejects(
      clientOf([first], "wrong").subscribe("a", () => {}),
      { code: "unauthorized" },
    );
    await assert.rejects(db.publish("", "x"), { code: "bad-request" });
    await assert.rejects(db.publish("a", {} as string), /JSON.stringify/);
    await assert.rejects(db.publish("a", new Uint8Array(2 ** 20 + 1)), { code: "too-large" });
    await carts.close();
    await assert.rejects(
      carts.subscribe("carts:1", () => {}),
      { code: "closed" },
    );
  });

  await context.test("a stream is changed through another node, and tells a slow reader of the gap", async () => {
    const [stream] = (await once(get(`${second}/v1/subscribe`, { headers }), "response")) as [IncomingMessage];
    let text = "";
    stream.on("data", (chunk) => {
      text += String(chunk).replace(/x{100,}/g, "");
    });
    await eventually(() => text.includes("hello"));
    const change = (id: string) => fetch(`${first}/v1/subscribe/${id}?channel=large`, { method: "PUT", headers });
    assert.equal((await change("none")).status, 404);
    assert.equal((await change(/"stream":"(.*?)"/.exec(text)?.[1] as string)).status, 200);
    stream.pause();
    for (let count = 0; count < 24; count++) await db.publish("large", "x".repeat(1_000_000));
    stream.resume();
    await eventually(() => text.includes('event: gap\ndata: {"cause":"slow"}'));
    assert.ok(text.split("event: message").length < 24);
    await db.publish("large", "again");
    await eventually(() => text.includes('data: {"channel":"large","text":"again"}'));
    stream.destroy();
  });

  await context.test("a stream ends when its token loses the role for a channel", async () => {
    const asLosing = { headers: { authorization: `Bearer ${cluster.tokens.losing}` } };
    const stream = await fetch(`${first}/v1/subscribe?channel=carts:1`, asLosing);
    assert.equal(stream.status, 200);
    const file = join(dirname(cluster.file), "tokens");
    writeFileSync(file, readFileSync(file, "utf8").replace(/^(losing .*) read:carts/m, "$1 read:users"));
    assert.match(await stream.text(), /event: bye\ndata: \{"code":"forbidden"/);
  });

  await context.test("subscriptions leave a node that is cut off, stalls or dies, and each is told", async () => {
    const mover = clientOf();
    const channels = Array.from({ length: Number(process.env.MURMUR_CHANNELS ?? 50) }, (_, index) => `c${index}`);
    const heard = new Set<string>();
    const gaps = new Set<string>();
    await Promise.all(
      channels.map((name) => mover.subscribe(name, () => heard.add(name), { onGap: () => gaps.add(name) })),
    );
    const holder = async () => {
      for (const { id, url } of cluster.nodes) {
        const metrics = await fetch(`${url}/metrics`, {
          headers: { authorization: `Bearer ${cluster.tokens.metrics}` },
        });
        if (Number(/^murmur_subscriptions\S* (\d+)/m.exec(await metrics.text())?.[1]) > channels.length) return id;
      }
      return "";
    };
    for (const fault of ["cut", "pause", "kill"] as const) {
      const id = await eventually(holder, (found) => found !== "");
      const others = cluster.nodes.filter((node) => node.id !== id);
      gaps.clear();
      heard.clear();
      await (fault === "cut"
        ? cluster.partition(
            [id],
            others.map((node) => node.id),
          )
        : cluster[fault](id));
      const publisher = clientOf(others.map(({ url }) => url));
      await eventually(() => gaps.size === channels.length);
      await eventually(async () => {
        await Promise.all(channels.slice(-50).map((name) => publisher.publish(name, "x")));
        return heard.size === 50;
      });
      if (fault === "pause") await cluster.resume(id);
      if (fault !== "kill") await cluster.heal();
    }
  });
});
