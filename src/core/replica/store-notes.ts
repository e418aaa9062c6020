/**
 * Notes of what a store has ever held. Each is committed together with the first such record, and backups have them too.
 *
 *     transactions   a step of a transaction, so backups of all members must be of one moment
 *     drop           a state of the cluster log with a drop, without which the node cannot tell a bucket's generation
 *     version-N      a record that releases before the version N must not use (core/membership/cluster-version.ts)
 */
import { assert } from "../../util/assert.js";
import { utf8 } from "../../util/bytes.js";
import type { Storage, Write } from "../ports.js";
import { unlessDamaged } from "./damage.js";
import { ownKey, ownRecord } from "./storage-keys.js";

export type StoreNote = "transactions" | "drop" | `version-${number}`;

/** The versions that have brought new data, each with the storage format that earlier releases refuse to open. */
export const NEW_DATA: readonly { readonly version: number; readonly format: number }[] = [
  { version: 12, format: 9 },
  { version: 13, format: 10 },
];

/** The name follows the key of "requires", whose length does not count it. Existing stores have these keys. */
export function noteKeyOf(note: StoreNote): Uint8Array {
  return Uint8Array.of(...ownKey("requires"), ...utf8(note));
}

export function noteOf(note: StoreNote): Write {
  return ownRecord(noteKeyOf(note), Uint8Array.of(1));
}

/** The note that a store has the data of this version. Its write also gives the store their format. */
export function versionNoteOf(version: number): Write {
  const format = NEW_DATA.find((data) => data.version === version)?.format;
  assert(format !== undefined, "a version that stores new data has a format");
  return { ...noteOf(`version-${version}`), format };
}

/** The latest of `NEW_DATA` whose note a store, a backup or a file of the archive `has`. */
export function newestDataAmong(has: (note: StoreNote) => boolean): (typeof NEW_DATA)[number] | undefined {
  return NEW_DATA.findLast(({ version }) => has(`version-${version}`));
}

/** Only the key of a note matters, so its checksum is not verified. An unreadable note is written again when it is needed. */
export function hasNote(storage: Pick<Storage, "durable">, note: StoreNote): boolean {
  return unlessDamaged(() => storage.durable(noteKeyOf(note)) !== undefined, false);
}
