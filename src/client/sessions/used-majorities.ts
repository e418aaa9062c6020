/**
 * The majorities that have what a session has left at a quorum: those of some datacenters, or one of all replicas
 * (core/ring/majorities.ts). A read that asks them all finds it, in whichever datacenter the session is by then.
 *
 * They are kept apart for the buckets that write at a local level and for all others. Otherwise one write of a bucket
 * at QUORUM would make the session's local buckets depend on other datacenters too. A bucket changes its kind with its
 * level, so a majority is left out of a read only if the buckets are still divided as they were when it was used.
 */

import { ALL_DATACENTERS } from "../../core/ring/majorities.js";

export interface KindOfBuckets {
  readonly isOfLocalBuckets: boolean;
  /** See `KnownReplication.division`. It is `NO_DIVISION` for what was used under several. */
  readonly division: number;
}

export interface Majority extends KindOfBuckets {
  /** A datacenter, `ALL_DATACENTERS` or `ANY_MAJORITY`. */
  readonly name: string;
}

export interface UsedMajority extends Majority {
  /** When it is forgotten, in milliseconds since 1970. */
  untilMs: number;
  division: number;
}

/** Stands for a majority that is not known, or for more than a token has room for. It is the name of no datacenter. */
export const ANY_MAJORITY = "";
export const MAJORITIES_MAX = 8;
const NO_DIVISION = 0;

/** A majority for buckets of both kinds. */
export function inAllBuckets(name: string): Majority[] {
  return [true, false].map((isOfLocalBuckets) => ({ name, isOfLocalBuckets, division: NO_DIVISION }));
}

/** What stands for these majorities if there is no room to name them. */
export function inAnyMajority(majorities: readonly UsedMajority[]): UsedMajority[] {
  const untilMs = Math.max(...majorities.map((each) => each.untilMs));
  return inAllBuckets(ANY_MAJORITY).map((each) => ({ ...each, untilMs }));
}

/** All that a session uses in a cluster without local levels, and all that a token means if it names none. */
export const USUAL_MAJORITIES: readonly Majority[] = inAllBuckets(ALL_DATACENTERS);

/** Whether a token need not name these. */
export function areUsual(majorities: readonly Majority[]): boolean {
  return majorities.length !== 1 && majorities.every(({ name }) => name === ALL_DATACENTERS);
}

export class UsedMajorities {
  private all: UsedMajority[] = [];

  constructor(private readonly wallMs: () => number) {}

  add(majorities: readonly Majority[], untilMs: number): void {
    for (const majority of majorities) {
      const known = this.entryOf(majority);
      if (known === undefined) {
        this.all.push({ ...majority, untilMs });
        continue;
      }

      if (known.division !== majority.division)
        known.division = known.untilMs > this.wallMs() ? NO_DIVISION : majority.division;
      known.untilMs = Math.max(known.untilMs, untilMs);
    }
    if (this.all.length <= MAJORITIES_MAX || this.live.length <= MAJORITIES_MAX) return;
    this.all = inAnyMajority(this.all);
  }

  /** What is remembered under the name and the kind of this majority. */
  entryOf({ name, isOfLocalBuckets }: Majority): UsedMajority | undefined {
    return this.all.find((each) => each.name === name && each.isOfLocalBuckets === isOfLocalBuckets);
  }

  /** Keeps them all for as long as a key that may be on any of them. */
  renew(nowMs: number, untilMs: number): void {
    for (const each of this.all) if (each.untilMs > nowMs) each.untilMs = Math.max(each.untilMs, untilMs);
  }

  get live(): readonly UsedMajority[] {
    const nowMs = this.wallMs();
    this.all = this.all.filter(({ untilMs }) => untilMs > nowMs);
    return this.all;
  }

  /** The names of those for one kind of buckets, or for both if the kind is not known. */
  namesFor(kind: KindOfBuckets | undefined): string[] {
    const isOfOtherKind = ({ division, isOfLocalBuckets }: Majority) =>
      division === kind?.division && isOfLocalBuckets !== kind.isOfLocalBuckets;
    return this.live.flatMap((majority) => (isOfOtherKind(majority) ? [] : majority.name));
  }
}
