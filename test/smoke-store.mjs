// `node smoke-store.mjs FOLDER TURN` reads what earlier turns wrote to a store, with whichever better-sqlite3, and adds a row.
import assert from "node:assert/strict";
import { DEFAULT_LIMITS as limits } from "murmurdb";
import { openStorage } from "./node_modules/murmurdb/dist/src/server/storage/storage.js";

const [dir, turn] = process.argv.slice(2);
const rowOf = (number) => ({ key: Buffer.from(`key ${number}`), value: Buffer.alloc(100_000, `value ${number}`) });

const store = openStorage({ dir, durability: "group", limits });
for (let earlier = 0; earlier < Number(turn); earlier++) {
  const { key, value } = rowOf(earlier);
  assert.ok(value.equals(store.durable(key)), `the row of turn ${earlier}`);
}
store.commit([rowOf(turn)], () => store.close(() => {}));
store.release();
