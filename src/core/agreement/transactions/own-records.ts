/**
 * What a coordinator knows of agreed keys without a message. Records have only decided states, and versions only rise.
 * So a key has the version of this node's record, or a later one.
 */

import { MalformedBytes } from "../../../util/bytes.js";
import { NO_VERSION } from "../../crdt/agreement/agreed.js";
import { decodeRecord } from "../../crdt/agreement/converted.js";
import type { Stamp } from "../../crdt/stamp.js";
import { type Storage, StorageDamage } from "../../ports.js";
import { stateOfRecord } from "../../replica/storage-keys.js";

/** A larger record takes too long to read on the chance that it saves a round. */
const RECORD_BYTES_MAX = 64 * 1024;

/** The version in this node's record, or `NO_VERSION` if there is none that can be read at once. */
export function versionIn(storage: Pick<Storage, "latest" | "sizeOf">, storageKey: Uint8Array): Stamp {
  const bytes = storage.sizeOf?.(storageKey);
  if (bytes !== undefined && (bytes === 0 || bytes > RECORD_BYTES_MAX)) return NO_VERSION;
  try {
    const record = storage.latest(storageKey);
    return (record && decodeRecord(stateOfRecord(storageKey, record)).version) ?? NO_VERSION;
  } catch (error) {
    // The read that follows meets the same damage, and reports it.
    if (error instanceof StorageDamage || error instanceof MalformedBytes) return NO_VERSION;
    throw error;
  }
}
