/** More buckets than fit beside the facts of a handshake, on real processes and beside a node and a client of the last release. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import * as client from "../../../src/client/client.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { createCluster } from "../../unstarted-cluster.js";
import { launchOf, moduleOf, RELEASES, type Release, reasonToSkip } from "./releases.js";

const release = RELEASES.at(-1) as Release;
const skip = reasonToSkip(release) ?? false;

const nameOf = (number: number) => `t-${createHash("sha256").update(String(number)).digest("hex").slice(0, 12)}`;
const buckets = Object.fromEntries(Array.from({ length: 1200 }, (_, at) => [nameOf(at), { type: "counter" } as const]));

test("both releases serve and learn many buckets, and a node joins after the upgrade", { skip }, async (context) => {
  const { cluster, nodes } = await createCluster({ nodes: 2, partitions: 4, deadlineMs: 120_000, buckets });
  context.after(() => cluster.stop());
  const old = nodes[1] as TestNode;
  const { launch } = old;
  old.launch = await launchOf(release, cluster.file);
  await cluster.start();
  const clients = [client, await moduleOf<typeof client>(release, "client.js")].map(({ MurmurClient }) => {
    const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: 30_000 });
    context.after(() => db.close());
    return db;
  });
  for (const [number, creator] of clients.entries()) {
    await creator.createBucket(`made${number}`, { type: "set" });
    for (const db of [...clients, ...clients]) {
      assert.equal((await db.describeBucket(nameOf(7))).type, "counter");
      await db.bucket(nameOf(7)).add("k", 1, { consistency: "ALL" });
    }
    for (const db of clients) assert.equal((await db.describeBucket(`made${number}`)).type, "set");
  }

  await old.drain();
  old.launch = launch;
  await old.start();
  await cluster.add();
  assert.equal(cluster.nodes.length, 3);
});
