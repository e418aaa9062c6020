/** Sessions on three real nodes, of which one is behind or down. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { MurmurClient, type Session } from "../../src/client/client.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { murmur, temporaryFolder } from "../cli/harness.js";
import { DETECTS_FAILURES_SLOWLY, PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";

const WRITES = { remember: "writes" } as const;
const AT_QUORUM = { consistency: "QUORUM" } as const;
const KEYS = Array.from({ length: 50 }, (_, index) => `key-${index}`);

let cluster: TestCluster;
let near: MurmurClient;
let far: MurmurClient;

before(async () => {
  const buckets = { posts: { type: "row" }, tags: { type: "set" }, orders: { indexes: { byUser: ["user"] } } } as const;
  cluster = await startCluster({ buckets }, DETECTS_FAILURES_SLOWLY);
  const clientAt = (id: string) =>
    new MurmurClient({ nodes: [cluster.node(id).url], onlyGivenNodes: true, timeoutMs: PATIENCE_MS });
  [near, far] = [clientAt("n1"), clientAt("n3")];
});
after(async () => {
  await Promise.all([near.close(), far.close()]);
  await cluster.stop();
});

async function tokenAfterPuts(session: Session, bucket: string, keys = KEYS): Promise<string> {
  for (const key of keys) await session.bucket(bucket).put(key, key);
  return session.token();
}

test("at a node that is cut off, overlapping saves are never missed, and other keys need one replica", async (context) => {
  const keys = ["theme", "language", "other"];
  for (const key of keys) await near.bucket("settings").put(key, "old", { consistency: "ALL" });
  await cluster.partition(["n1", "n2"], ["n3"]);
  context.after(() => cluster.heal());

  const [first, second, poll] = [near.session([], WRITES), near.session([], WRITES), near.session([], WRITES)];
  await first.bucket("settings").put("theme", "new");
  await second.bucket("settings").put("language", "new");
  await poll.bucket("settings").get("other");
  const cookies = [first, second, poll].flatMap((session) => session.cookie() ?? []);
  const jar = new Map(cookies.map(({ name, value }) => [name, value]));

  const next = far.session([...jar.values()], WRITES);
  const soon = { timeoutMs: 2000 };
  const lacksReplicas = { code: /behind|unavailable|timeout/ };
  await Promise.all([
    assert.rejects(next.bucket("settings").get("theme", soon), lacksReplicas),
    assert.rejects(next.bucket("settings").get("language", soon), lacksReplicas),
    assert.rejects(next.bucket("settings").getMany(["theme"], soon), lacksReplicas),
    assert.rejects(next.bucket("posts").put("eve", "lost", { sort: "1", ...soon }), lacksReplicas),
    assert.rejects(far.session(["damaged"], WRITES).bucket("settings").get("theme", soon), lacksReplicas),
  ]);
  assert.equal((await next.bucket("settings").get("other")).value, "old");
});

test("while a node is down", async (context) => {
  await near.createBucket("lost");
  const ofLost = await tokenAfterPuts(near.session(null, WRITES), "lost", ["a"]);
  await near.dropBucket("lost");
  await near.createBucket("lost");
  await cluster.drain("n3");

  for (const options of [WRITES, AT_QUORUM]) {
    await context.test(`keys that have overflowed are read and written with ${JSON.stringify(options)}`, async () => {
      const first = near.session(null, options);
      await first.bucket("tags").addTo("ada", ["a", "b"]);
      const token = await tokenAfterPuts(first, "products");

      const products = near.session(token, options).bucket("products");
      for (const key of KEYS) assert.equal((await products.get(key)).value, key);
      await tokenAfterPuts(near.session(token, options), "products", KEYS.slice(0, 3));
      assert.deepEqual((await near.session(token, options).bucket("tags").removeFrom("ada", "a")).value, ["b"]);
      assert.equal((await near.session(token).bucket("products").get("key-0")).replicas.length, 2);

      const file = join(temporaryFolder(), "session");
      writeFileSync(file, token);
      const { code, stderr } = await murmur([
        "get",
        "products",
        "key-0",
        "--session-file",
        file,
        "--node",
        cluster.node("n1").url,
      ]);
      assert.equal(code, 0, stderr);
    });
  }

  await context.test("a key that was written at ONE and has overflowed still needs all replicas", async () => {
    const token = await tokenAfterPuts(near.session(null, { w: "ONE" }), "drafts");
    await assert.rejects(near.session(token, AT_QUORUM).bucket("drafts").get("key-0"), { code: "behind" });
  });

  await context.test("a write that a quorum no longer has is a reset", async () => {
    const lost = near.session(ofLost, WRITES).bucket("lost");
    assert.deepEqual([(await lost.get("a")).reset, (await lost.get("a")).reset], [true, undefined]);
  });

  await context.test("lists and queries have the session's writes, and a page of reads changes no token", async () => {
    const session = near.session(null, WRITES);
    await session.bucket("posts").put("ada", "hello", { sort: "1" });
    await session.bucket("orders").put("o1", { user: "ada" });
    const next = near.session(session.token(), WRITES);
    await Promise.all(KEYS.map((key) => next.bucket("products").get(key)));

    assert.equal((await next.bucket("posts").range("ada")).cells[0]?.value, "hello");
    assert.equal(
      (
        await next
          .bucket("orders")
          .index("byUser")
          .find({ equal: ["ada"] })
      ).items[0]?.key,
      "o1",
    );
    assert.equal((await next.bucket("orders").get("o1", { hedge: "never" })).replicas.length, 1);
    assert.deepEqual([next.token(), next.cookie()], [session.token(), undefined]);
  });
});
