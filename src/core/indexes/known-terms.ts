/**
 * What one walk over the entries of an index remembers of the records that have many of them.
 *
 * The entries of a long array lie all over the index. To work out its terms again for each would take time by the
 * square of its length. An entry too many makes no result wrong, so any doubt here may end in keeping one.
 */
import { bytesToMapKey, wordAt } from "../../util/bytes.js";
import { hash128 } from "../../util/hash.js";
import { lowerBound } from "../../util/sorted.js";
import type { StoreEntry } from "../ports.js";

/** Fewer entries are worked out again. */
const ENTRIES_MIN = 64;
/** The memory of one walk: four bytes for each entry, and about so many for each record. */
const BYTES_MAX = 16 * 1024 * 1024;
const RECORD_BYTES = 256;
/** Beyond that memory, the entries of a longer array than this stay unchecked. */
const RECHECKED_MAX = 256;

const hashOf = (key: Uint8Array): number => wordAt(hash128(0, key), 0);

export class KnownTerms {
  /** The hashes of the keys of a record's entries, ascending. */
  private readonly hashes = new Map<string, Uint32Array | "unchecked">();
  private bytes = 0;

  /** Whether an entry may stay without a look at its record. A write since then has removed what it no longer needs. */
  vouchesFor(storageKey: Uint8Array, entryKey: Uint8Array): boolean {
    const hashes = this.hashes.size === 0 ? undefined : this.hashes.get(bytesToMapKey(storageKey));
    if (typeof hashes !== "object") return hashes === "unchecked";
    const hash = hashOf(entryKey);
    return hashes[lowerBound(0, hashes.length, (at) => (hashes[at] as number) < hash)] === hash;
  }

  /** Notes the entries that a record must have now. */
  note(storageKey: Uint8Array, entries: readonly StoreEntry[]): void {
    if (entries.length < ENTRIES_MIN) return;
    const name = bytesToMapKey(storageKey);
    if (this.bytes < BYTES_MAX) {
      this.bytes += RECORD_BYTES + 4 * entries.length;
      this.hashes.set(name, Uint32Array.from(entries, ({ key }) => hashOf(key)).sort());
    } else if (entries.length > RECHECKED_MAX) this.hashes.set(name, "unchecked");
  }
}
