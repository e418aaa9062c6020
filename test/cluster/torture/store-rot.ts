/**
 * Flips one bit of a single store at a time and reads every row after each flip. A row may be correct, unreadable, or
 * missing. It must never be wrong.
 */
import { copyFileSync, mkdirSync, mkdtempDisposableSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { StorageDamage } from "../../../src/core/ports.js";
import { encodeRecord, encodeStorageKey, orderedToken, stateOfRecord } from "../../../src/core/replica/storage-keys.js";
import { StorageOpenError } from "../../../src/machine/storage/errors.js";
import { NEW_STORE_FORMAT } from "../../../src/machine/storage/format.js";
import { openStorage, type SqliteStorage } from "../../../src/machine/storage/storage.js";
import { utf8 } from "../../../src/util/bytes.js";
import { tokenOf } from "../../../src/util/hash.js";
import { SeededRandom } from "../../../src/util/seeded-random.js";
import { createStore } from "../../machine/storage/storage-real.js";
import { flipBit } from "./bit-rot.js";

export interface StoreRot {
  readonly flips: number;
  readonly rowsRead: number;
  /** How many flips left a row wrong, damaged or missing, or a store that cannot be opened. */
  wrong: number;
  damaged: number;
  absent: number;
  unopenable: number;
  /** All rows were correct: the bit was unused, or SQLite did not need it. */
  harmless: number;
}

const ROWS = 500;
/** Small and large values lie in different tables. */
const VALUE_BYTES = [100, 300];

type Rows = ReadonlyMap<Uint8Array, Uint8Array>;

export async function rotStore(flips: number, seed: number, format = NEW_STORE_FORMAT): Promise<StoreRot> {
  const random = new SeededRandom(seed);
  using temporary = mkdtempDisposableSync(join(tmpdir(), "murmur-rot-"));
  const folder = temporary.path;
  const sound = join(folder, "sound");
  const rotten = join(folder, "rotten");
  const rot: StoreRot = { flips, rowsRead: flips * ROWS, wrong: 0, damaged: 0, absent: 0, unopenable: 0, harmless: 0 };
  const rows = rowsOf();
  await fill(createStore(sound, format), rows);
  for (let flip = 0; flip < flips; flip++) {
    rmSync(rotten, { recursive: true, force: true });
    mkdirSync(rotten);
    copyFileSync(join(sound, "store.db"), join(rotten, "store.db"));
    flipBit(random, rotten);
    for (const finding of await findingsIn(rotten, rows)) rot[finding]++;
  }
  return rot;
}

function rowsOf(): Rows {
  const rows = new Map<Uint8Array, Uint8Array>();
  for (let number = 0; number < ROWS; number++) {
    const key = utf8(`key ${number}`);
    const token = orderedToken(tokenOf(key));
    const row = encodeStorageKey({ placement: 0, token, bucket: "rot", key, sort: new Uint8Array() });
    rows.set(row, encodeRecord(row, Buffer.alloc(VALUE_BYTES[number % 2] as number, `state ${number} `)));
  }
  return rows;
}

async function fill(dir: string, rows: Rows): Promise<void> {
  const storage = openStorage({ dir, durability: "os", limits: DEFAULT_LIMITS });
  storage.commit(
    [...rows].map(([key, value]) => ({ key, value })),
    () => {},
  );
  storage.release();
  await closed(storage);
}

type Finding = Exclude<keyof StoreRot, "flips" | "rowsRead">;

async function findingsIn(dir: string, rows: Rows): Promise<ReadonlySet<Finding>> {
  let storage: SqliteStorage;
  try {
    storage = openStorage({ dir, durability: "os", limits: DEFAULT_LIMITS });
  } catch (error) {
    if (!(error instanceof StorageOpenError)) throw error;
    return new Set(["unopenable"]);
  }
  const findings = new Set<Finding>();
  for (const [row, record] of rows) {
    const finding = findingOf(storage, row, record);
    if (finding !== undefined) findings.add(finding);
  }
  await closed(storage);
  return findings.size === 0 ? new Set(["harmless"]) : findings;
}

function findingOf(storage: SqliteStorage, row: Uint8Array, record: Uint8Array): Finding | undefined {
  try {
    const found = storage.durable(row);
    if (found === undefined) return "absent";
    stateOfRecord(row, found);
    return Buffer.compare(found, record) === 0 ? undefined : "wrong";
  } catch (error) {
    if (error instanceof StorageDamage) return "damaged";
    throw error;
  }
}

function closed(storage: SqliteStorage): Promise<void> {
  return new Promise((resolve) => storage.close(resolve));
}
