/** What the kinds of load of the soak have in common. */
import type { MurmurClient } from "../../src/client/client.js";
import type { Bucket } from "../../src/client/types/bucket-types.js";
import { drawKey } from "../../src/testing/load/plan.js";
import type { Random } from "../../src/util/seeded-random.js";
import { inFlight } from "../shared/closed-loop.js";
import { patiently } from "../shared/findings.js";
import type { Checks, Registers } from "./model.js";

export interface Load {
  /** Writes all keys that are reused. Otherwise the rare ones would let the store grow throughout the run. */
  fill?(): Promise<void>;
  /** Makes one operation, and checks what it reads. */
  operate(): Promise<void>;
  /** Lets the model forget what has expired, and returns the number of live records of each bucket. */
  sweep(): Readonly<Record<string, number>>;
  /** Checks all data, after the last operation. */
  audit(): Promise<void>;
}

export interface LoadParts {
  readonly db: MurmurClient;
  readonly checks: Checks;
  readonly random: Random;
  /** The share of the usual number of keys, which is smaller in short runs. */
  readonly scale: number;
}

export interface Versioned {
  readonly version: number;
}

/** This text brings a value to about 200 bytes. */
export const TEXT: string = "x".repeat(170);
const IN_FLIGHT = 32;

export function namesOf(prefix: string, count: number): string[] {
  return Array.from({ length: Math.ceil(count) }, (_, index) => `${prefix}-${index}`);
}

/** Returns a function that draws one of the items, the first ones most often. */
export function zipfian<Item>(random: Random, items: readonly Item[]): () => Item {
  const draw = drawKey("zipfian", items.length);
  return () => items[draw(random)] as Item;
}

/** Makes a call for each item, and repeats those that fail. */
export async function forAll<Item>(items: readonly Item[], call: (item: Item) => Promise<unknown>): Promise<void> {
  await inFlight(IN_FLIGHT, items.length, (index) => patiently(() => call(items[index] as Item)));
}

/** Reads a key, checks it, and returns its version. */
export async function checkedGet(bucket: Bucket, model: Registers, key: string): Promise<number | undefined> {
  const found = new Map<string, number | undefined>();
  await model.read([key], async () => found.set(key, (await bucket.get<Versioned>(key)).value?.version));
  return found.get(key);
}
