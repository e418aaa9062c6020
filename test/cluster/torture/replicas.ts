/** Reads the rows of running nodes directly from their database files. */
import { join } from "node:path";
import { type NodeId, StorageDamage, type StoreEntry } from "../../../src/core/ports.js";
import { ALL_RECORDS, stateOfRecord } from "../../../src/core/replica/storage-keys.js";
import { connectReader } from "../../../src/machine/storage/open.js";
import { openSnapshot } from "../../../src/machine/storage/redo/snapshot.js";
import { differingRecord } from "../../../src/sim/invariants.js";
import type { TorturedCluster } from "./cluster.js";

/** Why the replicas are not equal; undefined if all owners have the same bytes, and each row matches its checksum. */
export function apart(cluster: TorturedCluster): string | undefined {
  const stored = new Map<NodeId, readonly StoreEntry[]>();
  for (const id of cluster.ids) {
    const rows = readableRows(cluster.member(id).dataDir);
    if (rows === undefined || rows.some(isDamaged)) return `${id} still has a row that does not fit its checksum`;
    stored.set(id, rows);
  }
  return differingRecord(stored, cluster.layout);
}

/** Whether a row in the file does not match its checksum. */
export function isRotten(dataDir: string): boolean {
  const rows = readableRows(dataDir);
  return rows === undefined || rows.some(isDamaged);
}

/** Undefined if SQLite cannot read the file. */
function readableRows(dataDir: string): StoreEntry[] | undefined {
  try {
    return rowsOf(dataDir);
  } catch (error) {
    if (error instanceof StorageDamage) return undefined;
    if (error instanceof Error && "code" in error && String(error.code).startsWith("SQLITE_")) return undefined;
    throw error;
  }
}

function rowsOf(dataDir: string): StoreEntry[] {
  const database = connectReader(join(dataDir, "store.db"));
  try {
    return openSnapshot(database).entries.scan(
      ALL_RECORDS.from,
      ALL_RECORDS.to,
      Number.MAX_SAFE_INTEGER,
      Number.POSITIVE_INFINITY,
    );
  } finally {
    database.close();
  }
}

function isDamaged({ key, value }: StoreEntry): boolean {
  try {
    stateOfRecord(key, value);
    return false;
  } catch (error) {
    if (error instanceof StorageDamage) return true;
    throw error;
  }
}
