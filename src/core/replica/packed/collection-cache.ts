/**
 * The cache of large collections. It lets a read of one element cost the same at any size: a node reads, verifies and
 * indexes a state once, and not for each request. A record has up to two states here:
 *
 * - The *recent* state is the last one that this node has met, as a replica or as a coordinator. It is used only in
 *   place of equal bytes or an equal digest, so it cannot become stale.
 * - The *durable* state was read from this node's disk or committed to it, and stands in for the disk. Only reads of
 *   parts use it. Writes, repair and feeds read the disk, so that memory hides no damage from them.
 */

import { asBuffer, bytesToMapKey, equalBytes } from "../../../util/bytes.js";
import { DIGEST_BYTES } from "../../../util/hash.js";
import { memorySizeOf } from "../../../util/memory-size.js";
import { KIB, MIB, MINUTE_MS } from "../../config/limit.js";
import { StateInBytes } from "../../crdt/packed/partial-decoding.js";
import type { AnyLattice } from "../../crdt/registry.js";
import type { Clock } from "../../ports.js";
import type { TreeWatcher } from "../merkle/tree.js";
import { bucketIn, digestOfRecord, recordDigest } from "../storage-keys.js";

export interface CacheBounds {
  /** Smaller collections are not cached. */
  readonly collectionBytesMin: number;
  readonly bytesMax: number;
}

const BOUNDS: CacheBounds = { collectionBytesMin: 4 * KIB, bytesMax: 96 * MIB };
/**
 * A state counts as this multiple of its bytes, because the index of short elements is up to twice as large as they are.
 * What it keeps decoded (packed-state.ts) counts on top of that.
 */
const MEMORY_FACTOR = 3;
/** After this time a read goes to the disk again, so that damage to a busy key need not wait for the scrubber. */
const VERIFY_AFTER_MS = MINUTE_MS;

class CachedState {
  readonly value: StateInBytes<unknown>;
  /** The estimate of its memory, which grows as parts of it are decoded. */
  memoryBytes: number;
  private knownDigest: Uint8Array | undefined;

  constructor(lattice: AnyLattice, bytes: Uint8Array, onKept: (decoded: unknown) => void) {
    // A view would keep its whole frame in memory.
    this.value = StateInBytes.forCache(lattice, asBuffer(new Uint8Array(bytes)), onKept);
    this.memoryBytes = MEMORY_FACTOR * bytes.length;
  }

  takeDigestOf(record: Uint8Array): void {
    this.knownDigest = new Uint8Array(digestOfRecord(record));
  }

  /** The digest of the record that has this state. `storageKey` is the state's own storage key. */
  digestIn(storageKey: Uint8Array): Uint8Array {
    this.knownDigest ??= recordDigest(storageKey, this.value.bytes).slice();
    return this.knownDigest;
  }
}

interface CachedRecord {
  readonly lattice: AnyLattice;
  readonly recent: CachedState;
  readonly durable?: CachedState | undefined;
  readonly verifiedMs: number;
}

export class CollectionCache implements TreeWatcher {
  /** The least recently used record comes first. */
  private readonly records = new Map<string, CachedRecord>();
  usedBytes = 0;

  constructor(
    private readonly clock: Pick<Clock, "nowMs">,
    private readonly latticeOf: (bucket: string) => AnyLattice,
    readonly bounds: CacheBounds = BOUNDS,
  ) {}

  /** Wraps a state of a record. A large collection is decoded only once for all callers that have the same bytes. */
  stateOf(storageKey: Uint8Array, lattice: AnyLattice, bytes: Uint8Array | undefined): StateInBytes<unknown> {
    if (bytes === undefined || !this.isCacheable(lattice, bytes)) return StateInBytes.of(lattice, bytes);
    const cached = this.use(storageKey, lattice);
    const known = stateWith(cached, bytes);
    if (known !== undefined) return known.value;

    const recent = this.newState(bytesToMapKey(storageKey), lattice, bytes);
    this.put(storageKey, { verifiedMs: 0, ...cached, lattice, recent });
    return recent.value;
  }

  /** Caches a new state if it is a large collection, and returns the one that its later users will get. */
  prepare(storageKey: Uint8Array, lattice: AnyLattice, state: StateInBytes<unknown>): StateInBytes<unknown> {
    return this.isCacheable(lattice, state.bytes) ? this.stateOf(storageKey, lattice, state.bytes) : state;
  }

  /** The state that the replicas of a record probably have. */
  expected(storageKey: Uint8Array): CachedState | undefined {
    const cached = this.use(storageKey);
    return cached?.durable ?? cached?.recent;
  }

  /** The state that this node's disk has. */
  durable(storageKey: Uint8Array): CachedState | undefined {
    const cached = this.use(storageKey);
    return cached && this.clock.nowMs() - cached.verifiedMs < VERIFY_AFTER_MS ? cached.durable : undefined;
  }

  /** Notes what the disk has just returned for a record. Undefined means that the record is absent or damaged. */
  onRead(storageKey: Uint8Array, bytes: Uint8Array | undefined): void {
    const lattice = this.latticeOf(bucketIn(storageKey));
    if (bytes === undefined || !this.isCacheable(lattice, bytes)) return this.forget(storageKey);
    const durable = stateWith(this.use(storageKey), bytes) ?? this.newState(bytesToMapKey(storageKey), lattice, bytes);
    this.put(storageKey, { lattice, recent: durable, durable, verifiedMs: this.clock.nowMs() });
  }

  onChange(storageKey: Uint8Array, _before: Uint8Array | undefined, after: Uint8Array | undefined): void {
    if (after === undefined) return this.forget(storageKey);
    const cached = this.use(storageKey);
    if (cached === undefined) return;
    const durable = stateWith(cached, after.subarray(DIGEST_BYTES));
    durable?.takeDigestOf(after);
    this.put(storageKey, { ...cached, durable, verifiedMs: this.clock.nowMs() });
  }

  /** Empties the cache, because records were lost or replaced in ways that `onChange` does not report. */
  onInvalid(): void {
    this.records.clear();
    this.usedBytes = 0;
  }

  forget(storageKey: Uint8Array): void {
    if (this.records.size > 0) this.remove(bytesToMapKey(storageKey));
  }

  /** The durable states with their storage keys. The simulator compares them with the disk. */
  durableStates(): (readonly [storageKey: Uint8Array, state: Uint8Array])[] {
    return [...this.records].flatMap(([name, { durable }]) =>
      durable ? [[Buffer.from(name, "latin1"), durable.value.bytes] as const] : [],
    );
  }

  private isCacheable({ collectionBytes }: AnyLattice, bytes: Uint8Array): boolean {
    const { collectionBytesMin, bytesMax } = this.bounds;
    if (bytes.length < collectionBytesMin || MEMORY_FACTOR * bytes.length > bytesMax) return false;
    return collectionBytes !== undefined && collectionBytes(bytes) >= collectionBytesMin;
  }

  private newState(name: string, lattice: AnyLattice, bytes: Uint8Array): CachedState {
    const state = new CachedState(lattice, bytes, (decoded) => this.onGrown(name, state, memorySizeOf(decoded)));
    state.value.resembling(this.records.get(name)?.recent.value);
    return state;
  }

  /** A state is decoded by those who use it, possibly after it has left the cache. */
  private onGrown(name: string, state: CachedState, bytes: number): void {
    const cached = this.records.get(name);
    if (cached === undefined || (cached.recent !== state && cached.durable !== state)) return;
    state.memoryBytes += bytes;
    this.usedBytes += bytes;
    // A record that cannot stay must not push out all others first.
    if (memoryOf(cached) > this.bounds.bytesMax) this.remove(name);
    this.evict();
  }

  /** Looks up a record, and makes it the last one to be evicted. */
  private use(storageKey: Uint8Array, lattice?: AnyLattice): CachedRecord | undefined {
    if (this.records.size === 0) return undefined;
    const name = bytesToMapKey(storageKey);
    const cached = this.records.get(name);
    if (cached === undefined) return undefined;

    this.remove(name);
    // The cluster log may have given the bucket another type since.
    if (cached.lattice !== (lattice ?? this.latticeOf(bucketIn(storageKey)))) return undefined;
    this.add(name, cached);
    return cached;
  }

  private put(storageKey: Uint8Array, cached: CachedRecord): void {
    this.forget(storageKey);
    this.add(bytesToMapKey(storageKey), cached);
    this.evict();
  }

  private evict(): void {
    for (const oldest of this.records.keys()) {
      if (this.usedBytes <= this.bounds.bytesMax) break;
      this.remove(oldest);
    }
  }

  private add(name: string, cached: CachedRecord): void {
    this.records.set(name, cached);
    this.usedBytes += memoryOf(cached);
  }

  private remove(name: string): void {
    const cached = this.records.get(name);
    if (cached === undefined) return;
    this.records.delete(name);
    this.usedBytes -= memoryOf(cached);
  }
}

function stateWith(cached: CachedRecord | undefined, bytes: Uint8Array): CachedState | undefined {
  const states = [cached?.durable, cached?.recent];
  // To compare the contents takes linear time, so the very same bytes are looked for first.
  const same = states.find((state) => state?.value.bytes === bytes);
  return same ?? states.find((state) => state && equalBytes(state.value.bytes, bytes));
}

function memoryOf({ recent, durable = recent }: CachedRecord): number {
  return recent.memoryBytes + (durable === recent ? 0 : durable.memoryBytes);
}
