/** The client during a rolling restart of all five nodes, at 500 requests a second. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { PENDING_LEAST } from "../../src/server/edge/admission.js";
import { PRODUCTION } from "../patience.js";
import { ProcessCluster } from "../process-cluster.js";

const KEYS = 200;
const PER_SECOND = 500;
const SCHEDULE_INTERVAL_MS = 2;
/** No node refuses so few as an overload. Without a limit, requests would pile up whenever the machine stalls. */
const PENDING_MAX = PENDING_LEAST / 2;

/** Restarts the nodes one after the other, during an open loop of QUORUM requests, half reads and half puts. */
async function roll(cluster: ProcessCluster, db: MurmurClient) {
  const failures: string[] = [];
  const pending = new Set<Promise<void>>();
  let operations = 0;
  const start = () => {
    const number = operations++;
    const asked = operate(db, number).catch((error: Error & { mayHaveApplied?: boolean }) => {
      failures.push(`${number}: ${error.message}; may have been applied: ${error.mayHaveApplied}`);
    });
    pending.add(asked);
    void asked.then(() => pending.delete(asked));
  };
  for (let begun = 0; begun < KEYS; begun += PENDING_MAX) {
    while (operations < KEYS && pending.size < PENDING_MAX) start();
    await Promise.all(pending);
  }
  const startedMs = performance.now();
  const timer = setInterval(() => {
    const due = KEYS + ((performance.now() - startedMs) * PER_SECOND) / 1000;
    while (operations < due && pending.size < PENDING_MAX) start();
  }, SCHEDULE_INTERVAL_MS);
  try {
    for (const id of cluster.ids) {
      await cluster.kill(id, "SIGTERM");
      await cluster.start(id);
      await cluster.allSeeAll();
    }
  } finally {
    clearInterval(timer);
    await Promise.all(pending);
  }
  return { operations, failures };
}

async function operate(db: MurmurClient, number: number): Promise<void> {
  const bucket = db.bucket("rolling");
  const key = `key ${number % KEYS}`;
  if (number < KEYS || number % 2 === 0) await bucket.put(key, { number }, { consistency: "QUORUM" });
  else if (!(await bucket.get(key, { consistency: "QUORUM" })).found) throw new Error(`${key} is gone`);
}

test("when all five nodes are restarted one after the other, no QUORUM request fails", async () => {
  const cluster = await ProcessCluster.create({ nodes: 5, partitions: 1024, pace: PRODUCTION });
  const db = new MurmurClient({ nodes: [cluster.url("n1"), cluster.url("n2")], timeoutMs: 5000 });
  try {
    await cluster.startAll();
    const { failures, operations } = await roll(cluster, db);
    assert.deepEqual(failures, []);
    assert.ok(operations > 1000);
  } finally {
    await db.close();
    await cluster.close();
  }
});
