/** The load generator of one store: a closed loop of requests at QUORUM, through the store's usual client. */
import { clientOf, type StoreClient } from "../other-stores/clients.js";
import type { LoadReport } from "../other-stores/load.js";
import type { Access } from "../other-stores/store.js";
import { closedLoop } from "../shared/closed-loop.js";
import { Tally } from "../shared/tally.js";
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
  const send = async (key: string): Promise<void> => {
    if (work.request !== "read") await client.write(key, anyValue(valueBytes), "QUORUM");
    else if (String(await client.read(key, "QUORUM")).length !== valueBytes) throw new Error("a value was missing");
  };
  const isNew = work.request === "insert";
  const tally = new Tally();
  await closedLoop(inFlight, "count" in work ? { calls: work.count } : work, async (sent) => {
    const index = isNew ? keys - 1 - sent : Math.floor(Math.random() * keys);
    for (let left = isNew ? INSERT_ATTEMPTS : 1; left > 0; left--) {
      try {
        return await tally.time(() => send(keyOf(index)));
      } catch (error) {
        tally.fail(error);
      }
    }
  });
  return tally.report();
}

process.on("message", async (order: Order) => process.send?.(await load(order)));
process.once("disconnect", () => process.exit());
