/**
 * How far the datacenters of a test cluster or a simulated cluster are apart.
 */

/**
 * The one-way delay of a message to another datacenter, in milliseconds: one for all, or one for each pair, such as
 * `{ us: { eu: 35, ap: 70 }, eu: { ap: 110 } }`. The way back takes as long, unless it has an entry of its own.
 */
export type Distances = number | Readonly<Record<string, Readonly<Record<string, number>>>>;

/** Undefined if the table lacks this pair. */
export function distanceMsBetween(distances: Distances, from: string, to: string): number | undefined {
  if (from === to) return 0;
  if (typeof distances === "number") return distances;
  return [distances[from]?.[to], distances[to]?.[from]].find((entry) => typeof entry === "number");
}
