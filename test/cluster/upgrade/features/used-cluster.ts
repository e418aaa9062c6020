/**
 * A cluster that begins with an earlier release and uses every feature, so that its stores have all their notes and the
 * highest format. A gate or a refusal that depends on what a store has ever held shows only in such a cluster.
 */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { DEFAULT_LIMITS } from "../../../../src/core/config/limits.js";
import type { ClusterOptions } from "../../../../src/testing/options.js";
import type { TestNode } from "../../../../src/testing/test-node.js";
import { temporaryFolder } from "../../../cli/harness.js";
import { eventually } from "../../../eventually.js";
import { paced } from "../../../patient-cluster.js";
import { type OldCluster, startOldCluster } from "../old-cluster.js";
import type { Release } from "../releases.js";
import { ADMINISTRATION_FEATURES, backups } from "./administration.js";
import { DATA_FEATURES, dataBuckets, MERGE_FUNCTION } from "./data.js";
import { type Check, Door, type Feature } from "./door.js";
import { dynamoTables, REDIS, REDIS_BUCKETS, REDIS_FEATURES } from "./protocols.js";

const FEATURES: Readonly<Record<string, Feature>> = {
  ...DATA_FEATURES,
  ...REDIS_FEATURES,
  dynamoTables,
  ...ADMINISTRATION_FEATURES,
};

const LIMITS = {
  // With the quicker pings of test clusters, a busy machine makes the cluster log elect leaders all the time.
  pingIntervalMs: DEFAULT_LIMITS.pingIntervalMs,
  syncIntervalMs: DEFAULT_LIMITS.syncIntervalMs,
  // A new or restored store waits several times this long before it takes part in agreements.
  clockSkewMsMax: 1000,
};

type Nodes = readonly [TestNode, TestNode, TestNode];

export class UsedCluster {
  readonly nodes: Nodes;
  readonly token: string;
  /** The names of all calls so far. */
  readonly called = new Set<string>();
  private readonly checks = new Map<string, Check>();
  private readonly doors = new Map<string, Promise<Door>>();
  private uses = 0;
  private passes = 0;

  private constructor(
    readonly old: OldCluster,
    private readonly logLines: readonly string[],
  ) {
    this.nodes = old.nodes.slice(0, 3) as unknown as Nodes;
    this.token = old.cluster.tokens.admin as string;
  }

  static async start(
    context: TestContext,
    release: Release,
    buckets: ClusterOptions["buckets"] = {},
  ): Promise<UsedCluster> {
    const merge = join(temporaryFolder(), "merge.mjs");
    writeFileSync(merge, MERGE_FUNCTION);
    const logLines: string[] = [];
    const options = paced({
      nodes: 4,
      partitions: 8,
      buckets: { ...dataBuckets(merge), ...REDIS_BUCKETS, ...buckets },
      redis: REDIS,
      tokens: { admin: ["admin"] },
      limits: LIMITS,
      archive: { folder: "./archive" },
      log: (line) => logLines.push(line),
    });
    const used = new UsedCluster(await startOldCluster(context, release, options), logLines);
    context.after(() => Promise.all(used.doors.values().map(async (door) => (await door).db.close())));
    return used;
  }

  /** The cluster's first use of all features, also of those that need restarts. All nodes run this release. */
  async useEverything(release: Release | "ours"): Promise<void> {
    const { cluster, startAs } = this.old;
    const [n1, n2] = this.nodes;
    // Changes of members and disks let the cursors of feeds expire, so they come first.
    await cluster.remove("n4");
    await cluster.kill(n2.id);
    n2.wipe();
    await startAs(release, [n2]);

    await this.useFeatures([n1, release]);
    await this.shelveRecord(release);
    await this.check(release);
  }

  doorAt(node: TestNode, release: Release | "ours"): Promise<Door> {
    const deps = { node, file: this.old.cluster.file, token: this.token, called: this.called };
    return this.doors.getOrInsertComputed(`${node.id} ${release === "ours"}`, () => Door.open(deps, release));
  }

  /** Uses each feature through each of these nodes, with the client and the CLI of the release beside it. */
  async useFeatures(...ways: (readonly [TestNode, Release | "ours"])[]): Promise<void> {
    await this.untilReady();
    const use = async (feature: Feature, name: string, door: Door) =>
      this.checks.set(name, await named(name, feature(door, name)));
    for (const [node, release] of ways) {
      const door = await this.doorAt(node, release);
      const suffix = `${++this.uses}-${node.id}`;
      await Promise.all(Object.entries(FEATURES).map(([name, feature]) => use(feature, `${name}-${suffix}`, door)));
    }
    // A backup reads the stores, so it is made with the CLI of the newest release that a node of its host runs.
    const newest = this.nodes.some(({ launch }) => launch === undefined) ? "ours" : this.old.release;
    await use(backups, `backups-${this.uses}`, await this.doorAt(this.nodes[0], newest));
  }

  /**
   * Checks what all uses so far have left, and that the nodes have accepted and understood each other. With each pass a
   * check moves on to the next node, and a node gets the other release's client, unless there is `only` one.
   */
  async check(only?: Release | "ours"): Promise<void> {
    await this.untilReady();
    this.passes++;
    const releaseAt = (index: number) => only ?? ((index + this.passes) % 2 === 0 ? this.old.release : "ours");
    const doors = await Promise.all(this.nodes.map((node, index) => this.doorAt(node, releaseAt(index))));
    const checks = [...this.checks];
    for (const [index, door] of doors.entries()) {
      const share = checks.filter((_, at) => (at + this.passes) % doors.length === index);
      await Promise.all(share.map(([name, check]) => named(`${name} at n${index + 1}`, check(door))));
      const metrics = await (await door.fetch("/metrics")).text();
      assert.match(metrics, /murmur_malformed_frames_total/);
      assert.doesNotMatch(
        metrics,
        /^murmur_malformed_frames_total\S* [1-9]/m,
        `n${index + 1} did not understand a message`,
      );
    }
    assert.deepEqual(
      this.logLines.filter((line) => /no connection with n[123]: .*release/.test(line)),
      [],
    );
  }

  /** A restore lets the cursors of all feeds expire, so their checks end with it. */
  forgetCursors(): void {
    for (const name of this.checks.keys()) if (name.startsWith("feeds-")) this.checks.delete(name);
  }

  /** A new or restored store is ready only when it takes part in agreements. */
  private async untilReady(): Promise<void> {
    for (const { url } of this.nodes)
      await eventually(async () => (await fetch(`${url}/health/ready`, { method: "HEAD" })).ok);
  }

  /** A node that has missed the creation of a bucket takes a write of another type while it is alone. */
  private async shelveRecord(release: Release | "ours"): Promise<void> {
    const { cluster, startAs } = this.old;
    const [n1, n2, n3] = this.nodes;
    await cluster.drain(n3.id);
    await (await this.doorAt(n1, release)).db.createBucket("split", { type: "counter" });
    await Promise.all([n1, n2].map(({ id }) => cluster.drain(id)));
    await startAs(release, [n3]);
    await (await this.doorAt(n3, release)).db.bucket("split").put("ada", "aside", { consistency: "ONE" });
    await startAs(release, [n1, n2]);

    const check: Check = async (door) => {
      await eventually(async () => /n3 +split +1/.test(await door.commandWithFile("shelf list")));
      assert.match(await door.commandWithFile("shelf export", ["split"]), /"aside"/);
    };
    this.checks.set("shelf", check);
  }
}

/** Many uses run at once, so a failure must say whose it is. */
function named<Result>(name: string, work: Promise<Result>): Promise<Result> {
  return work.catch((cause) => Promise.reject(new Error(`${name}: ${cause.message}`, { cause })));
}
