/** The load generator of one store: a closed loop of one kind of call. */
import type { LoadReport } from "../other-stores/load.js";
import type { Access } from "../other-stores/store.js";
import { closedLoop } from "../shared/closed-loop.js";
import { Tally } from "../shared/tally.js";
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
  const tally = new Tally();
  await closedLoop(order.inFlight, order, () => tally.count(() => call.make(store, order.keys, serial++)));
  return tally.report();
}

process.on("message", async (order: CallOrder) => process.send?.(await load(order)));
process.once("disconnect", () => process.exit());
