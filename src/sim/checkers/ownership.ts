/**
 * Which reads must meet which writes: a read of R replicas meets every write that W replicas acknowledged if R + W > N
 * (Gifford 1979). This is counted among all replicas of a key, and among those of each datacenter.
 *
 * The store's own arithmetic is not used here, because a mistake in it would then go unnoticed.
 */
import type { Replication } from "../../core/config/cluster.js";
import type { Level } from "../../core/config/limits.js";

/** A number of replicas, in one datacenter or among all. */
export interface ReplicaCount {
  readonly among: string;
  readonly count: number;
  /** Whether the level was ALL, which means all replicas under any replication. */
  readonly isAll?: boolean;
  /** `Losses.era` when the operation began. Without it, every loss of the run counts. */
  readonly era?: number;
}

/** What disks have lost, in an era or after it. See loss-history.ts. */
export interface Losses {
  readonly era: number;
  hasLostCopy(key: number, sinceEra: number): boolean;
  hasLostHint(key: number, sinceEra: number): boolean;
  /** Whether a replica lacked the key without knowing it, for example by a flipped bit. */
  hasBlindReplica(key: number, sinceEra: number): boolean;
}

const NO_LOSSES: Losses = {
  era: 0,
  hasLostCopy: () => false,
  hasLostHint: () => false,
  hasBlindReplica: () => false,
};

/** `ReplicaCount.among` for all replicas, whatever their datacenter. */
export const ALL = "";
/** Any one replica. */
export const ONE_REPLICA: readonly ReplicaCount[] = [{ among: ALL, count: 1 }];
const NO_DATACENTERS: ReadonlyMap<string, number> = new Map();

export class Ownership {
  /**
   * Whether all hints were delivered and all replicas are equal, so every replica stores even the writes that only
   * hints kept.
   */
  areHintsDelivered = false;
  /**
   * Whether another replication was ordered, so that `number` is only the first. Until the run is over, only the
   * levels of docs/guarantees.md must then meet: "`QUORUM` with `QUORUM`, and `ONE` with `ALL`".
   */
  isNumberOpen = false;
  /** N: how many replicas a key has. */
  readonly number: number;
  private readonly groups = new Map<number, ReadonlyMap<string, number>>();
  private readonly parts = new Map<string, readonly ReplicaCount[]>();

  constructor(
    private readonly replication: Replication,
    private readonly losses: Losses = NO_LOSSES,
    /** How many replicas a key has in each datacenter. Without it, local levels promise nothing. */
    private readonly datacentersOf: (key: number) => ReadonlyMap<string, number> = () => NO_DATACENTERS,
  ) {
    this.number = replicasOf(replication);
  }

  /** The number of a key's replicas: all, and per datacenter. */
  groupsOf(key: number): ReadonlyMap<string, number> {
    return this.groups.getOrInsertComputed(key, () => new Map([[ALL, this.number], ...this.datacentersOf(key)]));
  }

  /**
   * How many replicas respond at a level, per datacenter, if a node of `datacenter` coordinates. Equal arguments give
   * the same array within an era; counter-model.ts uses it as a key.
   */
  partsOf(key: number, level: Level, datacenter: string | undefined): readonly ReplicaCount[] {
    const { era } = this.losses;
    const question = `${era}/${key}/${level}/${datacenter ?? ""}`;
    let parts = this.parts.get(question);
    if (parts === undefined) {
      const local = this.localDepsOf(key, level, datacenter);
      // A replica in a datacenter is also one of all replicas.
      const inAll = local.reduce((sum, { count }) => sum + count, 0);
      parts = [{ among: ALL, count: Math.max(inAll, countOf(level, this.replication)) }, ...local].map((part) => ({
        ...part,
        era,
        ...(level === "ALL" && { isAll: true }),
      }));
      this.parts.set(question, parts);
    }
    return parts;
  }

  /** Whether a read of `asked` would have to meet a write that `held` acknowledged, had no fault happened. */
  overlap(key: number, held: readonly ReplicaCount[], asked: readonly ReplicaCount[]): boolean {
    return held.some((write) => asked.some((read) => this.sharedBy(key, write, read) > 0));
  }

  isMajority(key: number, { among, count }: ReplicaCount): boolean {
    return count >= majorityOf(this.groupsOf(key).get(among) as number);
  }

  /** Whether a read of `asked` must meet a write that `held` acknowledged. */
  mustMeet(key: number, held: readonly ReplicaCount[], asked: readonly ReplicaCount[]): boolean {
    return asked.some((part) => this.meets(key, held, part));
  }

  /** The parts of `held` that a read of `asked` must meet. */
  metOf(key: number, held: readonly ReplicaCount[], asked: readonly ReplicaCount[]): readonly ReplicaCount[] {
    return held.filter(({ among }) => asked.some((part) => part.among === among && this.meets(key, held, part)));
  }

  private meets(key: number, held: readonly ReplicaCount[], read: ReplicaCount): boolean {
    const { losses } = this;
    const write = held.find(({ among }) => among === read.among);
    if (write === undefined) return false;
    const shared = this.sharedBy(key, write, read);
    if (shared < 1 || (shared === 1 && losses.hasBlindReplica(key, read.era ?? 0))) return false;
    if (this.isNumberOpen && !this.overlapAtAnyNumber(key, write, read)) return false;
    if (write.count === 0) return !losses.hasLostHint(key, write.era ?? 0);
    // A new disk gets what a majority has. But a datacenter's only replica may lose what no other replica had to store.
    const isSafe = this.isMajority(key, write) && (write.count > 1 || write.among === ALL);
    return isSafe || !losses.hasLostCopy(key, write.era ?? 0);
  }

  private overlapAtAnyNumber(key: number, write: ReplicaCount, read: ReplicaCount): boolean {
    return write.isAll === true || read.isAll === true || (this.isMajority(key, write) && this.isMajority(key, read));
  }

  /** The least number of replicas that a write and a read have in common. */
  private sharedBy(key: number, write: ReplicaCount, read: ReplicaCount): number {
    if (write.among !== read.among) return 0;
    const holders = this.areHintsDelivered && write.count === 0 ? this.number : write.count;
    return holders + read.count - (this.groupsOf(key).get(read.among) as number);
  }

  private localDepsOf(key: number, level: Level, datacenter: string | undefined): ReplicaCount[] {
    const parts: ReplicaCount[] = [];
    for (const [name, number] of this.groupsOf(key)) {
      const isHome = name === datacenter;
      if (name === ALL) continue;
      if (level === "ALL") parts.push({ among: name, count: number });
      if (level === "EACH_QUORUM" || (level === "LOCAL_QUORUM" && isHome))
        parts.push({ among: name, count: majorityOf(number) });
      if (level === "LOCAL_ONE" && isHome) parts.push({ among: name, count: 1 });
    }
    return parts;
  }
}

/** The larger count of both, per datacenter. */
export function heldByMore(held: readonly ReplicaCount[], more: readonly ReplicaCount[]): readonly ReplicaCount[] {
  const larger = new Map(held.map((part) => [part.among, part]));
  for (const part of more) if (part.count >= (larger.get(part.among)?.count ?? 0)) larger.set(part.among, part);
  return [...larger.values()];
}

function replicasOf(replication: Replication): number {
  return typeof replication === "number" ? replication : Object.values(replication).reduce((sum, count) => sum + count);
}

/** The smallest number that is more than half of the replicas. */
function majorityOf(replicas: number): number {
  return (replicas >> 1) + 1;
}

/** The least number of replicas that a level needs, in any datacenters. */
function countOf(level: Level, replication: Replication): number {
  const replicas = replicasOf(replication);
  if (typeof level === "number") return Math.min(level, replicas);
  switch (level) {
    case "ALL":
      return replicas;
    case "THREE":
      return Math.min(3, replicas);
    case "TWO":
      return Math.min(2, replicas);
    // The sum of the datacenters' majorities is never less than the majority of all.
    case "QUORUM":
    case "EACH_QUORUM":
      return majorityOf(replicas);
    // No replica stores the write until the hint is delivered.
    case "ANY":
      return 0;
    default:
      return 1;
  }
}
