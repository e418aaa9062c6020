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

interface Known {
  /** The hashes of a record's terms, ascending. */
  readonly hashes: Uint32Array;
  /** The digests of the record when it had these terms. */
  readonly digests: string;
}

export class KnownTerms {
  private readonly records = new Map<string, Known | "unchecked">();
  private bytes = 0;

  /** Whether an entry may stay without a look at its record. A later write sees to the entries that it outdates. */
  vouchesFor(storageKey: Uint8Array, term: Uint8Array): boolean {
    const known = this.knownOf(storageKey);
    if (typeof known !== "object") return known === "unchecked";
    const { hashes } = known;
    const hash = hashOf(term);
    return hashes[lowerBound(0, hashes.length, (at) => (hashes[at] as number) < hash)] === hash;
  }

  /** While a record has these digests, it has no term for which `vouchesFor` is false. */
  digestsOf(storageKey: Uint8Array): string | undefined {
    const known = this.knownOf(storageKey);
    return typeof known === "object" ? known.digests : undefined;
  }

  /** Notes the terms that a record must have now. */
  note(storageKey: Uint8Array, terms: TermSet, digestsNow: () => string): void {
    if (terms.size < ENTRIES_MIN) return;
    const name = bytesToMapKey(storageKey);
    if (this.bytes < BYTES_MAX) {
      this.bytes += RECORD_BYTES + 4 * terms.size;
      const hashes = Uint32Array.from(terms.terms(), ({ bytes }) => hashOf(bytes)).sort();
      this.records.set(name, { hashes, digests: digestsNow() });
    } else if (terms.size > RECHECKED_MAX) this.records.set(name, "unchecked");
  }

  private knownOf(storageKey: Uint8Array): Known | "unchecked" | undefined {
    return this.records.size === 0 ? undefined : this.records.get(bytesToMapKey(storageKey));
  }
}
