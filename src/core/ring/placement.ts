/**
 * Placement: the replicas of every partition under one replication setting.
 *
 * It has three steps. `sharesOf` computes how many partitions each member should
 * own. `place` assigns them (assignment.ts). `inPreferenceOrder` puts the replicas
 * of each partition into the order in which coordinators prefer them.
 *
 * With a number of replicas for each datacenter, each datacenter is placed by
 * itself, among its own members. With one number for all, all members are one
 * group. A rack belongs to its datacenter: racks of the same name in two
 * datacenters are different racks.
 */

import { assert } from "../../util/assert.js";
import { sumOf } from "../../util/exact-sum.js";
import { type Random, shuffled } from "../../util/seeded-random.js";
import type { Replication } from "../config/cluster.js";
import { type ReplicaTable, rebalance, SlotAssignment } from "./assignment.js";

/**
 * The members among which the replicas of every partition are distributed: those of a cluster, or of one datacenter.
 */
export interface Group {
  readonly partitions: number;
  /** The number of replicas of each partition, all distinct. */
  readonly replicas: number;
  readonly capacities: readonly number[];
  /** For each member the number of its rack, from 0. */
  readonly rackOf: readonly number[];
  /** The members of each rack. */
  readonly racks: readonly (readonly number[])[];
}

/** A share this close to a whole number is taken as that number: the difference is a rounding error. */
const WHOLE = 1e-7;

/**
 * The number of partitions that each member should own. `owned` is the number that it owns now.
 *
 * Loads are proportional to capacity, as far as the racks allow. Think of water that is poured over all members at
 * once: the level at which they hold all of it is the load per unit of capacity. Racks limit it. With at least as many
 * racks as replicas, a rack has at most one replica of each partition, so it is full at `partitions`. With fewer racks,
 * it has at least one of each, so it is filled up to `partitions` even above the common level.
 *
 * Shares are whole numbers: the exact share, rounded down or up. Members that already own more than the lower number
 * are rounded up first, so that nothing moves because of a fraction.
 *
 * Invariants: the shares add up to partitions times replicas; no share exceeds `partitions`; the sum of a rack stays
 * within its limit. Hence a placement with exactly these loads exists (see `SlotAssignment.deal`).
 */
function sharesOf(group: Group, owned: readonly number[]): number[] {
  const exact = exactShares(group);
  const rackShares = group.racks.map((rack) => withinRack(group, sumOf(rack.map((member) => exact[member] as number))));
  const rackOwned = group.racks.map((rack) => sumOf(rack.map((member) => owned[member] as number)));
  const rackTotals = rounded(rackShares, rackOwned, group.partitions * group.replicas);
  const shares = new Array<number>(exact.length).fill(0);
  for (const [number, rack] of group.racks.entries()) {
    const wholes = rounded(
      rack.map((member) => exact[member] as number),
      rack.map((member) => owned[member] as number),
      rackTotals[number] as number,
    );
    for (const [index, member] of rack.entries()) shares[member] = wholes[index] as number;
  }
  return shares;
}

function exactShares(group: Group): number[] {
  const { partitions, replicas, capacities, racks } = group;
  const highest = partitions / Math.min(...capacities);
  const share = (member: number, level: number) => Math.min(partitions, level * (capacities[member] as number));
  const volume = (rack: readonly number[], level: number) => sumOf(rack.map((member) => share(member, level)));
  const common = levelFor(partitions * replicas, highest, (level) =>
    sumOf(racks.map((rack) => withinRack(group, volume(rack, level)))),
  );
  const exact = new Array<number>(capacities.length).fill(0);
  for (const rack of racks) {
    const total = withinRack(group, volume(rack, common));
    const level = levelFor(total, highest, (tried) => volume(rack, tried));
    for (const member of rack) exact[member] = snapped(share(member, level));
  }
  return exact;
}

/** The load of a rack, limited by the rule that the replicas of a partition are in as many racks as possible. */
function withinRack(group: Group, load: number): number {
  const isSpread = group.replicas <= group.racks.length;
  return snapped(isSpread ? Math.min(group.partitions, load) : Math.max(group.partitions, load));
}

/** Binary search: the lowest level at which the volume reaches the total. The volume never falls as the level rises. */
function levelFor(total: number, highest: number, volume: (level: number) => number): number {
  let low = 0;
  let high = highest;
  for (;;) {
    const middle = (low + high) / 2;
    if (middle <= low || middle >= high) return high;
    if (volume(middle) < total) low = middle;
    else high = middle;
  }
}

/** Rounds each share down or up, so that they add up to the total. */
function rounded(shares: readonly number[], owned: readonly number[], total: number): number[] {
  const wholes = shares.map(Math.floor);
  const ownsMore = (index: number) => ((owned[index] as number) > (wholes[index] as number) ? 1 : 0);
  const fraction = (index: number) => (shares[index] as number) - (wholes[index] as number);
  const fractional = shares.flatMap((_, index) => (fraction(index) > 0 ? [index] : []));
  fractional.sort((a, b) => ownsMore(b) - ownsMore(a) || fraction(b) - fraction(a) || a - b);
  const missing = total - sumOf(wholes);
  assert(missing >= 0 && missing <= fractional.length, "shares can be rounded to their total");
  for (const index of fractional.slice(0, missing)) wholes[index] = (wholes[index] as number) + 1;
  return wholes;
}

function snapped(share: number): number {
  const whole = Math.round(share);
  return Math.abs(share - whole) < WHOLE ? whole : share;
}

interface Located {
  readonly rack: string;
  readonly datacenter: string;
  readonly capacity: number;
}

/** The replicas in each datacenter, in order of names. */
export function byDatacenter(replication: Readonly<Record<string, number>>): [datacenter: string, replicas: number][] {
  return Object.entries(replication).sort(([a], [b]) => (a < b ? -1 : 1));
}

/** The number of replicas for each datacenter; an undefined name means all members. */
function quotasOf(replication: Replication): [datacenter: string | undefined, replicas: number][] {
  return typeof replication === "number" ? [[undefined, replication]] : byDatacenter(replication);
}

/** Why this replication is impossible with these members, or undefined if it is possible. */
export function refusalOfReplication(members: readonly Located[], replication: Replication): string | undefined {
  const quotas = quotasOf(replication);
  if (quotas.length === 0) return "a replication by datacenter names at least one datacenter";
  for (const [datacenter, replicas] of quotas) {
    const where = datacenter === undefined ? "" : ` in datacenter ${datacenter}`;
    const isCount = Number.isInteger(replicas) && replicas >= 1;
    if (!isCount) return `the number of replicas${where} is at least 1, not ${replicas}`;
    const { length } = presentIn(members, datacenter);
    if (length === 0 && datacenter !== undefined) return `no member is in datacenter ${datacenter}`;
    if (length < replicas) return `${replicas} replicas${where} need ${replicas} members, and there are ${length}`;
  }
  return undefined;
}

/**
 * The replicas of each partition. Without previous ones it makes a first placement, and otherwise it moves as few as it
 * can.
 */
export function place(
  members: readonly Located[],
  replication: Replication,
  partitions: number,
  previous: ReplicaTable | undefined,
  random: Random,
): number[][] {
  const replicaNodes = Array.from({ length: partitions }, (): number[] => []);
  for (const [datacenter, replicas] of quotasOf(replication)) {
    const present = presentIn(members, datacenter);
    const group = groupOf(
      present.map((index) => members[index] as Located),
      replicas,
      partitions,
    );
    const localOf = new Map(present.map((index, local) => [index, local]));
    const before = previous?.map((row) => row.flatMap((index) => localOf.get(index) ?? []));
    const slots = slotsOf(group, before, random);
    for (let slot = 0; slot < slots.count; slot++) {
      replicaNodes[Math.floor(slot / replicas)]?.push(present[slots.member(slot)] as number);
    }
  }
  return replicaNodes;
}

/** The members of a datacenter, or all of them, as indexes. */
function presentIn(members: readonly Located[], datacenter: string | undefined): number[] {
  const all = [...members.keys()];
  return datacenter === undefined ? all : all.filter((index) => members[index]?.datacenter === datacenter);
}

function groupOf(members: readonly Located[], replicas: number, partitions: number): Group {
  const numbers = new Map<string, number>();
  const racks: number[][] = [];
  const rackOf = members.map(({ datacenter, rack }, member) => {
    const name = JSON.stringify([datacenter, rack]);
    const number = numbers.getOrInsertComputed(name, () => racks.push([]) - 1);
    racks[number]?.push(member);
    return number;
  });
  return { partitions, replicas, capacities: members.map((member) => member.capacity), rackOf, racks };
}

function slotsOf(group: Group, before: ReplicaTable | undefined, random: Random): SlotAssignment {
  const slots = new SlotAssignment(group);
  const owned = group.capacities.map(() => 0);
  for (const row of before ?? []) for (const member of row) owned[member] = (owned[member] as number) + 1;
  const shares = sharesOf(group, owned);
  if (before === undefined) {
    slots.deal(shares);
    slots.mix(random);
  } else {
    slots.keep(before, shares, owned);
    rebalance(slots, shares, before, random);
  }
  return slots;
}

/**
 * The most by which the leads of two replicas of a partition may differ. The lead of a member is the number of
 * partitions in which it comes first, minus its fair part.
 */
const LEAD_MAX = 1 + 1e-9;

/**
 * Puts the replicas of each partition into the order in which coordinators prefer them (Dynamo's preference list).
 *
 * Coordinators use the first replica first. So every member is first in its fair part of the partitions that it owns.
 * Previous replicas stay before new ones, which have yet to receive the partition, as far as that balance allows.
 */
export function inPreferenceOrder(
  replicas: ReplicaTable,
  members: number,
  previous: ReplicaTable | undefined,
  random: Random,
): ReplicaTable {
  const rows = replicas.map((row, partition) => {
    const before = previous?.[partition];
    if (before === undefined) return shuffled(random, row);
    return [...before.filter((member) => row.includes(member)), ...row.filter((member) => !before.includes(member))];
  });
  balanceFirst(rows, members);
  return rows;
}

/**
 * Puts another replica first while this brings both nearer to their fair parts. It ends, because each swap lowers the
 * sum of the squared leads.
 */
function balanceFirst(rows: number[][], members: number): void {
  const lead = new Float64Array(members);
  for (const row of rows) {
    for (const member of row) lead[member] = (lead[member] as number) - 1 / row.length;
    lead[row[0] as number] = (lead[row[0] as number] as number) + 1;
  }
  for (let isBalanced = false; !isBalanced;) {
    isBalanced = true;
    for (const row of rows) {
      const first = row[0] as number;
      let least = 0;
      for (let at = 1; at < row.length; at++) {
        if ((lead[row[at] as number] as number) < (lead[row[least] as number] as number)) least = at;
      }
      const successor = row[least] as number;
      if ((lead[first] as number) - (lead[successor] as number) <= LEAD_MAX) continue;
      row.splice(least, 1);
      row.unshift(successor);
      lead[first] = (lead[first] as number) - 1;
      lead[successor] = (lead[successor] as number) + 1;
      isBalanced = false;
    }
  }
}
