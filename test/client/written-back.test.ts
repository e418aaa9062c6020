/** Each way of writing stores the same expiry and the same content type, at a real node. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import {
  MurmurClient,
  type PutOptions,
  type Transaction,
  type TransactionPutOptions,
} from "../../src/client/client.js";
import { withSentTtls } from "../../src/client/values/expiry.js";
import { expiryAfter, type TtlFrom, ttlFromOf } from "../../src/server/http/expiry.js";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { LONG_MS } from "./fake-cluster.js";

let node: OneNode;
before(async () => {
  node = await startOneNode("buckets: { agreed: { writes: agreed }, brief: { writes: agreed, ttl: 3h } }");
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

const hoursOf = ({ expiresAt }: { expiresAt?: Date }) =>
  expiresAt && Math.round((Number(expiresAt) - Date.now()) / 3_600_000);
const UNSAID = { code: "bad-request", mayHaveApplied: false, message: /expires, .* ttl: 'keep' .* ttl: 'none'/ };

type Rewrite = (db: MurmurClient, bucket: string, key: string, options: TransactionPutOptions) => Promise<unknown>;
const REWRITES: Readonly<Record<string, Rewrite>> = {
  update: (db, bucket, key, options) => db.bucket(bucket).update(key, () => 1, options),
  transaction: (db, bucket, key, options) =>
    db.transaction(async (tx) => {
      await tx.getMany(bucket, [key]);
      tx.put(bucket, key, 1, options);
    }),
};

for (const [name, rewrite] of Object.entries(REWRITES)) {
  test(`${name} never changes in silence whether a key expires`, async () => {
    const table: [string, former: string | undefined, TransactionPutOptions, hours: number | undefined | "refused"][] =
      [
        ["agreed", "5h", {}, "refused"],
        ["agreed", "5h", { ttl: undefined, expiresAt: undefined }, "refused"],
        ["agreed", "5h", { ttl: "keep" }, 5],
        ["agreed", "5h", { ttl: "none" }, undefined],
        ["agreed", "5h", { ttl: "1h" }, 1],
        ["agreed", "none", {}, undefined],
        ["brief", "5h", {}, 5],
        ["brief", "1h", {}, 3],
        ["brief", "5h", { ttl: "1h" }, 1],
        ["brief", "none", {}, undefined],
        ["brief", "none", { ttl: "1h" }, 1],
        ["brief", undefined, {}, 3],
      ];
    for (const [row, [bucket, former, options, hours]] of table.entries()) {
      const key = `${name}-${row}`;
      if (former !== undefined) await node.db.bucket(bucket).put(key, 0, { ttl: former });
      const db = new MurmurClient({ nodes: [node.url], timeoutMs: LONG_MS });
      const written = rewrite(db, bucket, key, options);
      await (hours === "refused" ? assert.rejects(written, UNSAID) : written);
      const read = await db.bucket(bucket).get(key);
      assert.deepEqual([row, read.value, hoursOf(read)], hours === "refused" ? [row, 0, 5] : [row, 1, hours]);
      await db.close();
    }
  });
}

test("a touch between the read and the write counts, and a put of a key that was not read replaces its expiry", async () => {
  const brief = node.db.bucket("brief");
  for (const key of ["updated", "read", "unread"]) await brief.put(key, 0, { ttl: "1h" });
  await brief.update("updated", async () => (await brief.touch("updated", { ttl: "9h" })) && 1);
  await brief.touch("unread", { ttl: "9h" });
  await node.db.transaction(async (tx) => {
    tx.put(brief, "unread", 1);
    await tx.get(brief, "read");
    await brief.touch("read", { ttl: "none" });
    tx.put(brief, "read", 1);
    await tx.get(brief, "read");
    tx.put(brief, "read", 2);
  });
  assert.deepEqual((await brief.getMany(["updated", "read", "unread"])).map(hoursOf), [9, undefined, 3]);
});

test("a transaction's put follows its own earlier writes of a key that it has read", async () => {
  const rewritten = (bucket: string, key: string, first: (tx: Transaction) => void) =>
    node.db.transaction(async (tx) => {
      first(tx);
      await tx.get(bucket, key);
      tx.put(bucket, key, 2);
    });
  await assert.rejects(
    rewritten("agreed", "again", (tx) => tx.put("agreed", "again", 1, { ttl: "5h" })),
    UNSAID,
  );
  await rewritten("brief", "again", (tx) => tx.put("brief", "again", 1, { ttl: "none" }));
  assert.equal(hoursOf(await node.db.bucket("brief").get("again")), undefined);
  for (const [ttl, hours] of [
    ["9h", 9],
    ["1h", 3],
  ] as const) {
    await rewritten("brief", "again", (tx) => tx.put("brief", "again", 1, { ttl }));
    assert.equal(hoursOf(await node.db.bucket("brief").get("again")), hours);
  }
  await rewritten("brief", "again", (tx) => tx.delete("brief", "again"));
  assert.equal(hoursOf(await node.db.bucket("brief").get("again")), 3);
});

test("a transaction reads its own write with the expiry that the key would get", async () => {
  const table: [bucket: string, former: string | undefined, TransactionPutOptions, hours: number | undefined][] = [
    ["agreed", undefined, { ttl: "1h" }, 1],
    ["agreed", undefined, { ttl: 86_400_000 }, 24],
    ["agreed", "5h", { expiresAt: Date.now() + 7_200_000 }, 2],
    ["agreed", "5h", { ttl: "keep" }, 5],
    ["agreed", "5h", {}, undefined],
    ["brief", "5h", {}, 3],
    ["brief", "5h", { ttl: "none" }, undefined],
    ["brief", "none", { ttl: "keep" }, undefined],
    ["brief", undefined, { ttl: "keep" }, 3],
  ];
  for (const [row, [bucket, former, options, hours]] of table.entries()) {
    const key = `own-${row}`;
    if (former !== undefined) await node.db.bucket(bucket).put(key, 0, { ttl: former });
    // A new client does not know the ttl of the bucket yet.
    const db = new MurmurClient({ nodes: [node.url], timeoutMs: LONG_MS });
    const read = await db.transaction(async (tx) => {
      tx.put(bucket, key, 1, options);
      const own = await tx.get(bucket, key);
      tx.put(bucket, key, 2, own.expiresAt ? { expiresAt: own.expiresAt } : { ttl: "none" });
      return own;
    });
    assert.deepEqual([row, hoursOf(read), hoursOf(await db.bucket(bucket).get(key))], [row, hours, hours]);
    await db.close();
  }
});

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
