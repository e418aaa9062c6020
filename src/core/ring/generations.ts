/**
 * The generations of buckets. After a drop, the records of `orders` get a new *stored name*, such as `orders#12`, which
 * no client can write. So a late hint, a returning disk or a slow purge of the dropped records never meets a new one.
 *
 * Clients, the cluster file and the cluster log use public names. All parts behind `Node` use stored names.
 * A generation is *present*, then *closed* if it was agreed, and then *forgotten*: see cluster-log/drop.ts.
 */

/** The present generation of a name. */
export interface Generation {
  /** The topology version at which it began, which is the number in its stored name. */
  readonly step: number;
  /** No version in an earlier, agreed generation exceeds this time. */
  readonly aboveUs?: number | undefined;
  /** Set if the name never had records without a number. They are then known as dropped even without this entry. */
  readonly isDisposable?: true | undefined;
  /** Set if the bucket was only emptied, so that it needs neither a line nor a creation to go on. */
  readonly isEmptied?: true | undefined;
}

/** A dropped generation in which the outcomes of transactions may still lie. */
export interface Closed {
  readonly placement: number;
  /** Whether `Generation.aboveUs` covers its versions. */
  readonly isFenced: boolean;
}

export interface Drops {
  /** By public name, the oldest first. A bucket without an entry is stored under its public name. */
  readonly generations: ReadonlyMap<string, Generation>;
  /** By stored name. */
  readonly closed: ReadonlyMap<string, Closed>;
}

interface WithDrops {
  readonly step: number;
  readonly drops?: Drops | undefined;
}

const SEPARATOR = "#";

export function storedNameOf(drops: Drops | undefined, bucket: string): string {
  const generation = drops?.generations.get(bucket);
  return generation === undefined ? bucket : bucket + SEPARATOR + generation.step;
}

/** Whether a name no longer gets the default settings: it is a bucket only while it is declared or created. */
export function needsDefinition(drops: Drops | undefined, bucket: string): boolean {
  const generation = drops?.generations.get(bucket);
  return generation !== undefined && !generation.isEmptied;
}

export function publicNameOf(stored: string): string {
  const end = stored.indexOf(SEPARATOR);
  return end < 0 ? stored : stored.slice(0, end);
}

/** Whether a generation is closed or forgotten. One that began after this topology is neither. */
export function isDropped({ step: topologyVersion, drops }: WithDrops, stored: string): boolean {
  if (drops === undefined) return false;
  const bucket = publicNameOf(stored);
  const present = drops.generations.get(bucket);
  if (bucket === stored) return present !== undefined;
  const began = Number(stored.slice(bucket.length + 1));
  return began <= topologyVersion && began !== present?.step;
}

/** The topology version at which a generation began; undefined for the one that has no number. */
export function firstVersionOfGeneration(stored: string): number | undefined {
  const end = stored.indexOf(SEPARATOR);
  return end < 0 ? undefined : Number(stored.slice(end + 1));
}

/** Whether a numbered generation is neither present nor dropped: it began after this topology, or in a lost log. */
export function isUnknownGeneration(topology: WithDrops, stored: string): boolean {
  const bucket = publicNameOf(stored);
  return bucket !== stored && stored !== storedNameOf(topology.drops, bucket) && !isDropped(topology, stored);
}

/** Whether nothing depends on the records of a generation any more. */
export function isForgotten(topology: WithDrops, stored: string): boolean {
  return isDropped(topology, stored) && topology.drops?.closed.has(stored) !== true;
}

/** The time that the versions of an agreed bucket must exceed, so that its fencing tokens rise across drops. */
export function versionsAboveUs(drops: Drops | undefined, stored: string): number {
  return drops?.generations.get(publicNameOf(stored))?.aboveUs ?? 0;
}

/** Whether `versionsAboveUs` does not cover all earlier generations of a bucket yet. */
export function awaitsFence(drops: Drops | undefined, bucket: string): boolean {
  if (drops === undefined || !drops.generations.has(bucket)) return false;
  for (const [stored, { isFenced }] of drops.closed) if (!isFenced && publicNameOf(stored) === bucket) return true;
  return false;
}
