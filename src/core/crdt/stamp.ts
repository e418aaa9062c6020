/**
 * Stamps: the time and the actor of a change.
 *
 * The time is a reading of a hybrid logical clock in microseconds (Kulkarni et al., 2014, as one integer: next =
 * max(last + 1, wall)). The actor is the id of one incarnation of a node's store: eight random bytes, which are
 * replaced whenever the store may have lost part of its past. So no node uses a stamp twice. Only stamps that clients
 * choose may repeat. Stamps are totally ordered. A stored stamp is only compared and kept: it is never checked against
 * a clock.
 */
import type { Reader, Writer } from "../../util/bytes.js";
import { countBefore } from "../../util/sorted.js";

/** One incarnation of one node's store: 64 random bits. */
export type Actor = bigint;

export interface Stamp {
  /** Microseconds since 1970, a non-negative safe integer. */
  readonly timeUs: number;
  readonly actor: Actor;
}

/** The actor in stamps that clients choose. No node has it, so these never look like a node's own. */
export const CLIENT: Actor = 0n;

/** The total order of stamps: by time, then by actor. */
export function compareStamps(a: Stamp, b: Stamp): number {
  if (a.timeUs !== b.timeUs) return a.timeUs < b.timeUs ? -1 : 1;
  if (a.actor !== b.actor) return a.actor < b.actor ? -1 : 1;
  return 0;
}

const LAST_ACTOR: Actor = 2n ** 64n - 1n;

/** The next stamp in the total order: there is none between the two. */
export function stampAfter({ timeUs, actor }: Stamp): Stamp {
  return actor === LAST_ACTOR ? { timeUs: timeUs + 1, actor: CLIENT } : { timeUs, actor: actor + 1n };
}

/** Whether `stamp` is in a list that is in ascending order. */
export function isAmong(stamp: Stamp, ascending: readonly Stamp[]): boolean {
  const found = ascending[countBefore(ascending, (each) => compareStamps(each, stamp) < 0)];
  return found !== undefined && compareStamps(found, stamp) === 0;
}

export function writeStamp(writer: Writer, stamp: Stamp): void {
  writer.u53(stamp.timeUs).u64(stamp.actor);
}

export function readStamp(reader: Reader): Stamp {
  return { timeUs: reader.u53(), actor: actorOf(reader.u32() | 0, reader.u32() | 0) };
}

/** The actors that were read last, by their lowest bits. A cluster has few, and to make a BigInt is costly. */
const RECENT_ACTORS = Array.from({ length: 64 }, () => ({ high: 0, low: 0, actor: 0n }));

/** The actor with these two signed words. */
export function actorOf(high: number, low: number): Actor {
  const recent = RECENT_ACTORS[low & (RECENT_ACTORS.length - 1)] as (typeof RECENT_ACTORS)[number];
  if (recent.high !== high || recent.low !== low) {
    recent.high = high;
    recent.low = low;
    recent.actor = (BigInt(high >>> 0) << 32n) | BigInt(low >>> 0);
  }
  return recent.actor;
}

/** A change that has more stamps than one side of a merge knew; see idempotency.ts. */
export interface Renaming {
  /** The stamp of the change on that side, or undefined if the change was not known there. */
  readonly from: Stamp | undefined;
  /** The earliest stamp, which counts. */
  readonly to: Stamp;
  /** The stamps that were not known on that side. */
  readonly learnt: readonly Stamp[];
}

/** The clocks that make the stamps of a cluster usually differ by less. */
export const CLOCKS_DIFFER_MS = 100;

export function compareActors(a: { readonly actor: Actor }, b: { readonly actor: Actor }): number {
  return a.actor < b.actor ? -1 : a.actor > b.actor ? 1 : 0;
}
