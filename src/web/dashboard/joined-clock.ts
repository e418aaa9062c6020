/**
 * The vector clock of a key, from those of its replicas. Tests load this file without a browser, so it imports nothing.
 */

interface Dot {
  readonly actor: string;
  readonly timeUs: number;
}

interface Clock<Entry> {
  /** The version vector: for each actor, the write up to which all its writes were seen. */
  readonly vector: readonly Entry[];
  /** Single writes beyond the version vector. */
  readonly dots: readonly Entry[];
}

export const isSameDot = (one: Dot, other: Dot | undefined): boolean =>
  one.actor === other?.actor && one.timeUs === other.timeUs;

/** Everything that any of the clocks has seen, the earliest entry first. Replicas that differ each have a part of it. */
export function joinedClock<Entry extends Dot>(clocks: readonly Clock<Entry>[]): Clock<Entry> {
  const byTime = (one: Entry, other: Entry) => one.timeUs - other.timeUs;
  const entries = clocks.flatMap(({ vector }) => vector).sort(byTime);
  const latest = new Map(entries.map((entry) => [entry.actor, entry]));
  const beyond = clocks.flatMap(({ dots }) => dots).filter((dot) => dot.timeUs > (latest.get(dot.actor)?.timeUs ?? -1));
  return {
    vector: [...latest.values()].sort(byTime),
    dots: beyond.filter((dot, index) => beyond.findIndex((other) => isSameDot(dot, other)) === index).sort(byTime),
  };
}
