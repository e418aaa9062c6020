/**
 * Notes of what a store has ever held. Each is committed together with the first such record, and backups have them too.
 *
 *     transactions   a step of a transaction, so backups of all members must be of one moment
 *     drop           a state of the cluster log with a drop, without which the node cannot tell a bucket's generation
 *     version-12     a record that the previous release must not use (core/membership/cluster-version.ts)
 */
import { utf8 } from "../../util/bytes.js";
import type { Storage, Write } from "../ports.js";
import { unlessDamaged } from "./damage.js";
import { ownKey, ownRecord } from "./storage-keys.js";

export type StoreNote = "transactions" | "drop" | "version-12";

/** The name follows the key of "requires", whose length does not count it. Existing stores have these keys. */
export function noteKeyOf(note: StoreNote): Uint8Array {
  return Uint8Array.of(...ownKey("requires"), ...utf8(note));
}

export function noteOf(note: StoreNote): Write {
  return ownRecord(noteKeyOf(note), Uint8Array.of(1));
}

/** See `ClusterVersion`. */
export function newDataNoteIn(storage: Pick<Storage, "durable">): { write: Write; isDurable(): boolean } {
  return { write: noteOf("version-12"), isDurable: () => hasNote(storage, "version-12") };
}

/** Only the key of a note matters, so its checksum is not verified. An unreadable note is written again when it is needed. */
export function hasNote(storage: Pick<Storage, "durable">, note: StoreNote): boolean {
  return unlessDamaged(() => storage.durable(noteKeyOf(note)) !== undefined, false);
}
