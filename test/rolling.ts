/**
 * A rolling restart under load: nodes are stopped as an operator stops them, and started again, one after the other.
 */
import type { MurmurClient } from "../src/client/client.js";
import { PENDING_LEAST } from "../src/http/server/admission.js";
import type { ProcessCluster } from "./process-cluster.js";

export interface Rolled {
  readonly operations: number;
  /** The errors of failed requests, and whether each request may have been applied. */
  readonly failures: string[];
}

const KEYS = 200;
const SCHEDULE_INTERVAL_MS = 2;
/** No node refuses so few as an overload. Without a limit, requests would pile up whenever the machine stalls. */
const PENDING_MAX = PENDING_LEAST / 2;

/** Restarts these nodes one after the other, during an open loop of QUORUM requests, half reads and half puts. */
export async function roll(
  cluster: ProcessCluster,
  db: MurmurClient,
  ids: readonly string[],
  requestsPerSecond: number,
): Promise<Rolled> {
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
  while (operations < KEYS) {
    while (operations < KEYS && pending.size < PENDING_MAX) start();
    await Promise.all(pending);
  }
  const startedMs = performance.now();
  const timer = setInterval(() => {
    const due = KEYS + ((performance.now() - startedMs) * requestsPerSecond) / 1000;
    while (operations < due && pending.size < PENDING_MAX) start();
  }, SCHEDULE_INTERVAL_MS);
  try {
    for (const id of ids) {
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
