/** The arms of a running store: its load generator, filled and warmed up, with one load for each of its rows. */
import { join } from "node:path";
import { ClientProcess } from "../shared/client-process.js";
import type { Keep } from "../shared/closing.js";
import type { Arm, Rounds, Warming } from "../shared/rounds.js";
import type { Arrivals, LoadOrder, LoadReport, Requests } from "./load.js";
import type { Store } from "./store.js";

export interface Kind extends Requests {
  readonly name: string;
}

export interface Case {
  readonly name: string;
  readonly kind: Kind;
  readonly arrivals: Arrivals;
}

export interface Running extends Store {
  readonly name: string;
  /** The rows in which it takes part. */
  readonly cases: readonly Case[];
}

export const VALUE_BYTES = 100;
const WARMING_IN_FLIGHT = 64;
const GENERATOR = join(import.meta.dirname, "load-child.js");

export interface FilledStore {
  readonly arms: Arm[];
  /** The store with a load for each of its kinds. */
  readonly warming: Warming;
  warm(): Promise<void>;
}

export async function fillStore(keep: Keep, store: Running, rounds: Rounds, keys: number): Promise<FilledStore> {
  const generator = keep(new ClientProcess<LoadOrder, LoadReport>(GENERATOR));
  const loadOf = (requests: Requests, arrivals: Arrivals) => (lastingMs: number, calls?: number) =>
    generator.run({ access: store.access, keys, valueBytes: VALUE_BYTES, requests, arrivals, lastingMs, calls });
  const kinds = new Map(
    store.cases.map(({ kind, arrivals }) => {
      // A lone request runs other code than a batched one, and that code must be compiled too.
      const inFlight = "inFlight" in arrivals && arrivals.inFlight === 1 ? 1 : WARMING_IN_FLIGHT;
      return [`${kind.name}/${inFlight}`, loadOf(kind, { inFlight })];
    }),
  );
  const warmUpLoads = [...kinds.values()];

  rounds.say(`filling ${store.name}`);
  // The generator fills the store before its first load.
  await warmUpLoads[0]?.(1);

  const arms = store.cases.map(({ name, kind, arrivals }) => ({
    row: name,
    store,
    load: loadOf(kind, arrivals),
    rounds: [],
  }));
  return { arms, warming: { store, loads: warmUpLoads }, warm: () => rounds.warm(store, warmUpLoads) };
}
