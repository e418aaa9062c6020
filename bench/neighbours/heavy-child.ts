/** The process of the heavy caller, which uses the client of a build. */
import { setTimeout as sleep } from "node:timers/promises";
import { Redis, ReplyError } from "ioredis";
import type { MurmurClient, MurmurError } from "../../src/client/client.js";
import { type Build, clientIn } from "../release/builds.js";
import { closedLoop } from "../shared/closed-loop.js";
import { HEAVY_LOADS, type HeavyLoad } from "./loads.js";

export interface HeavyOrder {
  readonly build: Build;
  readonly urls: readonly string[];
  readonly timeoutMs: number;
  readonly row: string;
  /** Without this, the process only writes the data that the row needs. */
  readonly load?: { readonly lastingMs: number; readonly inFlightMax: number };
}

/** It counts all calls, until the last has ended. A fixed window would cut through the few calls of a large batch. */
export interface HeavyReport {
  readonly items: number;
  readonly calls: number;
  readonly failed: number;
  /** The failed calls that were not refused, and so may have cost the nodes work in vain. */
  readonly timeouts: number;
  readonly seconds: number;
}

/** Without a pause, calls that fail at once would make the caller a busy loop. */
const PAUSE_AFTER_FAILURE_MS = 10;

async function keepCalling(
  db: MurmurClient,
  urls: readonly string[],
  { callsInFlight, call }: HeavyLoad,
  { lastingMs, inFlightMax }: NonNullable<HeavyOrder["load"]>,
): Promise<HeavyReport> {
  const counts = { items: 0, calls: 0, failed: 0, timeouts: 0 };
  // A connection runs one large command at a time, so each lane that uses Redis' protocol gets its own.
  const connections = new Map<number, Redis>();
  const connect = (lane: number) => new Redis((urls[lane % urls.length] as string).replace("http:", "redis:"));
  const seconds = await closedLoop(Math.min(callsInFlight, inFlightMax), { lastingMs }, async (_, lane) => {
    try {
      const items = await call(db, counts.calls++, () => connections.getOrInsertComputed(lane, connect));
      counts.items += items;
    } catch (error) {
      // The error is that of another build, so its class is not ours.
      if (!("mayHaveApplied" in (error as Error) || error instanceof ReplyError)) throw error;
      counts.failed++;
      if ((error as MurmurError).code === "timeout") counts.timeouts++;
      await sleep(PAUSE_AFTER_FAILURE_MS);
    }
  });
  for (const redis of connections.values()) redis.disconnect();
  return { ...counts, seconds };
}

process.on("message", async ({ build, urls, timeoutMs, row, load }: HeavyOrder) => {
  const heavy = HEAVY_LOADS.find(({ name }) => name === row) as HeavyLoad;
  const db = new (await clientIn(build))({ nodes: urls, timeoutMs });
  await db.ready();
  if (load === undefined) await heavy.fill?.(db);
  const report = load === undefined ? {} : await keepCalling(db, urls, heavy, load);
  await db.close();
  process.send?.(report);
});
process.once("disconnect", () => process.exit());
