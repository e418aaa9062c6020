/**
 * What one walk over the entries of an index remembers of the records that have many of them.
 *
 * The entries of a long array lie all over the index. To work out its terms again for each would take time by the
 * square of its length. An entry too many makes no result wrong, so any doubt here may end in keeping one.
 */
import { bytesToMapKey, wordAt } from "../../util/bytes.js";
import { hash128 } from "../../util/hash.js";
import { lowerBound } from "../../util/sorted.js";
import type { TermSet } from "./term-set.js";

/** Fewer entries are worked out again. */
const ENTRIES_MIN = 64;
/** The memory of one walk: four bytes for each entry, and about so many for each record. */
const BYTES_MAX = 16 * 1024 * 1024;
const RECORD_BYTES = 256;
/** Beyond that memory, the entries of a longer array than this stay unchecked. */
const RECHECKED_MAX = 256;

const hashOf = (term: Uint8Array): number => wordAt(hash128(0, term), 0);

export class KnownTerms {
  /** The hashes of a record's terms, ascending. */
  private readonly hashes = new Map<string, Uint32Array | "unchecked">();
  private bytes = 0;

  /** Whether an entry may stay without a look at its record. A later write sees to the entries that it outdates. */
  vouchesFor(storageKey: Uint8Array, term: Uint8Array): boolean {
    const hashes = this.hashes.size === 0 ? undefined : this.hashes.get(bytesToMapKey(storageKey));
    if (typeof hashes !== "object") return hashes === "unchecked";
    const hash = hashOf(term);
    return hashes[lowerBound(0, hashes.length, (at) => (hashes[at] as number) < hash)] === hash;
  }

  /** Notes the terms that a record must have now. */
  note(storageKey: Uint8Array, terms: TermSet): void {
    if (terms.size < ENTRIES_MIN) return;
    const name = bytesToMapKey(storageKey);
    if (this.bytes < BYTES_MAX) {
      this.bytes += RECORD_BYTES + 4 * terms.size;
      this.hashes.set(name, Uint32Array.from(terms.terms(), ({ bytes }) => hashOf(bytes)).sort());
    } else if (terms.size > RECHECKED_MAX) this.hashes.set(name, "unchecked");
  }
}
