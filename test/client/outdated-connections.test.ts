/** What a client does when the world has changed behind its back: other members, or a pause of its own process. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { eventually } from "../eventually.js";
import { CONTEXT, FakeCluster, LONG_MS, reply } from "./fake-cluster.js";

const NEVER_MS = 3_600_000;

/** A client that knows n1 alone, and would not ask for the members again by itself. */
async function clientOfOne(context: TestContext) {
  const cluster = await FakeCluster.start(2);
  const first = cluster.node("n1");
  const second = cluster.node("n2");
  const only = ({ id, port }: typeof first) => [{ node: id, host: "127.0.0.1", http: port }];
  cluster.facts = { self: "n1", step: 1, nodes: only(first) };
  const db = new MurmurClient({
    nodes: [first.url],
    timeoutMs: LONG_MS,
    limits: { refreshMs: NEVER_MS, refreshMsMin: NEVER_MS },
  });
  context.after(async () => {
    await db.close();
    await cluster.stop();
  });
  await db.bucket("b").get("k");
  await eventually(() => cluster.lookedAt >= 2);
  for (let round = 0; round < 20; round++) await db.bucket("b").get("k");
  return { cluster, db, first, second, only };
}

test("a client learns from one response that its only node was replaced", async (context) => {
  const { cluster, db, first, second, only } = await clientOfOne(context);
  cluster.facts = { self: "n1", step: 7, nodes: only(second) };
  first.instead = (_asked, response) => reply(response, 200, {}, { "Murmur-Context": CONTEXT, "Murmur-Step": 7 });
  const looked = cluster.lookedAt;
  await db.bucket("b").get("k");
  await eventually(() => cluster.lookedAt > looked);
  await eventually(() =>
    db
      .bucket("b")
      .get("k")
      .then(() => second.asked.length > 0),
  );
});

test("the first write after a pause of the process does not go into a connection that has ended", async (context) => {
  const { db, first } = await clientOfOne(context);
  const { now } = Date;
  context.mock.method(Date, "now", () => now() + 3000);
  for (const socket of first.sockets) socket.resetAndDestroy();
  first.instead = (_asked, response) => reply(response, 200, { value: 1 }, { "Murmur-Context": CONTEXT });
  await db.bucket("visits").add("home", 1);
  assert.equal(first.asked.filter(({ method }) => method === "POST").length, 1);
});
