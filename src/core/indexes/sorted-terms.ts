/**
 * The terms of a record in the backlog (backlog.ts), packed so that many records fit into memory, and sorted so that a
 * query finds its first match in each at once.
 */

import { compareBytes, lastingCopy } from "../../util/bytes.js";
import { lowerBound } from "../../util/sorted.js";
import type { IndexField } from "../config/index-definition.js";
import { joinedTerm, type SharedParts, type TermSet } from "./term-set.js";

/** The places with `from` <= place < `to`, in the direction of a query. */
export interface PlaceRange {
  readonly from: Uint8Array;
  readonly to: Uint8Array;
  readonly isReverse: boolean;
}

interface PackedGroup {
  readonly shared: SharedParts;
  /** The parts of all elements, ascending, and where each of them ends. */
  readonly elements: Uint8Array;
  readonly ends: Uint32Array;
}

export class SortedTerms {
  readonly size: number;
  private readonly fields: readonly IndexField[];
  private readonly groups: PackedGroup[] = [];

  constructor(terms: TermSet) {
    this.size = terms.size;
    this.fields = terms.fields;
    for (const { shared, elements } of terms.groups.values()) {
      const sorted = [...elements.keys()].sort();
      const ends = new Uint32Array(sorted.length);
      let end = 0;
      for (const [at, element] of sorted.entries()) {
        end += element.length;
        ends[at] = end;
      }
      const packed = Buffer.alloc(end, sorted.join(""), "latin1");
      this.groups.push({ shared: shared.map((part) => part && lastingCopy(part)), elements: packed, ends });
    }
  }

  /** For each group of terms, the first place that a record with them has in a range, if it has one. */
  firstPlaces(storageKey: Uint8Array, { from, to, isReverse }: PlaceRange): Uint8Array[] {
    const places: Uint8Array[] = [];
    for (const { shared, elements, ends } of this.groups) {
      const placeAt = (at: number) => {
        const element = elements.subarray(at === 0 ? 0 : ends[at - 1], ends[at]);
        return Buffer.concat([joinedTerm(this.fields, shared, element), storageKey]);
      };
      const before = lowerBound(0, ends.length, (at) => compareBytes(placeAt(at), isReverse ? to : from) < 0);
      const first = isReverse ? before - 1 : before;
      if (first < 0 || first === ends.length) continue;
      const place = placeAt(first);
      if (compareBytes(from, place) <= 0 && compareBytes(place, to) < 0) places.push(place);
    }
    return places;
  }
}
