/** Concurrent expiries of merged Redis keys, through a rolling upgrade and back. */
import { test } from "node:test";
import type { ClusterStatus } from "../../../src/api/reports/reports.js";
import { VERSION } from "../../../src/core/membership/cluster-version.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { eventually } from "../../eventually.js";
import { RawClient, type Shown } from "../../server/redis/harness.js";
import { startOldCluster } from "./old-cluster.js";
import { RELEASES, type Release, reasonToSkip } from "./releases.js";

const release = RELEASES.at(-1) as Release;
const skip = reasonToSkip(release) ?? false;

/** Repeats a command until it has this reply, because a node that has just started or was cut off counts as down. */
async function untilReply({ url }: TestNode, level: string, command: string, expected: Shown): Promise<void> {
  const redis = await RawClient.to(Number(new URL(url).port));
  await redis.expect([`MURMUR.LEVEL r=${level} w=${level}`, /^[^-]/]);
  await eventually(
    () => redis.ask(command),
    (reply) => reply === expected,
  ).finally(() => redis.socket.destroy());
}

test("the longest expiry wins once all nodes are upgraded, and stored keys keep their deadlines", {
  skip,
}, async (context) => {
  const options = { redis: true, buckets: { redis: { type: "redis" } }, partitions: 4 } as const;
  const { cluster, nodes, startAs } = await startOldCluster(context, release, options);
  const [n1, n2, n3] = nodes as [TestNode, TestNode, TestNode];
  const [short, long] = [1, 2].map((hours) => Math.floor(Date.now() / 1000) + 3600 * hours) as [number, number];
  const restartAs = async (as: Release | "ours", node: TestNode) => {
    await cluster.drain(node.id);
    await startAs(as, [node]);
  };
  /** The majority extends a key, and then a node that is cut off gives it a shorter expiry. */
  const race = async (key: string) => {
    await untilReply(n1, "ALL", `SET ${key} 1`, "+OK");
    await cluster.partition(["n1", "n2"], ["n3"]);
    await untilReply(n1, "QUORUM", `EXPIREAT ${key} ${long}`, 1);
    await untilReply(n3, "ONE", `EXPIREAT ${key} ${short}`, 1);
    await cluster.heal();
    await untilReply(n2, "ALL", `EXISTS ${key}`, 1);
  };
  const expectEverywhere = async (deadlines: Record<string, number>) => {
    for (const [key, seconds] of Object.entries(deadlines))
      for (const node of nodes) await untilReply(node, "ONE", `EXPIRETIME ${key}`, seconds);
  };

  await race("before");
  for (const node of [n1, n3]) await restartAs("ours", node);
  await race("during");
  await expectEverywhere({ before: short, during: short });

  await restartAs("ours", n2);
  const statusAt = async ({ url }: TestNode) => (await (await fetch(`${url}/v1/cluster`)).json()) as ClusterStatus;
  for (const node of nodes) await eventually(async () => (await statusAt(node)).clusterVersion === VERSION);
  await race("after");
  await expectEverywhere({ before: short, during: short, after: long });

  await untilReply(n1, "ALL", `EXPIREAT after ${long + 1}`, 1);
  await restartAs(release, n3);
  await expectEverywhere({ before: short, during: short, after: long + 1 });
  await untilReply(n3, "ALL", `EXPIREAT after ${short}`, 1);
  await expectEverywhere({ after: short });
});
