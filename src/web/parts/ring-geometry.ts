/**
 * The geometry of the ring's drawing. Tests load this file without a browser, so it imports nothing.
 *
 * A *turn* is a place around the ring, from 0 at the top, clockwise, to 1. The middle of the ring is the origin.
 */

/** The replicas of each partition, in preference order. */
export type ReplicaTable = readonly (readonly string[])[];

/** A stretch of the ring, between two turns. */
export type Arc = readonly [from: number, to: number];

/** The circle on which the partitions of one node are drawn. */
export interface Track {
  readonly node: string;
  readonly radius: number;
  readonly width: number;
  /** Whether the track is wide enough for the name of its node. */
  readonly isNamed: boolean;
}

export const INNER_RADIUS = 66;
export const OUTER_RADIUS = 190;
/** More partitions than these would be thinner than a pixel. */
export const DRAWN_PARTITIONS_MAX = 1024;
const NAMED_WIDTH = 16;
/** The named tracks leave at least this part of the ring to the others. */
const UNNAMED_SHARE_MIN = 0.2;

/** The place of a token, which is a signed integer of 64 bits. The lowest token is at the top. */
export function turnOfToken(token: string): number {
  return Number((BigInt(token) + 2n ** 63n) >> 32n) / 2 ** 32;
}

export function pointAt(turn: number, radius: number): readonly [x: number, y: number] {
  const rounded = (value: number) => Math.round(value * 100) / 100 + 0;
  return [rounded(radius * Math.sin(2 * Math.PI * turn)), rounded(-radius * Math.cos(2 * Math.PI * turn))];
}

/** The nodes that have a partition in any of the tables, with n2 before n10. */
export function nodesIn(...tables: readonly ReplicaTable[]): string[] {
  return [...new Set(tables.flat(2))].sort((one, other) => one.localeCompare(other, "en", { numeric: true }));
}

/** A track for each node, the first one outermost. If not all have room for a name, the `preferred` ones get it. */
export function tracksOf(nodes: readonly string[], preferred: readonly string[]): Track[] {
  const room = OUTER_RADIUS - INNER_RADIUS;
  const evenWidth = room / nodes.length;
  const namedMax = Math.floor((room * (1 - UNNAMED_SHARE_MIN)) / NAMED_WIDTH);
  const candidates = [...new Set(preferred)].filter((node) => nodes.includes(node));
  const named = evenWidth >= NAMED_WIDTH ? nodes : candidates.slice(0, namedMax);
  const namedWidth = Math.max(evenWidth, NAMED_WIDTH);
  const otherWidth = (room - named.length * namedWidth) / (nodes.length - named.length);

  let edge = OUTER_RADIUS;
  return nodes.map((node) => {
    const isNamed = named.includes(node);
    const width = isNamed ? namedWidth : otherWidth;
    edge -= width;
    return { node, radius: edge + width / 2, width, isNamed };
  });
}

/**
 * The stretches of the ring whose partitions are `included`. Above `DRAWN_PARTITIONS_MAX` partitions, the first of each
 * group of neighbours stands for its group.
 */
export function arcsOf(partitions: number, included: (partition: number) => boolean): Arc[] {
  const drawn = Math.min(partitions, DRAWN_PARTITIONS_MAX);
  const arcs: [number, number][] = [];
  for (let index = 0; index < drawn; index++) {
    if (!included((index * partitions) / drawn)) continue;
    const last = arcs.at(-1);
    if (last?.[1] === index / drawn) last[1] = (index + 1) / drawn;
    else arcs.push([index / drawn, (index + 1) / drawn]);
  }
  return arcs;
}

/** The SVG path of arcs. An arc of SVG cannot be a whole circle, so a long one is drawn in halves. */
export function pathOf(arcs: readonly Arc[], radius: number): string {
  const arcTo = (turn: number) => `A${radius} ${radius} 0 0 1 ${pointAt(turn, radius).join(" ")}`;
  const pathOfArc = ([from, to]: Arc) =>
    `M${pointAt(from, radius).join(" ")}${to - from >= 0.5 ? arcTo((from + to) / 2) : ""}${arcTo(to)}`;
  return arcs.map(pathOfArc).join("");
}

/** Up to `count` partitions in a row, with `partition` in their middle. The ring closes after the last partition. */
export function partitionsAround(partition: number, partitions: number, count: number): number[] {
  const length = Math.min(count, partitions);
  return Array.from({ length }, (_, index) => (partition - Math.floor(length / 2) + index + partitions) % partitions);
}
