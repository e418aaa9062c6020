/**
 * What a coordinator knows of agreed keys without a message. Records have only decided states, and versions only rise.
 * So a key has the version of this node's record, or a later one.
 */

import { MalformedBytes } from "../../../util/bytes.js";
import { type Agreed, NO_VERSION } from "../../crdt/agreement/agreed.js";
import { decodeRecord } from "../../crdt/agreement/converted.js";
import type { Stamp } from "../../crdt/stamp.js";
import { type Storage, StorageDamage } from "../../ports.js";
import { stateOfRecord } from "../../replica/storage-keys.js";
import { UNTOUCHED } from "../agreed-rules.js";

/** A larger record takes too long to read on the chance that it saves a round. */
const RECORD_BYTES_MAX = 64 * 1024;

/** The state in this node's record. It is `UNTOUCHED` without a record, and undefined if that cannot be read at once. */
export function ownStateIn(storage: Pick<Storage, "latest" | "sizeOf">, storageKey: Uint8Array): Agreed | undefined {
  const bytes = storage.sizeOf?.(storageKey);
  if (bytes === 0) return UNTOUCHED;
  if (bytes !== undefined && bytes > RECORD_BYTES_MAX) return undefined;
  try {
    const record = storage.latest(storageKey);
    return record === undefined ? UNTOUCHED : decodeRecord(stateOfRecord(storageKey, record));
  } catch (error) {
    // The read that follows meets the same damage, and reports it.
    if (error instanceof StorageDamage || error instanceof MalformedBytes) return undefined;
    throw error;
  }
}

export interface OwnRecords {
  /** A decided state that a key has had: see `ownStateIn`. */
  readonly stateHere: (storageKey: Uint8Array) => Agreed | undefined;
}

/** A version that a key has had, or `NO_VERSION` if this node knows none. */
export function versionHere({ stateHere }: OwnRecords, storageKey: Uint8Array): Stamp {
  return stateHere(storageKey)?.version ?? NO_VERSION;
}
