/** The load generator of one store: a closed loop of requests to random keys, through the store's usual client. */
import { performance } from "node:perf_hooks";
import { Histogram } from "../../src/testing/load/report.js";
import { eachOf } from "../../test/process-cluster.js";
import { clientOf, type StoreClient } from "./clients.js";
import type { LoadOrder, LoadReport } from "./load.js";

const FILLING_AT_ONCE = 32;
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
  const took = new Histogram();
  let failures = 0;
  let complaint: string | undefined;
  const cpuBefore = process.cpuUsage();
  const beginMs = performance.now();
  const loop = async () => {
    for (let sentMs = beginMs; sentMs < beginMs + order.lastingMs; ) {
      sentMs = performance.now();
      const key = keyOf(Math.floor(Math.random() * order.keys));
      try {
        if (order.request === "write") await client.write(key, value, order.level);
        else if ((await client.read(key, order.level)) !== value) throw new Error("another value was read");
        took.record(performance.now() - sentMs);
      } catch (error) {
        failures++;
        complaint = String(error);
      }
    }
  };
  await Promise.all(Array.from({ length: order.inFlight }, loop));
  const seconds = (performance.now() - beginMs) / 1000;
  const { user, system } = process.cpuUsage(cpuBefore);
  return { answers: took.count, failures, complaint, seconds, tookMs: took.toCounts(), cpuMicros: user + system };
}

process.on("message", async (order: LoadOrder) => process.send?.(await load(order)));
process.once("disconnect", () => process.exit());
