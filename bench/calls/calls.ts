/** The everyday calls, each with its meaning in every store, and the data that they work on. */
import { eachOf } from "../../test/process-cluster.js";
import { anyBelow } from "../indexes/users.js";

/** What each store does for the calls, through its usual client and at QUORUM. Reads return the number of their items. */
export interface CallStore {
  put(key: string): Promise<unknown>;
  get(key: string): Promise<number>;
  getMany(keys: readonly string[]): Promise<number>;
  putMany(keys: readonly string[]): Promise<unknown>;
  putCell(row: string, sort: string): Promise<unknown>;
  range(row: string, limit: number): Promise<number>;
  increment(key: string): Promise<unknown>;
  addToSet(key: string, elements: readonly string[]): Promise<unknown>;
  setFields(key: string, fields: Readonly<Record<string, string>>): Promise<unknown>;
  /** Writes a value with an indexed field. */
  putOrder(key: string, town: number): Promise<unknown>;
  findOrders(town: number, limit: number): Promise<number>;
  /** Writes a key if it does not exist, by consensus. */
  create(key: string): Promise<unknown>;
}

export const VALUE: string = "v".repeat(100);
export const ELEMENTS = 20;
export const FIELDS = 10;
export const CELLS = 200;
const FOUND = 20;
/** There is a row for so many keys. */
const KEYS_PER_ROW = 100;
const FILLING_AT_ONCE = 16;

const times = <Item>(length: number, make: (index: number) => Item): Item[] =>
  Array.from({ length }, (_, index) => make(index));
const keyOf = (index: number): string => `key-${index}`;
const sortOf = (index: number): string => String(index).padStart(10, "0");
const rowsFor = (keys: number): number => Math.ceil(keys / KEYS_PER_ROW);
const townsFor = (keys: number): number => Math.floor(keys / FOUND);

/** A read that returns too little must not count as fast. */
async function expect(count: number, found: Promise<number>): Promise<void> {
  if ((await found) !== count) throw new Error(`${await found} of ${count} items were read`);
}

function someKeys(count: number, keys: number): string[] {
  const first = anyBelow(keys);
  return times(count, (index) => keyOf((first + index) % keys));
}

export interface Call {
  readonly name: string;
  /** The words for it in docs/speed.md. */
  readonly text: string;
  /** The caller waits for each call before it makes the next one. */
  readonly isSerial?: boolean;
  /** `keys` is the number of keys that `fill` has written. `serial` is different for each call. */
  make(store: CallStore, keys: number, serial: number): Promise<unknown>;
}

function rangeOf(limit: number): Call {
  return {
    name: `range-${limit}`,
    text: `a range of ${limit === 1 ? "one cell" : `${limit} cells`}`,
    make: (store, keys) => expect(limit, store.range(keyOf(anyBelow(rowsFor(keys))), limit)),
  };
}

export const CALLS: readonly Call[] = [
  { name: "get", text: "a get", make: (store, keys) => expect(1, store.get(keyOf(anyBelow(keys)))) },
  {
    name: "get-many",
    text: "a `getMany` of 20 keys",
    make: (store, keys) => expect(20, store.getMany(someKeys(20, keys))),
  },
  { name: "put", text: "a put", make: (store, keys) => store.put(keyOf(anyBelow(keys))) },
  {
    name: "serial-put",
    text: "one put at a time",
    isSerial: true,
    make: (store, keys) => store.put(keyOf(anyBelow(keys))),
  },
  { name: "batch", text: "a batch of ten puts", make: (store, keys) => store.putMany(someKeys(10, keys)) },
  {
    name: "append",
    text: "appending a cell to a row",
    make: (store, keys, serial) => store.putCell(`log-${anyBelow(rowsFor(keys))}`, sortOf(serial)),
  },
  rangeOf(1),
  rangeOf(20),
  rangeOf(CELLS),
  { name: "increment", text: "an increment", make: (store, keys) => store.increment(keyOf(anyBelow(keys))) },
  {
    name: "add-to-set",
    text: "adding to a set",
    make: (store, keys) => store.addToSet(keyOf(anyBelow(keys)), [`tag-${anyBelow(ELEMENTS)}`]),
  },
  {
    name: "set-field",
    text: "setting a field of a map",
    make: (store, keys) => store.setFields(keyOf(anyBelow(keys)), { [`field-${anyBelow(FIELDS)}`]: "value" }),
  },
  {
    name: "indexed-put",
    text: "a put that changes an indexed field",
    // These orders move among towns of their own, so that the queries always find the same ones.
    make: (store, keys) => store.putOrder(`moving-${anyBelow(keys)}`, townsFor(keys) + anyBelow(townsFor(keys))),
  },
  {
    name: "query",
    text: `an index query of ${FOUND} items`,
    make: (store, keys) => expect(FOUND, store.findOrders(anyBelow(townsFor(keys)), FOUND)),
  },
  { name: "create", text: "a `create` by consensus", make: (store, _keys, serial) => store.create(keyOf(serial)) },
];

export async function fill(store: CallStore, keys: number): Promise<void> {
  const elements = times(ELEMENTS, (index) => `tag-${index}`);
  const fields = Object.fromEntries(times(FIELDS, (index) => [`field-${index}`, "value"]));
  const writes = [
    ...times(keys, (index) => () => store.put(keyOf(index))),
    ...times(keys, (index) => () => store.putOrder(keyOf(index), index % townsFor(keys))),
    ...times(keys, (index) => () => store.increment(keyOf(index))),
    ...times(keys, (index) => () => store.addToSet(keyOf(index), elements)),
    ...times(keys, (index) => () => store.setFields(keyOf(index), fields)),
    ...times(rowsFor(keys) * CELLS, (index) => () => store.putCell(keyOf(index % rowsFor(keys)), sortOf(index))),
  ];
  // The filling is not measured, and a store that has just started may be too slow for the client's timeout.
  await eachOf(writes, FILLING_AT_ONCE, async (write) => void (await write().catch(write).catch(write)));
}
