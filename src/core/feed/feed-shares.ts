/**
 * How many entries a round asks of each node. Pure.
 *
 * A change has an entry at each of its replicas. If every node sent a whole page, a large cluster would send many times
 * what is delivered. So each is asked for its share, and only the nodes of busy keys for more.
 */

import type { NodeId } from "../ports.js";
import type { Round } from "./feed-cursor.js";

/** A page ends with the first share that is used up, so shares leave room for chance. */
const SHARE_FACTOR = 2;
const SHARE_MIN = 6;

export function shareOf(limit: number, replicas: number, nodes: number): number {
  return Math.min(limit, Math.max(SHARE_MIN, Math.ceil((SHARE_FACTOR * limit * replicas) / nodes)));
}

/** The position at which the first of the pages ends that has more behind it. */
export function cutOf({ pages }: Round): number {
  return Math.min(...[...pages.values()].flatMap(({ reached, head }) => (reached < head ? reached : [])));
}

/** The nodes with so many of the next changes that their shares have left the page less than half full; mostly none. */
export function busyNodesOf(round: Round, limit: number, replicas: number, share: number): NodeId[] {
  const cut = cutOf(round);
  const counts = [...round.pages].map(([node, { items }]) => {
    return { node, count: items.filter(({ position }) => position <= cut).length };
  });
  const isShort = 2 * counts.reduce((sum, { count }) => sum + count, 0) < limit * replicas;
  if (share === limit || !isShort || !counts.some(({ count }) => count === share)) return [];
  return counts.flatMap(({ node, count }) => (2 * count >= share ? node : []));
}
