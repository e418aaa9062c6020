/**
 * A sync of the disk fails and the node ends. The disk works again, the node is started, and then it loses power. All
 * acknowledged writes must be there. The node is alone, so no replica can repair it.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { NEW_STORE_FORMAT } from "../../src/machine/storage/format.js";
import { eventually } from "../eventually.js";
import { createStore } from "../machine/storage/storage-real.js";
import { DETECTS_FAILURES } from "../patience.js";
import { ProcessCluster } from "../process-cluster.js";
import { LossyDisk } from "./lossy-disk.js";

/** The smallest limit, so that the log is copied into the database every few writes. */
const LINES = ["limits: { walBytesMax: 1048576 }"];
const VALUE = randomBytes(60_000);
const FORMAT = Number(process.env.MURMUR_STORE_FORMAT ?? NEW_STORE_FORMAT);
const MIB = 1024 * 1024;

/** One node on a disk that can fail, and the keys that it has acknowledged. */
class Trial {
  readonly acknowledged: string[] = [];

  constructor(
    readonly cluster: ProcessCluster,
    readonly disk: LossyDisk,
  ) {}

  /** Writes up to `valuesMax` values; ends at the first that is not acknowledged. */
  async write(valuesMax: number): Promise<void> {
    for (let count = 0; count < valuesMax; count++) {
      const key = `key ${this.acknowledged.length}`;
      const answer = await this.cluster.put("n1", "b", key, VALUE).catch(() => undefined);
      if (answer?.status !== 204) return;
      this.acknowledged.push(key);
    }
  }

  /** Writes until the node exits by itself. On a busy machine a write may fail before that, or the failure may come late. */
  async assertExitsUnderWrites(): Promise<void> {
    await eventually(async () => {
      await this.write(1);
      return this.cluster.running.length === 0;
    });
    assert.equal(await this.cluster.kill("n1"), 1, "it ended by itself");
  }

  async assertWhole(): Promise<void> {
    for (const key of this.acknowledged) {
      const { status, body } = await this.cluster.get("n1", "b", key);
      assert.ok(status === 200 && body.equals(VALUE), `${key}: ${status}`);
    }
  }

  /** Checks that no write is lost by a restart, more writes, a power cut and another restart. */
  async assertLasting(): Promise<void> {
    await this.cluster.start("n1");
    await this.assertWhole();
    await this.write(10);
    await this.cluster.kill("n1");
    this.disk.losePower();
    await this.cluster.start("n1");
    await this.assertWhole();
  }
}

async function onLossyDisk(
  context: TestContext,
  body: (trial: Trial) => Promise<void>,
  lines: readonly string[] = [],
  disksLeft = 3,
): Promise<void> {
  const cluster = await ProcessCluster.create({ nodes: 1, partitions: 16, lines: [...LINES, ...lines] });
  const disk = LossyDisk.mount(cluster.dataOf("n1"));
  try {
    if (typeof disk === "string") {
      assert.ok(process.env.MURMUR_REQUIRE_ALL !== "1", disk);
      return context.skip("a disk of its own needs root, a loop device and the tools of ext4");
    }
    createStore(cluster.dataOf("n1"), FORMAT);
    await cluster.start("n1");
    return await body(new Trial(cluster, disk));
  } catch (error) {
    if (typeof disk === "string" || disksLeft === 0 || !disk.hasGivenUp) throw error;
    context.diagnostic("the file system has given up, which shows nothing of the node: once more on a new one");
  } finally {
    await cluster.killAll();
    if (typeof disk !== "string") disk.close();
    await cluster.close();
  }
  return onLossyDisk(context, body, lines, disksLeft - 1);
}

test("no write is lost when a sync of the log fails", (context) =>
  onLossyDisk(context, async (trial) => {
    await trial.write(1);
    trial.disk.fail();
    await trial.assertExitsUnderWrites();
    trial.disk.heal();
    await trial.assertLasting();
  }));

test("no write is lost when a sync of the database fails", (context) =>
  onLossyDisk(context, async (trial) => {
    // Enough that the log has its full length. Later writes reuse it and need no room on the disk.
    await trial.write(120);
    trial.disk.fail();
    await trial.assertExitsUnderWrites();
    trial.disk.heal();
    await trial.assertLasting();
  }));

test("no write is lost when a sync fails while the node stops", (context) =>
  onLossyDisk(context, async (trial) => {
    // Enough that the log has just started again from its beginning. The last writes fit into it, so the sync of the
    // database is the one that fails.
    await trial.write(112);
    trial.disk.fail();
    await trial.write(2);
    assert.equal(await trial.cluster.kill("n1", "SIGTERM"), 1, "it must not end as if nothing was wrong");
    trial.disk.heal();
    await trial.assertLasting();
  }));

test("no write is lost when a disk fails without a sync, and only the next start is told of it", (context) =>
  onLossyDisk(
    context,
    async (trial) => {
      trial.disk.fail();
      await trial.write(5);
      assert.equal(trial.acknowledged.length, 5);
      trial.disk.writeBack();
      await trial.cluster.kill("n1");
      trial.disk.heal();
      await trial.assertLasting();
    },
    ["durability: os"],
  ));

test("a node without room for a copy of its store says how much it needs, and no write is lost", (context) =>
  onLossyDisk(context, async (trial) => {
    await trial.write(120);
    trial.disk.fail();
    await trial.assertExitsUnderWrites();
    trial.disk.heal();
    const occupied = trial.disk.occupy(4 * MIB);
    await assert.rejects(trial.cluster.start("n1"), /no room for a copy of its store.*free \d+ MiB on that disk/);
    rmSync(occupied);
    await trial.assertLasting();
  }));

test("a node that was marked after a failed sync is still ready: it and another one are a quorum of three", async () => {
  const cluster = await ProcessCluster.create({ nodes: 3, partitions: 16, pace: DETECTS_FAILURES });
  try {
    await cluster.startAll();
    assert.equal((await cluster.put("n1", "b", "key", VALUE)).status, 204);
    await cluster.kill("n1");
    await cluster.kill("n3");
    writeFileSync(join(cluster.dataOf("n1"), "lock.db"), "\0");
    await cluster.start("n1");
    await cluster.seesAll("n2");
    assert.ok((await cluster.get("n1", "b", "key")).body.equals(VALUE));
    assert.equal((await cluster.put("n2", "b", "key", "new")).status, 204);
  } finally {
    await cluster.close();
  }
});
