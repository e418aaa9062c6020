/** Subscriptions before a node that refuses them, and listeners that subscribe. See pubsub.long.ts for real nodes. */
import assert from "node:assert/strict";
import { getEventListeners, once } from "node:events";
import type { ServerResponse } from "node:http";
import { type TestContext, test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { eventually } from "../eventually.js";
import { FakeCluster, problem, reply } from "./fake-cluster.js";

async function startScene(context: TestContext) {
  const cluster = await FakeCluster.start(1);
  const db = new MurmurClient({ nodes: cluster.urls });
  context.after(() => db.close().then(() => cluster.stop()));
  const streams: ServerResponse[] = [];
  const forbidden = new Set<unknown>();
  const added: string[][] = [];
  const send = (event: string, data: object) =>
    streams.at(-1)?.write(`event: ${event}\ndata: ${JSON.stringify(data)}\n\n`);
  cluster.node("n1").instead = ({ method, query }, response) => {
    if (method === "PUT") added.push(query.getAll("channel"));
    if (query.getAll("channel").some((channel) => forbidden.has(channel))) return problem(response, 403, "forbidden");
    if (method !== "GET") return reply(response, 200, { stream: "s" });
    streams.push(response.writeHead(200));
    send("hello", { stream: "s", heartbeatMs: 60_000 });
    return true;
  };
  return {
    db,
    node: cluster.node("n1"),
    streams,
    forbidden,
    added,
    publish: (channel: string) => send("message", { channel, text: "hi" }),
  };
}

test("a channel that is refused after a move is reported, and the others go on", async (context) => {
  const { db, streams, forbidden, publish } = await startScene(context);
  const told: string[] = [];
  for (const name of ["a", "b"]) {
    const tell = (what: string) => () => void told.push(`${name} ${what}`);
    await db.subscribe(name, tell("message"), { onGap: tell("gap"), onError: tell("error") });
  }
  const times = (text: string) => told.filter((each) => each === text).length;
  forbidden.add("b");
  streams[0]?.destroy();
  await eventually(() => times("b error") > times("a error") + 1);
  publish("a");
  await eventually(() => times("a message") === 1);
  forbidden.clear();
  await eventually(() => times("b gap") === 1);
  assert.equal(streams.length, 5, "the first, its successor, and three moves");
});

test("channels share requests, also at a move, and the refusal of one is not that of the others", async (context) => {
  const { db, streams, forbidden, added } = await startScene(context);
  const names = Array.from({ length: 600 }, (_, index) => `room-${index}`);
  let gaps = 0;
  const subscribe = (name: string) => db.subscribe(name, () => {}, { onGap: () => gaps++, timeoutMs: 60_000 });
  forbidden.add("secret");
  const first = await Promise.allSettled(["a", "secret", "b"].map(subscribe));
  assert.deepEqual(
    first.map(({ status }) => status),
    ["fulfilled", "rejected", "fulfilled"],
  );
  await Promise.all(names.map(subscribe));
  added.length = 0;
  streams[0]?.destroy();
  await eventually(() => gaps === 602);
  assert.deepEqual(added.flat().sort(), ["a", "b", ...names].sort());
  assert.equal(added.length, 3);
});

test("a proxy's refusal of one channel leaves the stream alone, and its 200 is no subscription", async (context) => {
  const { db, node, streams } = await startScene(context);
  const asNode = node.instead;
  node.instead = (asked, response) => {
    const status = Number(asked.query.get("channel"));
    return status > 0 ? Boolean(response.writeHead(status).end('{"status":"ok"}')) : asNode(asked, response);
  };
  await db.subscribe("a", () => {});
  for (const status of [400, 403])
    await assert.rejects(
      db.subscribe(String(status), () => {}),
      { code: `status-${status}` },
    );
  assert.equal(streams.length, 1);

  const subscribed = db.subscribe("200", () => {}, { timeoutMs: 60_000 });
  await Promise.race([subscribed, once(streams[0] as ServerResponse, "close")]);
  node.instead = asNode;
  await subscribed;
  assert.ok(streams.length > 1);
});

test("a listener that is added by a listener gets only later messages", async (context) => {
  const { db, publish } = await startScene(context);
  let calls = 0;
  const listener = () => void (++calls < 10 && db.subscribe("a", listener));
  await db.subscribe("a", listener);
  publish("a");
  await eventually(() => calls > 0);
  assert.equal(calls, 1);
});

test("a subscription ends with its signal, and at the end of a block", async (context) => {
  const { db, publish } = await startScene(context);
  const heard: string[] = [];
  const hear = (name: string) => () => void heard.push(name);
  const [early, late] = [new AbortController(), new AbortController()];
  await db.subscribe("news", hear("staying"));
  await db.subscribe("news", hear("aborted"), { signal: late.signal });
  const pending = db.subscribe("other", hear("pending"), { signal: early.signal });
  early.abort(new Error("not wanted"));
  await assert.rejects(pending, /not wanted/);
  await assert.rejects(db.subscribe("news", hear("never"), { signal: early.signal }), /not wanted/);
  {
    await using _awaited = await db.subscribe("news", hear("awaited"));
    using _plain = await db.subscribe("news", hear("plain"));
    publish("news");
    await eventually(() => heard.length === 4);
  }

  late.abort();
  for (const channel of ["other", "news"]) publish(channel);
  await eventually(() => heard.length > 4);
  assert.deepEqual(heard, ["staying", "aborted", "awaited", "plain", "staying"]);
  assert.deepEqual(
    [early, late].flatMap(({ signal }) => getEventListeners(signal, "abort")),
    [],
  );
});
