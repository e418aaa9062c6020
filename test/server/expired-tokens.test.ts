/** What outlives its request gives nothing more to a token that has expired meanwhile. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { writeTokens } from "../../src/testing/tokens.js";
import { eventually } from "../eventually.js";
import { folderFor, nodeFor } from "./redis/harness.js";

const HOUR_MS = 3_600_000;

/** Starts a node with a guest's token, which is valid until `expire` moves the clock. */
async function nodeWithGuest(context: TestContext) {
  const { file, tokens } = writeTokens(folderFor(context), { root: ["admin"] });
  // A heartbeat checks the token too, so none may come before the messages and events.
  const limits = "limits: { subscriberHeartbeatMs: 60000, eventHeartbeatMs: 600000, statsIntervalMs: 100 }";
  const { open, url } = await nodeFor(context, `security: { tokensFile: ${JSON.stringify(file)} }\n${limits}`);
  const askAs = (token: string | undefined) => (method: string, path: string, body?: string) =>
    fetch(url + path, { method, body: body ?? null, headers: { authorization: `Bearer ${token}` } });
  const asRoot = askAs(tokens.root);
  const created = await asRoot("POST", "/v1/tokens?id=guest&role=read&role=metrics&ttl=1h");
  const { token } = (await created.json()) as { token: string };
  const expire = (): void => {
    const { now } = Date;
    context.mock.method(Date, "now", () => now() + HOUR_MS);
  };
  return { open, token, asRoot, asGuest: askAs(token), expire };
}

test("a subscriber of Redis' protocol loses its connection in place of the next message", async (context) => {
  const { open, token, asRoot, expire } = await nodeWithGuest(context);
  const subscriber = await open();
  await subscriber.expect([`AUTH ${token}`, "+OK"], ["SUBSCRIBE news", ["subscribe", "news", 1]]);
  await asRoot("POST", "/v1/publish?channel=news", "early");
  assert.deepEqual(await subscriber.next(), ["message", "news", "early"]);
  expire();
  await asRoot("POST", "/v1/publish?channel=news", "late");
  assert.equal(await subscriber.next(), "closed");
});

test("a stream of messages gets `bye` in place of the next message", async (context) => {
  const { asRoot, asGuest, expire } = await nodeWithGuest(context);
  const stream = await asGuest("GET", "/v1/subscribe?channel=news");
  await asRoot("POST", "/v1/publish?channel=news", "early");
  expire();
  await asRoot("POST", "/v1/publish?channel=news", "late");
  const text = await stream.text();
  assert.match(text, /"text":"early"\}\n\nevent: bye\ndata: \{"code":"unauthorized","detail":"the token guest has exp/);
});

test("streams of events end in place of their next event", async (context) => {
  const { asGuest, expire } = await nodeWithGuest(context);
  const streams = await Promise.all([asGuest("GET", "/v1/events"), asGuest("GET", "/v1/cluster/events")]);
  expire();
  for (const stream of streams) assert.match(await stream.text(), /event: hello/);
});

test("a request that waits for a feed is refused in place of the next change", async (context) => {
  const { asRoot, asGuest, expire } = await nodeWithGuest(context);
  await asRoot("PUT", "/v1/feeds/plain");
  const { next } = (await (await asGuest("GET", "/v1/buckets/plain/changes")).json()) as { next: string };
  const page = asGuest("GET", `/v1/buckets/plain/changes?after=${next}&wait=60s`);
  const metrics = async () => (await asRoot("GET", "/metrics")).text();
  await eventually(metrics, (text) => /^murmur_feed_readers 1$/m.test(text));
  expire();
  await asRoot("PUT", "/v1/buckets/plain/keys/late", "x");
  assert.match(await (await page).text(), /the token guest has expired/);
});
