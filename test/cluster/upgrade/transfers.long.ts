/** Transfers go on through rolling upgrades, and busy keys and indexes outlast a move and a restore. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { MurmurClient } from "../../../src/client/client.js";
import { SeededRandom } from "../../../src/util/seeded-random.js";
import { murmur, temporaryFolder } from "../../cli/harness.js";
import { eventually } from "../../eventually.js";
import { COMMAND_MS_MAX, PATIENCE_MS } from "../../patience.js";
import { SEED } from "../../seed.js";
import { RawDynamo, tableNamed } from "../../server/dynamodb/tables-harness.js";
import { createCluster } from "../../unstarted-cluster.js";
import { BankLoad } from "../torture/bank-load.js";
import { launchOf, RELEASES, type Release, reasonToSkip } from "./releases.js";

const release = RELEASES.at(-1) as Release;
const skip = reasonToSkip(release) ?? false;

async function someTransfers(bank: BankLoad, violations: readonly string[]): Promise<void> {
  const { transfers, sums } = bank.tally;
  await eventually(() => violations.length > 0 || (bank.tally.transfers > transfers + 10 && bank.tally.sums > sums));
  assert.deepEqual(violations, []);
}

test("transfers stay whole while a node is killed, and changes from the last release and back", {
  skip,
}, async (context) => {
  const { cluster, nodes } = await createCluster({
    buckets: { accounts: { writes: "agreed" } },
    limits: { clockSkewMsMax: 500, requestDeadlineMs: 20_000 },
    partitions: 4,
    deadlineMs: 120_000,
  });
  const violations: string[] = [];
  const bank = new BankLoad("accounts", violations, { timeoutMs: PATIENCE_MS });
  context.after(() => bank.end().finally(() => cluster.stop()));
  const old = await launchOf(release, cluster.file);
  const [node] = nodes;
  assert.ok(node !== undefined);
  node.launch = old;
  await cluster.start();

  bank.begin(cluster.urls, (label) => new SeededRandom(SEED).fork(label), 4);
  for (const launch of [undefined, old]) {
    await someTransfers(bank, violations);
    await cluster.kill(node.id);
    if (launch === old) assert.equal((await murmur(["upgrade-store", node.id, "--config", cluster.file])).code, 0);
    node.launch = launch;
    await cluster.start(node.id);
  }
  await someTransfers(bank, violations);
  await bank.end();
  await bank.audit(cluster.urls, COMMAND_MS_MAX);
  assert.deepEqual(violations, []);
});

test("transfers, a busy key and an index on an array pass an upgrade, a move and a restore", {
  skip,
}, async (context) => {
  const { cluster, nodes } = await createCluster({
    buckets: { accounts: { writes: "agreed" }, products: { writes: "agreed" } },
    limits: { clockSkewMsMax: 500, requestDeadlineMs: 20_000, backupHoldMsMax: 60_000 },
    partitions: 4,
    deadlineMs: 120_000,
  });
  const violations: string[] = [];
  const bank = new BankLoad("accounts", violations, { timeoutMs: PATIENCE_MS });
  context.after(() => bank.end().finally(() => cluster.stop()));
  const run = (...words: string[]) =>
    eventually(
      () => murmur([...words, "--config", cluster.file]),
      ({ code }) => code === 0,
    );
  const old = await launchOf(release, cluster.file);
  for (const node of nodes) node.launch = old;
  await cluster.start();
  const [dynamo, TableName] = [new RawDynamo(cluster.urls[0] as string), "Orders"];
  bank.begin(cluster.urls, (label) => new SeededRandom(SEED).fork(label), 4);
  for (const node of nodes) {
    await someTransfers(bank, violations);
    await cluster.drain(node.id);
    node.launch = undefined;
    await cluster.start(node.id);
  }
  await someTransfers(bank, violations);
  await bank.end();

  await run("index", "create", "products", "byTag", "tags[]");
  const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: PATIENCE_MS });
  context.after(() => db.close());
  const products = db.bucket("products");
  await products.put("brief", { tags: ["red"] }, { ttl: 50 });
  for (let round = 0; round < 10; round++) {
    await Promise.all(Array.from({ length: 30 }, () => products.put("busy", { tags: ["old"] }, { ttl: "1h" })));
  }
  const { expiresAt } = await products.get("busy");
  await cluster.add();
  const backups = join(temporaryFolder(), "backups");
  await run("backup", backups);
  await Promise.all(cluster.nodes.map(({ id }) => cluster.kill(id)));
  await run("restore", backups, "--replace");
  await cluster.start();
  await bank.audit(cluster.urls, COMMAND_MS_MAX);
  assert.deepEqual(violations, []);

  await eventually(async () => (await dynamo.result("CreateTable", tableNamed(TableName))) === "ok");

  await products.update("busy", () => ({ tags: ["red", "round"] }), { ttl: "keep" });
  const { items } = await products.index("byTag").find({});
  assert.ok(expiresAt !== undefined);
  assert.deepEqual(
    items.map((item) => [item.key, item.expiresAt]),
    [["busy", expiresAt]],
  );
});
