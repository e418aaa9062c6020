/** The client while nodes are killed and paused: no call fails, and each response holds. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MurmurClient, type MurmurError } from "../../src/client/client.js";
import { PRODUCTION } from "../patience.js";
import { ProcessCluster } from "../process-cluster.js";

/** Writers that each put, read and delete a key of their own, and expect to read what they wrote last. */
class Writers {
  readonly faults: string[] = [];
  private calls = 0;
  private isOver = false;
  private due = Number.POSITIVE_INFINITY;
  private onDue: () => void = () => {};
  private readonly running: Promise<void>[];

  constructor(
    private readonly db: MurmurClient,
    count: number,
  ) {
    this.running = Array.from({ length: count }, (_, writer) => this.write(`key ${writer}`));
  }

  /** Resolves when they have made so many calls more. */
  go(calls: number): Promise<void> {
    this.due = this.calls + calls;
    return new Promise((resolve) => {
      this.onDue = resolve;
    });
  }

  async end(): Promise<void> {
    this.isOver = true;
    await Promise.all(this.running);
  }

  private async write(key: string): Promise<void> {
    const bucket = this.db.bucket("faults");
    const level = { consistency: "QUORUM" } as const;
    for (let count = 0; !this.isOver; count++) {
      const deletes = count % 7 === 6;
      try {
        if (deletes) await bucket.delete(key, level);
        else await bucket.put(key, { count }, level);
        const { value } = await bucket.get<{ count: number }>(key, level);
        if (value?.count !== (deletes ? undefined : count)) {
          this.faults.push(`${key}: read ${value?.count} after write ${count}`);
        }
      } catch (error) {
        const { message, mayHaveApplied } = error as MurmurError;
        this.faults.push(`${key}: ${message}; may have been applied: ${mayHaveApplied}`);
      }
      this.calls += 2;
      if (this.calls >= this.due) this.onDue();
    }
  }
}

const FAULTS: Record<string, (cluster: ProcessCluster, id: string, writers: Writers) => Promise<void>> = {
  async killed(cluster, id, writers) {
    await cluster.kill(id);
    await writers.go(500);
    await cluster.start(id);
  },
  async silent(cluster, id, writers) {
    cluster.signal(id, "SIGSTOP");
    await writers.go(2000);
    cluster.signal(id, "SIGCONT");
  },
};

for (const [name, hurt] of Object.entries(FAULTS)) {
  test(`no put, delete or read of 20 writers fails or is lost while one node after the other is ${name}`, async () => {
    const cluster = await ProcessCluster.create({ nodes: 5, pace: PRODUCTION });
    const db = new MurmurClient({ nodes: cluster.ids.map((id) => cluster.url(id)), timeoutMs: 5000 });
    try {
      await cluster.startAll();
      await db.bucket("faults").put("first", 1);
      const writers = new Writers(db, 20);
      for (const id of cluster.ids.slice(0, 2)) {
        await writers.go(500);
        await hurt(cluster, id, writers);
        await cluster.allSeeAll();
      }
      await writers.end();
      assert.deepEqual(writers.faults, []);
    } finally {
      await db.close();
      await cluster.close();
    }
  });
}
