/**
 * The items of one page of a query (find.ts), in the order of their places.
 *
 * A key that has moved is added out of order, at its new place. That may push the last item out of the page, or lie
 * beyond the entries that the query has seen so far, in which case the item counts only once the query gets there.
 */

import type { View } from "../crdt/lattice.js";

export interface FoundItem {
  readonly key: Uint8Array;
  /** The sort key of a cell. It is empty for a plain key. */
  readonly sort: Uint8Array;
  /** What a read returns, with all siblings. */
  readonly view: View;
}

interface PlacedItem {
  readonly place: Uint8Array;
  readonly item: FoundItem;
  readonly bytes: number;
}

export class PageItems {
  private readonly placed: PlacedItem[] = [];
  private bytes = 0;
  /** The first place of an item for which the page had no room. The page must end before it. */
  private overflow: Uint8Array | undefined;

  constructor(
    /** Orders places in the direction of the query. */
    private readonly compare: (a: Uint8Array, b: Uint8Array) => number,
    private readonly itemsMax: number,
    private readonly bytesMax: number,
  ) {}

  get isEmpty(): boolean {
    return this.placed.length === 0;
  }

  add(place: Uint8Array, item: FoundItem): void {
    const { placed } = this;
    if (this.hasOverflowedBy(place)) return;
    const bytes = item.view.contents.reduce((sum, { value }) => sum + value.length, 0);
    placed.splice(this.countUpTo(place), 0, { place, item, bytes });
    this.bytes += bytes;

    while (placed.length > this.itemsMax || (this.bytes > this.bytesMax && placed.length > 1)) {
      const last = placed.pop() as PlacedItem;
      this.bytes -= last.bytes;
      this.overflow = last.place;
    }
  }

  /** The number of items at this place or before it. */
  countUpTo(place: Uint8Array): number {
    let count = this.placed.length;
    while (count > 0 && this.compare((this.placed[count - 1] as PlacedItem).place, place) > 0) count--;
    return count;
  }

  /** Whether the page has no room for an item behind this place. */
  isFullAt(place: Uint8Array): boolean {
    if (this.hasOverflowedBy(place)) return true;
    return this.placed.length >= this.itemsMax && this.countUpTo(place) >= this.itemsMax;
  }

  /** The page of a query that has seen all entries up to `end`, or all that there are if `end` is undefined. */
  pageUpTo(end: Uint8Array | undefined): { items: FoundItem[]; next: Uint8Array | undefined } {
    const isCut = end === undefined ? this.overflow !== undefined : this.hasOverflowedBy(end);
    const next = isCut ? this.placed.at(-1)?.place : end;
    const listed = next === undefined ? this.placed : this.placed.slice(0, this.countUpTo(next));
    return { items: listed.map(({ item }) => item), next };
  }

  private hasOverflowedBy(place: Uint8Array): boolean {
    return this.overflow !== undefined && this.compare(this.overflow, place) <= 0;
  }
}
