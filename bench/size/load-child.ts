/** The load generator of one store: a closed loop of requests at QUORUM, through the store's usual client. */
import { Histogram } from "../../src/testing/load/report.js";
import { clientOf, type StoreClient } from "../other-stores/clients.js";
import type { LoadReport } from "../other-stores/load.js";
import type { Access } from "../other-stores/store.js";
import { anyValue, keyOf } from "./values.js";

/** Random keys for a time, or `count` keys: random ones that are overwritten, or the last ones, which are new. */
export type Work =
  | { readonly request: "read" | "write"; readonly lastingMs: number }
  | { readonly request: "insert" | "overwrite"; readonly count: number };

export interface Order {
  readonly access: Access;
  readonly keys: number;
  readonly valueBytes: number;
  readonly inFlight: number;
  readonly work: Work;
}

/** A new key is written again after a failure, because later reads expect it. */
const INSERT_ATTEMPTS = 20;

let connected: Promise<StoreClient> | undefined;

async function load({ access, keys, valueBytes, inFlight, work }: Order): Promise<LoadReport> {
  connected ??= clientOf(access);
  const client = await connected;
  const took = new Histogram();
  let failures = 0;
  let complaint: string | undefined;
  const send = async (index: number): Promise<boolean> => {
    const sentMs = performance.now();
    try {
      if (work.request !== "read") await client.write(keyOf(index), anyValue(valueBytes), "QUORUM");
      else if (String(await client.read(keyOf(index), "QUORUM")).length !== valueBytes) {
        throw new Error("a value was missing");
      }
      took.record(performance.now() - sentMs);
      return true;
    } catch (error) {
      failures++;
      complaint = String(error);
      return false;
    }
  };
  const cpuBefore = process.cpuUsage();
  const beginMs = performance.now();
  let sent = 0;
  const goesOn = () => ("count" in work ? sent < work.count : performance.now() < beginMs + work.lastingMs);
  const loop = async () => {
    while (goesOn()) {
      sent++;
      const isNew = work.request === "insert";
      const index = isNew ? keys - sent : Math.floor(Math.random() * keys);
      for (let left = isNew ? INSERT_ATTEMPTS : 1; left > 0 && !(await send(index)); left--);
    }
  };
  await Promise.all(Array.from({ length: inFlight }, loop));
  const seconds = (performance.now() - beginMs) / 1000;
  const { user, system } = process.cpuUsage(cpuBefore);
  return { answers: took.count, failures, complaint, seconds, tookMs: took.toCounts(), cpuMicros: user + system };
}

process.on("message", async (order: Order) => process.send?.(await load(order)));
process.once("disconnect", () => process.exit());
