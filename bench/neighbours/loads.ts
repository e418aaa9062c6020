/** The loads of the heavy caller. Each is legal, has the normal priority, and keeps a number of calls in flight. */
import { randomBytes } from "node:crypto";
import type { Redis } from "ioredis";
import type { MurmurClient } from "../../src/client/client.js";
import { keyName } from "../../src/testing/load/plan.js";
import type { ClusterOptions } from "../../src/testing/start-cluster.js";
import { inFlight } from "../shared/closed-loop.js";

export interface Layout {
  readonly cluster: ClusterOptions;
  /** The load begins as soon as the nodes are ready, and counts from its first call. */
  readonly isFresh?: boolean;
}

const REGIONS = ["east", "west", "north"];

export const THREE_NODES: Layout = { cluster: {} };
const FRESH_NODES: Layout = { cluster: { nodes: 5 }, isFresh: true };
const THREE_REGIONS: Layout = {
  cluster: {
    nodes: REGIONS.map((datacenter, index) => ({ id: `n${index + 1}`, datacenter })),
    replication: Object.fromEntries(REGIONS.map((datacenter) => [datacenter, 1])),
    distanceMs: 40,
  },
};
/** The light caller's bucket is agreed here, and Redis' clients find its keys. */
const EXACT_KEYS: Layout = {
  cluster: { buckets: { values: { writes: "agreed" } }, redis: { rules: [{ keys: "*", bucket: "values" }] } },
};
/** A build whose nodes end under this load must not take other rows with it. */
const INDEXED_ARRAYS: Layout = {
  cluster: {
    buckets: {
      groups: {
        indexes: {
          byId: ["ids[]"],
          byTenant: ["tenant", "ids[]"],
          newest: ["ids[]", "-at"],
          byState: ["state", "ids[]"],
        },
      },
    },
  },
};

export interface HeavyLoad {
  readonly name: string;
  /** The words for the row in the notes of the result. */
  readonly text: string;
  readonly callsInFlight: number;
  /** Default: `THREE_NODES`. The rows of a layout share its cluster. */
  readonly layout?: Layout;
  /** Writes the data that the calls need. */
  readonly fill?: (db: MurmurClient) => Promise<unknown>;
  /** Makes the call with this number, and resolves with its number of items. It fails if any of them does. */
  readonly call: (db: MurmurClient, number: number, redis: () => Redis) => Promise<number>;
}

export const BUCKETS = { tags: { type: "set" }, orders: { indexes: { byTown: ["town"] } } } as const;

const EVENT_KEYS = 50_000;
const FILES = 64;
const FILE = randomBytes(1_000_000);
const IMAGES = 400;
const IMAGE = FILE.subarray(0, 60_000);
const SET_ELEMENTS = 50_000;
const PAGE_ITEMS = 1000;
const TOWNS = 2;
const FILLED_AT_ONCE = 1000;
const GROUPS_AT_ONCE = 10;
const GROUP_IDS = numbersFrom(0, 10_000);
const MGET_KEYS = numbersFrom(0, PAGE_ITEMS).map(keyName);

function numbersFrom(first: number, length: number): number[] {
  return Array.from({ length }, (_, index) => first + index);
}

function eventOf(number: number) {
  return { bucket: "events", key: `e${number % EVENT_KEYS}`, value: { number } };
}

function batchesOf(items: number): HeavyLoad["call"] {
  return async (db, number) => {
    await db.batch({ writes: numbersFrom(number * items, items).map(eventOf), partial: false });
    return items;
  };
}

function singly(call: (db: MurmurClient, number: number) => Promise<unknown>): HeavyLoad["call"] {
  return (db, number) => call(db, number).then(() => 1);
}

function addTags(db: MurmurClient, numbers: readonly number[]): Promise<unknown> {
  const tags = numbers.map((number) => `t${number % SET_ELEMENTS}`);
  return db.bucket("tags").addTo("all", tags, { return: "minimal" });
}

function fillSet(db: MurmurClient): Promise<unknown> {
  const addPart = (part: number) => addTags(db, numbersFrom(part * FILLED_AT_ONCE, FILLED_AT_ONCE));
  return inFlight(1, SET_ELEMENTS / FILLED_AT_ONCE, addPart);
}

function fillOrders(db: MurmurClient): Promise<unknown> {
  return inFlight(1, TOWNS, (town) => {
    const orderOf = (number: number) => ({ bucket: "orders", key: `o${number}`, value: { town } });
    return db.batch({ writes: numbersFrom(town * PAGE_ITEMS, PAGE_ITEMS).map(orderOf), partial: false });
  });
}

async function queryOrders(db: MurmurClient, number: number): Promise<number> {
  const index = db.bucket("orders").index("byTown");
  return (await index.find({ equal: [number % TOWNS], limit: PAGE_ITEMS })).items.length;
}

async function putGroups(db: MurmurClient, number: number): Promise<number> {
  const value = { tenant: "acme", state: "open", at: number, ids: GROUP_IDS };
  const groupOf = (group: number) => ({ bucket: "groups", key: `g${group}`, value });
  await db.batch({ writes: numbersFrom(number * GROUPS_AT_ONCE, GROUPS_AT_ONCE).map(groupOf), partial: false });
  return GROUPS_AT_ONCE;
}

export const HEAVY_LOADS: readonly HeavyLoad[] = [
  { name: "few-batches", text: "4 batches of 500 puts", callsInFlight: 4, call: batchesOf(500) },
  {
    name: "flood",
    text: "500 puts",
    callsInFlight: 500,
    call: singly((db, number) => {
      const { bucket, key, value } = eventOf(number);
      return db.bucket(bucket).put(key, value);
    }),
  },
  {
    name: "queries",
    text: "32 index queries of 1,000 items",
    callsInFlight: 32,
    fill: fillOrders,
    call: queryOrders,
  },
  {
    name: "large-set",
    text: "64 additions to a set of 50,000",
    callsInFlight: 64,
    fill: fillSet,
    call: singly((db, number) => addTags(db, [number])),
  },
  {
    name: "large-values",
    text: "64 puts of 1 MB",
    callsInFlight: FILES,
    call: singly((db, number) => db.bucket("files").put(`f${number % FILES}`, FILE)),
  },
  {
    name: "middling-values",
    text: "400 puts of 60 KB",
    callsInFlight: IMAGES,
    call: singly((db, number) => db.bucket("images").put(`i${number % IMAGES}`, IMAGE)),
  },
  { name: "middling-batches", text: "500 batches of 16 puts", callsInFlight: 500, call: batchesOf(16) },
  // This row is the last of its layout, because a cluster that it overwhelms has hints to deliver afterwards.
  { name: "many-batches", text: "32 batches of 1,000 puts", callsInFlight: 32, call: batchesOf(1000) },
  {
    name: "large-mget",
    text: "3 MGETs of 1,000 exact keys, which the light caller reads and writes too",
    layout: EXACT_KEYS,
    callsInFlight: 3,
    call: async (_db, _number, redis) => (await redis().mget(MGET_KEYS)).length,
  },
  {
    name: "indexed-arrays",
    text: "a batch of 10 puts, each with an array of 10,000 ids that has four indexes",
    layout: INDEXED_ARRAYS,
    callsInFlight: 1,
    call: putGroups,
  },
  {
    name: "fresh-nodes",
    text: "12 batches of 1,000 puts, on five fresh nodes",
    layout: FRESH_NODES,
    callsInFlight: 12,
    call: batchesOf(1000),
  },
  {
    name: "three-regions",
    text: "12 batches of 1,000 puts, across three regions",
    layout: THREE_REGIONS,
    callsInFlight: 12,
    call: batchesOf(1000),
  },
];
