/**
 * What a stop does to writes at QUORUM. They need replicas that take writes and reach each other, whereas a node stays
 * ready with a full or hung disk, and when it is cut off.
 */
import type { RingStatus } from "../../api/reports/reports.js";
import { quorumOf } from "../../core/coordinator/quorum.js";
import { type BadLinks, flappingText } from "../../server/survey/bad-links.js";
import { list } from "../../util/words.js";

/** A member that runs and has its data. */
export interface Replica {
  readonly id: string;
  /** See `whyNoWrites`. */
  readonly diskTrouble: string | undefined;
  /** The members that it sees as down. */
  readonly misses: readonly string[];
  /** The members to which its links keep breaking. */
  readonly flapping: readonly string[];
}

export interface StopEffect {
  readonly outcome: "goes-on" | "takes-quorum" | "fails-already";
  /** How many partitions lose their write quorum by the stop, or else have none anyway. */
  readonly partitions: number;
}

export function effectOfStop(
  placements: RingStatus["placements"],
  replicas: readonly Replica[],
  stopped: readonly string[],
): StopEffect {
  const writing = new Map(replicas.filter((each) => each.diskTrouble === undefined).map((each) => [each.id, each]));
  const taken = new Set<number>();
  const failing = new Set<number>();
  for (const { owners } of placements) {
    for (const [partition, ids] of owners.entries()) {
      const now = ids.flatMap((id) => writing.get(id) ?? []);
      const afterwards = now.filter(({ id }) => !stopped.includes(id));
      const needed = quorumOf(ids.length);
      if (hasConnected(afterwards, needed, areCut)) continue;
      // Some writes get across a flapping link, so it is no reason to think that the stop takes nothing away.
      const isTaken = afterwards.length < now.length && hasConnected(now, needed, areCutThroughout);
      (isTaken ? taken : failing).add(partition);
    }
  }
  if (taken.size > 0) return { outcome: "takes-quorum", partitions: taken.size };
  return { outcome: failing.size > 0 ? "fails-already" : "goes-on", partitions: failing.size };
}

/** Whether `count` of the replicas all reach each other. */
function hasConnected(replicas: readonly Replica[], count: number, areApart: typeof areCut): boolean {
  if (count === 0) return true;
  if (replicas.length < count) return false;
  return replicas.some((first, index) => {
    const reached = replicas.slice(index + 1).filter((other) => !areApart(first, other));
    return hasConnected(reached, count - 1, areApart);
  });
}

function areCut(one: Replica, other: Replica): boolean {
  return isFlapping(one, other) || areCutThroughout(one, other);
}

/** A write needs a link in both directions, so the word of one side is enough. */
function areCutThroughout(one: Replica, other: Replica): boolean {
  return (one.misses.includes(other.id) || other.misses.includes(one.id)) && !isFlapping(one, other);
}

function isFlapping(one: Replica, other: Replica): boolean {
  return one.flapping.includes(other.id) || other.flapping.includes(one.id);
}

/** Whether there are other replicas, and this one reaches none of them. */
export function isIsolated(replica: Replica, replicas: readonly Replica[]): boolean {
  return replicas.length > 1 && replicas.every((other) => other === replica || areCut(replica, other));
}

/** Names each disk that takes no writes, and each cut once, at the node that has more of them. */
export function troublesOf(replicas: readonly Replica[]): string[] {
  const disks = replicas.flatMap(({ id, diskTrouble }) => (diskTrouble ? `the disk of ${id} ${diskTrouble}` : []));
  const cuts = linksOf(replicas, areCutThroughout).map(({ id, peers }) => `${id} is cut off from ${list(peers)}`);
  return [...disks, ...cuts, ...linksOf(replicas, isFlapping).map(flappingText)];
}

function linksOf(replicas: readonly Replica[], isBad: typeof areCut): BadLinks[] {
  const cutFrom = (one: Replica, others: readonly Replica[]) =>
    others.filter((other) => isBad(one, other)).map(({ id }) => id);
  const worstFirst = replicas.toSorted((a, b) => cutFrom(b, replicas).length - cutFrom(a, replicas).length);
  return worstFirst.flatMap((replica, index) => {
    const peers = cutFrom(replica, worstFirst.slice(index + 1));
    return peers.length === 0 ? [] : { id: replica.id, peers };
  });
}
