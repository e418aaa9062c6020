/**
 * Heavy hitters: the most frequent names of a stream, in bounded memory. The algorithm is Space-Saving (Metwally,
 * Agrawal and El Abbadi, 2005).
 *
 * When all places are taken, a new name replaces the rarest one and takes over
 * its count. So a count is never too small, and too large by at most its
 * `error`, the count that it took over. With m places after n events, every name
 * that came more than n/m times has a place, and no error is larger than n/m.
 *
 * Places are in the order of their counts. To add one to a count, its place is swapped with the first place of the same
 * count: a constant number of steps. Pure.
 */

import { assert } from "./assert.js";
import { TransientMap } from "./transient-map.js";

export interface Hitter {
  readonly name: string;
  /** The highest number of events that this name can have had. */
  readonly count: number;
  /** The part of `count` that may belong to other names. */
  readonly error: number;
  /** How many of the `count - error` events that certainly had this name were marked. Hot keys mark reads. */
  readonly marked: number;
}

interface Place {
  name: string;
  count: number;
  error: number;
  marked: number;
  index: number;
}

export class HeavyHitters {
  /** The names that are being counted, the one with the largest count first. */
  private readonly places: Place[] = [];
  private readonly byName = new TransientMap<string, Place>();
  /** For each count, the index of the first place that has it. */
  private readonly firstOf = new TransientMap<number, number>();

  constructor(private readonly placesMax: number) {
    assert(placesMax > 0, "there is at least one place");
  }

  /** Counts one event of this name. `isMarked` puts it into one of two kinds, such as reads and writes. */
  record(name: string, isMarked: boolean): void {
    const place = this.byName.get(name) ?? this.placeFor(name);
    if (isMarked) place.marked++;
    this.raise(place);
  }

  /** The number of events that this name has certainly had. */
  leastOf(name: string): number {
    const place = this.byName.get(name);
    return place === undefined ? 0 : place.count - place.error;
  }

  /** The names with the highest counts, the most frequent first. */
  top(namesMax: number): Hitter[] {
    return this.places.slice(0, namesMax).map(({ name, count, error, marked }) => ({ name, count, error, marked }));
  }

  private placeFor(name: string): Place {
    const index = this.places.length;
    if (index < this.placesMax) {
      const place = { name, count: 0, error: 0, marked: 0, index };
      this.places.push(place);
      this.byName.set(name, place);
      // No other place has the count 0, because `record` raises it at once.
      this.firstOf.set(0, index);
      return place;
    }
    const place = this.places[index - 1] as Place;
    this.byName.delete(place.name);
    this.byName.set(name, place);
    place.name = name;
    place.error = place.count;
    place.marked = 0;
    return place;
  }

  private raise(place: Place): void {
    const { count, index } = place;
    const first = this.firstOf.get(count) as number;
    const other = this.places[first] as Place;
    this.places[first] = place;
    this.places[index] = other;
    other.index = index;
    place.index = first;
    if (this.places[first + 1]?.count === count) this.firstOf.set(count, first + 1);
    else this.firstOf.delete(count);
    place.count++;
    if (this.places[first - 1]?.count !== place.count) this.firstOf.set(place.count, first);
  }
}
