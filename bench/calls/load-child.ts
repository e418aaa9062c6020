/** The load generator of one store: a closed loop of one kind of call. */
import { performance } from "node:perf_hooks";
import { Histogram } from "../../src/testing/load/report.js";
import type { LoadReport } from "../other-stores/load.js";
import type { Access } from "../other-stores/store.js";
import { CALLS, type Call, type CallStore, fill } from "./calls.js";
import { callStoreOf } from "./stores.js";

export interface CallOrder {
  readonly access: Access;
  /** The first order fills the store with so many keys of each type, before anything is measured. */
  readonly keys: number;
  readonly call: string;
  readonly inFlight: number;
  readonly lastingMs: number;
}

let filled: Promise<CallStore> | undefined;
let serial = 0;

async function filledStore({ access, keys }: CallOrder): Promise<CallStore> {
  const store = await callStoreOf(access);
  await fill(store, keys);
  return store;
}

async function load(order: CallOrder): Promise<LoadReport> {
  filled ??= filledStore(order);
  const store = await filled;
  const call = CALLS.find(({ name }) => name === order.call) as Call;
  const took = new Histogram();
  let failures = 0;
  let complaint: string | undefined;

  const cpuBefore = process.cpuUsage();
  const beginMs = performance.now();
  const lane = async () => {
    do {
      const sentMs = performance.now();
      try {
        await call.make(store, order.keys, serial++);
      } catch (error) {
        failures++;
        complaint = String(error);
      }
      took.record(performance.now() - sentMs);
    } while (performance.now() < beginMs + order.lastingMs);
  };
  await Promise.all(Array.from({ length: order.inFlight }, lane));

  const seconds = (performance.now() - beginMs) / 1000;
  const { user, system } = process.cpuUsage(cpuBefore);
  const answers = took.count - failures;
  return { answers, failures, complaint, seconds, tookMs: took.toCounts(), cpuMicros: user + system };
}

process.on("message", async (order: CallOrder) => process.send?.(await load(order)));
process.once("disconnect", () => process.exit());
