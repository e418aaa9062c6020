/**
 * The cache of large collections. It lets a read of one element cost the same at any size: a node reads, verifies and
 * indexes a state once, and not for each request. A record has up to two states here:
 *
 * - The *recent* state is the last one that this node has met, as a replica or as a coordinator. It is used only in
 *   place of equal bytes or an equal digest, so it cannot become stale.
 * - The *durable* state was read from this node's disk or committed to it, and stands in for the disk. Only reads of
 *   parts use it. Writes, repair and feeds read the disk, so that memory hides no damage from them.
 *
 * A Redis collection in an agreed bucket has two other parts instead, for the same purposes (agreement/known-value.ts):
 *
 * - The *value* is the last one that this node has met as a coordinator.
 * - The *head* is the decided state on this node's disk without its value, and with the digest of that value.
 */

import { asBuffer, bytesToMapKey, equalBytes, lastingCopy } from "../../../util/bytes.js";
import { DIGEST_BYTES } from "../../../util/hash.js";
import { KIB, MIB, MINUTE_MS } from "../../config/limit.js";
import type { Content } from "../../crdt/lattice.js";
import type { OnKept } from "../../crdt/packed/packed-state.js";
import { StateInBytes } from "../../crdt/packed/partial-decoding.js";
import { IndexedJson, isCollectionJson } from "../../crdt/redis/redis-json.js";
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
 * What it keeps decoded (packed-state.ts) and its orders (redis-entries.ts) count on top of that.
 */
const MEMORY_FACTOR = 3;
/** After this time a read goes to the disk again, so that damage to a busy key need not wait for the scrubber. */
const VERIFY_AFTER_MS = MINUTE_MS;

class CachedState {
  readonly value: StateInBytes<unknown>;
  /** The estimate of its memory, which grows as parts of it are decoded. */
  memoryBytes: number;
  private knownDigest: Uint8Array | undefined;

  constructor(lattice: AnyLattice, bytes: Uint8Array, onKept: OnKept) {
    this.value = StateInBytes.forCache(lattice, asBuffer(lastingCopy(bytes)), onKept);
    this.memoryBytes = MEMORY_FACTOR * bytes.length;
  }

  takeDigestOf(record: Uint8Array): void {
    this.knownDigest = lastingCopy(digestOfRecord(record));
  }

  /** The digest of the record that has this state. `storageKey` is the state's own storage key. */
  digestIn(storageKey: Uint8Array): Uint8Array {
    this.knownDigest ??= lastingCopy(recordDigest(storageKey, this.value.bytes));
    return this.knownDigest;
  }
}

/** The value of an agreed cell. */
export interface CachedValue {
  readonly json: IndexedJson;
  readonly digest: Uint8Array;
  /** The estimate of its memory, which grows as it is ordered. */
  memoryBytes: number;
}

/** The decided state of an agreed cell. */
export interface CachedHead {
  /** The encoded state, with an empty value. */
  readonly state: Uint8Array;
  readonly valueDigest: Uint8Array;
}

/** About what a head takes beside its state. */
const HEAD_BYTES = 512;

interface CachedRecord {
  readonly lattice: AnyLattice;
  readonly recent?: CachedState | undefined;
  readonly durable?: CachedState | undefined;
  readonly value?: CachedValue | undefined;
  readonly head?: CachedHead | undefined;
  /** When the disk has last shown the durable state or the head. */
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
    return cached && this.isVerified(cached) ? cached.durable : undefined;
  }

  /** The value that the acceptors of an agreed cell probably have. */
  agreedValue(storageKey: Uint8Array): CachedValue | undefined {
    return this.use(storageKey)?.value;
  }

  /** Caches the value of an agreed cell if it is a large collection, and returns the one that its later users will get. */
  onAgreedValue(storageKey: Uint8Array, content: Content): CachedValue | undefined {
    const cached = this.use(storageKey);
    if (cached?.value !== undefined && equalBytes(cached.value.json.bytes, content.value) && isCollectionJson(content))
      return cached.value;
    if (!this.hasCacheableSize(content.value) || !isCollectionJson(content)) return void this.forget(storageKey);

    const name = bytesToMapKey(storageKey);
    const bytes = lastingCopy(content.value);
    const value: CachedValue = {
      json: new IndexedJson(bytes, cached?.value?.json, (keptBytes) => this.onGrown(name, value, keptBytes)),
      digest: valueDigestOf(storageKey, bytes),
      memoryBytes: MEMORY_FACTOR * bytes.length,
    };
    this.put(storageKey, { lattice: this.latticeOf(bucketIn(storageKey)), verifiedMs: 0, ...cached, value });
    return value;
  }

  /** The head of an agreed cell that this node's disk has, with no later state accepted. */
  head(storageKey: Uint8Array): CachedHead | undefined {
    const cached = this.use(storageKey);
    return cached && this.isVerified(cached) ? cached.head : undefined;
  }

  /** Notes a head that the disk has just shown. */
  onHeadRead(storageKey: Uint8Array, head: CachedHead): void {
    const lattice = this.latticeOf(bucketIn(storageKey));
    this.put(storageKey, { lattice, value: this.agreedValue(storageKey), head, verifiedMs: this.clock.nowMs() });
  }

  forgetHead(storageKey: Uint8Array): void {
    const cached = this.use(storageKey);
    if (cached?.head !== undefined) this.put(storageKey, { ...cached, head: undefined });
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
    this.put(storageKey, { ...cached, durable, head: undefined, verifiedMs: this.clock.nowMs() });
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

  private isVerified({ verifiedMs }: CachedRecord): boolean {
    return this.clock.nowMs() - verifiedMs < VERIFY_AFTER_MS;
  }

  private hasCacheableSize({ length }: Uint8Array): boolean {
    return length >= this.bounds.collectionBytesMin && MEMORY_FACTOR * length <= this.bounds.bytesMax;
  }

  private isCacheable({ collectionBytes }: AnyLattice, bytes: Uint8Array): boolean {
    if (collectionBytes === undefined || !this.hasCacheableSize(bytes)) return false;
    return collectionBytes(bytes) >= this.bounds.collectionBytesMin;
  }

  private newState(name: string, lattice: AnyLattice, bytes: Uint8Array): CachedState {
    const state = new CachedState(lattice, bytes, (keptBytes) => this.onGrown(name, state, keptBytes));
    state.value.resembling(this.records.get(name)?.recent?.value);
    return state;
  }

  /** A state is decoded by those who use it, possibly after it has left the cache. */
  private onGrown(name: string, state: CachedState | CachedValue, bytes: number): void {
    const cached = this.records.get(name);
    if (cached === undefined || ![cached.recent, cached.durable, cached.value].includes(state)) return;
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

function memoryOf({ recent, durable, value, head }: CachedRecord): number {
  const ofStates = (recent?.memoryBytes ?? 0) + (durable === undefined || durable === recent ? 0 : durable.memoryBytes);
  return ofStates + (value?.memoryBytes ?? 0) + (head === undefined ? 0 : HEAD_BYTES + head.state.length);
}

/** The digest by which a coordinator and an acceptor compare the value of an agreed cell. */
export function valueDigestOf(storageKey: Uint8Array, value: Uint8Array): Uint8Array {
  return lastingCopy(recordDigest(storageKey, value));
}
