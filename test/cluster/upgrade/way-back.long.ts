/** Follows docs/upgrading.md from the last release to this one and back: node by node, and then by the backup of step 2. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { NEWEST_FORMAT, USUAL_FORMAT } from "../../../src/machine/storage/format.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { murmur, temporaryFolder } from "../../cli/harness.js";
import { eventually } from "../../eventually.js";
import { pageText } from "../../pages.js";
import { PATIENCE_MS } from "../../patience.js";
import { startOldCluster } from "./old-cluster.js";
import { RELEASES, type Release, reasonToSkip } from "./releases.js";

const release = RELEASES.at(-1) as Release;
const skip = reasonToSkip(release) ?? false;
const ALL = { consistency: "ALL" } as const;

/** The words of the manual's command, up to those that name the files of a deployed host. */
function commandOfManual(name: string): string[] {
  const page = pageText("docs/upgrading.md").replace(/\\\n */g, "");
  const [, words] = new RegExp(`murmur (${name} /backup/.*?) --config`).exec(page) ?? [];
  assert.ok(words !== undefined, `the manual has no murmur ${name}`);
  return words.split(" ");
}

test("a cluster goes back as the manual tells it, although each host has only its own backups", {
  skip,
}, async (context) => {
  const old = await startOldCluster(context, release, {
    nodes: 3,
    partitions: 8,
    limits: { clockSkewMsMax: 500, backupHoldMsMax: PATIENCE_MS },
    buckets: { bank: { writes: "agreed" }, hits: { type: "counter" } },
  });
  const { cluster, nodes, startAs } = old;
  const root = temporaryFolder();
  const withFile = (words: readonly string[]) => [...words, "--config", cluster.file];
  const run = async (...words: string[]) => {
    const { code, stdout, stderr } = await murmur(withFile(words));
    assert.equal(code, 0, stderr);
    return stdout;
  };
  const runOld = (...words: string[]) => old.oldCommand(...withFile(words));
  const onEachHost = (command: typeof run, [name = "", dir = "", ...words]: readonly string[]) =>
    Promise.all(
      nodes.map(({ id }) => command(name, join(root, id, dir), id, ...words.filter((word) => word !== "n1"))),
    );
  const restartAs = async (as: Release | "ours", node: TestNode) => {
    await cluster.drain(node.id);
    await startAs(as, [node]);
  };
  const canGoBack = async () =>
    JSON.parse(await run("info", "--json")).map(({ canGoBack }: { canGoBack?: boolean }) => canGoBack);
  const db = old.oldClient();
  const transfer = (amount: number) =>
    db.transaction(async (tx) => {
      tx.put("bank", "from", -amount);
      tx.put("bank", "to", amount);
    });

  await transfer(1);
  await onEachHost(runOld, commandOfManual("backup"));
  for (const node of nodes) await restartAs("ours", node);
  await transfer(2);

  // A setting that leaves the way back open must go on working in the mixed cluster.
  await run("bucket", "set", "hits", "--ttl", "1h");
  assert.deepEqual(await canGoBack(), [true, true, true]);
  const [first] = nodes as [TestNode];
  await restartAs(release, first);
  for (const { url } of nodes) await old.oldClient([url]).bucket("hits").add("home", 1, ALL);
  assert.deepEqual((await db.bucket("hits").get("home", ALL)).value, { value: nodes.length });
  await restartAs("ours", first);

  if (NEWEST_FORMAT > USUAL_FORMAT) {
    await run("bucket", "create", "narrow", "--replication", "2");
    await eventually(canGoBack, (answers) => String(answers) === "false,false,false");
  }
  await onEachHost(run, ["backup", "/backup/shop", "--together"]);

  await Promise.all(nodes.map(({ id }) => cluster.drain(id)));
  await onEachHost(run, commandOfManual("restore"));
  await startAs(release, nodes);
  await eventually(() =>
    runOld("health").then(
      () => true,
      () => false,
    ),
  );
  const values = await Promise.all(
    ["from", "to"].map(async (key) => (await old.oldClient().bucket("bank").get(key)).value),
  );
  assert.deepEqual(values, [-1, 1]);
  await transfer(3);
  await onEachHost(runOld, ["backup", "/backup/new-shop", "--together"]);
});
