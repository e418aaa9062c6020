/** The clients of both releases make ranges, queries and changes of counters, sets and maps through nodes of both. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MurmurClient } from "../../../src/client/client.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { PATIENCE_MS } from "../../patience.js";
import { createCluster } from "../../unstarted-cluster.js";
import { launchOf, moduleOf, RELEASES, type Release, reasonToSkip } from "./releases.js";

const release = RELEASES.at(-1) as Release;
const skip = reasonToSkip(release) ?? false;

const BUCKETS = {
  chat: { type: "row" },
  orders: { indexes: { byTown: ["town"] } },
  visits: { type: "counter" },
  tags: { type: "set" },
  profiles: { type: "map" },
} as const;
const ALL = { consistency: "ALL" } as const;
/** A client needs some calls before it sends frames. */
const ROUNDS = 6;

/** Makes the change with this number in each bucket, and checks that every replica has all changes up to it. */
async function changeAndCheck(db: MurmurClient, number: number): Promise<void> {
  const numbers = Array.from({ length: number }, (_, index) => index + 1);
  const nameOf = (each: number) => String(each).padStart(3, "0");
  const [sum, tags, profile] = await Promise.all([
    db.bucket("visits").add("ada", 1, ALL),
    db.bucket("tags").addTo("ada", nameOf(number), ALL),
    db.bucket("profiles").editMap("ada", { set: { last: number }, counters: { edits: 1 } }, ALL),
    db.bucket("chat").put("ada", number, { ...ALL, sort: nameOf(number) }),
    db.bucket("orders").put(nameOf(number), { town: "Oslo", number }, ALL),
  ]);
  assert.deepEqual(
    [sum.value, tags.value, profile.value],
    [number, numbers.map(nameOf), { last: number, edits: number }],
  );

  for (const options of [{ limit: 1, reverse: true }, { limit: 20 }, { limit: 200, ...ALL }]) {
    const { cells } = await db.bucket("chat").range("ada", options);
    const expected = options.reverse ? [number] : numbers.slice(0, options.limit);
    assert.deepEqual(
      cells.map(({ sort, value }) => [sort, value]),
      expected.map((each) => [nameOf(each), each]),
    );
  }
  const { items } = await db
    .bucket<{ number: number }>("orders")
    .index("byTown")
    .find({ equal: ["Oslo"] });
  assert.deepEqual(items.map(({ value }) => value?.number).sort(), numbers.toSorted());
}

test("both clients get the same results from nodes of both releases", { skip }, async (context) => {
  const { cluster, nodes } = await createCluster({ buckets: BUCKETS });
  context.after(() => cluster.stop());
  (nodes[2] as TestNode).launch = await launchOf(release, cluster.file);
  await cluster.start();

  const { MurmurClient: OldClient } = await moduleOf<{ MurmurClient: typeof MurmurClient }>(release, "client.js");
  const clients = [OldClient, MurmurClient].flatMap((Client) =>
    cluster.urls.map((url) => new Client({ nodes: [url], onlyGivenNodes: true, timeoutMs: PATIENCE_MS })),
  );
  context.after(() => Promise.all(clients.map((db) => db.close())));

  let number = 0;
  for (let round = 0; round < ROUNDS; round++) for (const db of clients) await changeAndCheck(db, ++number);

  const [first, ...others] = await Promise.all(clients.map((db) => db.bucket("chat").range("ada", { limit: 5 })));
  for (const page of others) assert.deepEqual(page, first);
  for (const { id, url } of nodes) {
    const metrics = await (await fetch(`${url}/metrics`)).text();
    assert.doesNotMatch(metrics, /^murmur_malformed_frames_total\S* [1-9]/m, `${id} did not understand a message`);
  }
});

test("beside a member of the previous release, an update renews a key and never shortens its life", {
  skip,
}, async (context) => {
  const { cluster, nodes } = await createCluster({ buckets: { logins: { writes: "agreed", ttl: "3h" } } });
  context.after(() => cluster.stop());
  (nodes[2] as TestNode).launch = await launchOf(release, cluster.file);
  await cluster.start();

  for (const { id, url } of nodes) {
    await using db = new MurmurClient({ nodes: [url], onlyGivenNodes: true, timeoutMs: PATIENCE_MS });
    const logins = db.bucket("logins");
    const keys = ["update-1", "update-9", "transaction-1", "transaction-9"].map((name) => `${id}-${name}`);
    for (const key of keys) await logins.put(key, 0, { ttl: `${key.at(-1)}h` });
    for (const key of keys.slice(0, 2)) await logins.update(key, () => 1);
    await db.transaction(async (tx) => {
      await tx.getMany(logins, keys.slice(2));
      for (const key of keys.slice(2)) tx.put(logins, key, 1);
    });
    const hours = (await logins.getMany(keys)).map(({ expiresAt }) => (Number(expiresAt) - Date.now()) / 3_600_000);
    assert.deepEqual(hours.map(Math.round), [3, 9, 3, 9], id);
  }
});
