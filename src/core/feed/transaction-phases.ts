/**
 * Tells the phases of transactions that change no value from other writes of a record: locks, bars and clearings. A
 * feed would otherwise report keys that were only checked, and the new keys of a refused transaction as deleted.
 */

import { concernsTransaction, NO_VERSION } from "../crdt/agreement/agreed.js";
import { decodeRecord } from "../crdt/agreement/converted.js";
import { compareStamps } from "../crdt/stamp.js";
import type { Storage } from "../ports.js";
import { isUnusable } from "../replica/damage.js";
import type { RecordChange } from "../replica/derived.js";
import { stateOfRecord } from "../replica/storage-keys.js";

/** Whether a write concerns a transaction, and has the version and the expiry that its record has already. */
export function isOnlyTransactionPhase(storage: Pick<Storage, "latest">, change: RecordChange): boolean {
  const { storageKey, after } = change;
  if (after === undefined || !concernsTransaction(after, 0)) return false;
  try {
    const record = storage.latest(storageKey);
    const state = record && stateOfRecord(storageKey, record);
    const before = state && decodeRecord(state);
    const { version, expiresAtMs } = decodeRecord(after);
    return compareStamps(version, before?.version ?? NO_VERSION) === 0 && expiresAtMs === before?.expiresAtMs;
  } catch (error) {
    if (isUnusable(error)) return false;
    throw error;
  }
}
