/** The load generator of one store: requests to random keys, through the store's usual client. */
import { randomInt } from "node:crypto";
import { performance } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import { drawKey, poisson } from "../../src/testing/load/plan.js";
import { happens, SplitMix32 } from "../../src/util/seeded-random.js";
import { eachOf } from "../../test/process-cluster.js";
import { closedLoop } from "../shared/closed-loop.js";
import { Tally } from "../shared/tally.js";
import { clientOf, type StoreClient } from "./clients.js";
import type { LoadOrder, LoadReport } from "./load.js";

type Send = (dueMs: number) => Promise<void>;

const FILLING_AT_ONCE = 32;
const random = new SplitMix32(randomInt(2 ** 31));
let filled: Promise<StoreClient> | undefined;

function keyOf(index: number): string {
  return `user${index}`;
}

async function fill({ access, keys, valueBytes }: LoadOrder): Promise<StoreClient> {
  const client = await clientOf(access);
  const value = "v".repeat(valueBytes);
  const indexes = Array.from({ length: keys }, (_, index) => index);
  await eachOf(indexes, FILLING_AT_ONCE, async (index) => {
    // The filling is not measured, and a store that has just started may be too slow for the client's timeout.
    const write = () => client.write(keyOf(index), value, "QUORUM");
    await write().catch(write).catch(write);
  });
  const found = await client.read(keyOf(0), "QUORUM");
  if (found !== value) throw new Error(`${access.client} read ${found}, which was not written`);
  return client;
}

async function load(order: LoadOrder): Promise<LoadReport> {
  filled ??= fill(order);
  const client = await filled;
  const value = "v".repeat(order.valueBytes);
  const { arrivals, lastingMs } = order;
  const { readShare, level, distribution = "uniform", keysPerCall } = order.requests;
  const draw = drawKey(distribution, order.keys);
  const sendMany = async (first: number, length: number) => {
    const keys = Array.from({ length }, (_, index) => keyOf((first + index) % order.keys));
    if (!happens(random, readShare)) return void (await client.writeMany?.(keys, value, level));
    const found = await client.readMany?.(keys, level);
    if (found?.filter((each) => each === value).length !== length) throw new Error("other values were read");
  };
  const request = async () => {
    const index = draw(random);
    const key = keyOf(index);
    if (keysPerCall !== undefined) await sendMany(index, keysPerCall);
    else if (!happens(random, readShare)) await client.write(key, value, level);
    else if ((await client.read(key, level)) !== value) throw new Error("another value was read");
  };
  const tally = new Tally();
  if ("inFlight" in arrivals) await closedLoop(arrivals.inFlight, order, () => tally.count(request));
  else await openLoop((dueMs) => tally.count(request, dueMs), arrivals.perSecond, lastingMs);
  return tally.report();
}

/** Timers count whole milliseconds, which adds up to one to the latencies of every store. */
async function openLoop(send: Send, perSecond: number, lastingMs: number): Promise<void> {
  const schedule = poisson(random, perSecond, lastingMs);
  const beganMs = performance.now();
  const sent: Promise<void>[] = [];
  for (let atMs = schedule.next(0); atMs !== undefined; atMs = schedule.next(atMs)) {
    while (performance.now() < beganMs + atMs) await sleep(1);
    sent.push(send(beganMs + atMs));
  }
  await Promise.all(sent);
}

process.on("message", async (order: LoadOrder) => process.send?.(await load(order)));
process.once("disconnect", () => process.exit());
