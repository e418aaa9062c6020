/** Each way of writing stores the same expiry and the same content type, at a real node. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { PutOptions } from "../../src/client/client.js";
import { withSentTtls } from "../../src/client/values/expiry.js";
import { expiryAfter, type TtlFrom, ttlFromOf } from "../../src/server/http/expiry.js";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";

let node: OneNode;
before(async () => {
  node = await startOneNode("buckets: { agreed: { writes: agreed } }");
});
after(() => node.stop());

type Write = (key: string, options: Pick<PutOptions, "expiresAt" | "contentType">) => Promise<unknown>;

const items = (bucket: string, key: string, options: object) => ({
  writes: [
    { bucket, key: "other", value: "v", ttl: "1h" },
    { bucket, key, value: "v", ...options },
  ],
});
const WAYS: readonly (readonly [name: string, bucket: string, Write])[] = [
  ["batch", "plain", (key, options) => node.db.batch(items("plain", key, options))],
  ["update", "agreed", (key, options) => node.db.bucket("agreed").update(key, () => "v", options)],
  ["transact", "agreed", (key, options) => node.db.transact(items("agreed", key, options))],
  ["transaction", "agreed", (key, options) => node.db.transaction((tx) => tx.put("agreed", key, "v", options))],
  ["put", "plain", (key, options) => node.db.bucket("plain").put(key, "v", options)],
];

for (const [name, bucket, write] of WAYS) {
  test(`${name} keeps an expiresAt that was read, and trims a content type`, async () => {
    // A stall of the machine looks like a wrong clock.
    await eventually(async () => {
      const first = new Date(Date.now() + 3_600_000);
      let expiresAt: Date | undefined = first;
      for (let round = 0; round < 15; round++) {
        await write(name, { expiresAt, contentType: " text/html " });
        const read = await node.db.bucket(bucket).get(name);
        assert.equal(read.contentType, "text/html");
        expiresAt = read.expiresAt;
      }
      return Number(expiresAt) === Number(first);
    });
  });
}

test("a client whose clock is wrong gets the lifetime that it has counted", () => {
  const nowMs = 1_800_000_000_000;
  const lifetimeMs = (ttlMs: number, offMs: number) =>
    Number(expiryAfter({ wallMs: () => nowMs }, ttlMs, nowMs + offMs)) - nowMs;
  for (const offMs of [-3_600_000, -1001, 1001, 3_600_000]) assert.equal(lifetimeMs(60_000, offMs), 60_000);
  assert.deepEqual([lifetimeMs(60_000, -30), lifetimeMs(500, -400), lifetimeMs(1, 50)], [59_970, 500, 1]);
});

test("only the writes with an expiresAt count from the client's time, and a wrong header is refused", async () => {
  const { headers } = withSentTtls([{ ttl: "1h" }, { ttl: new Date() }, {}, {}, {}, { ttl: new Date() }]);
  const ttlFrom = ttlFromOf({ "murmur-ttl-from": headers[1] }) as TtlFrom;
  assert.deepEqual(
    [0, 1, 2, 3, 4, 5, 6].filter((index) => ttlFrom(index) !== undefined),
    [1, 5],
  );

  const put = { method: "PUT", body: "v", headers: { "murmur-ttl-from": "now" } };
  assert.match(await (await fetch(`${node.url}/v1/buckets/plain/keys/k`, put)).text(), /Murmur-Ttl-From takes/);
});
