/**
 * The cache of large collections. It lets a read of one element cost the same at any size: a node reads, verifies and
 * indexes a state once, and not for each request. A row has up to two states here:
 *
 * - The *recent* state is the last one that this node has met, as a replica or as a coordinator. It is used only in place
 *   of equal bytes or an equal digest, so it cannot become stale.
 * - The *durable* state was read from this node's disk or committed to it, and stands in for the disk. Only reads of
 *   parts use it. Writes, repair and feeds read the disk, so that memory hides no damage from them.
 */

import { asBuffer, bytesToMapKey, equalBytes } from "../../util/bytes.js";
import { DIGEST_BYTES } from "../../util/hash.js";
import { memorySizeOf } from "../../util/memory-size.js";
import { KIB, MIB, MINUTE_MS } from "../config/limit.js";
import { StateInBytes } from "../crdt/partial-decoding.js";
import type { AnyLattice } from "../crdt/registry.js";
import type { Clock } from "../ports.js";
import type { TreeWatcher } from "./merkle/tree.js";
import { bucketOfRow, digestOfRecord, rowDigest } from "./rows.js";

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

  /** The digest of the record that has this state. `row` is the state's own row. */
  digestIn(row: Uint8Array): Uint8Array {
    this.knownDigest ??= rowDigest(row, this.value.bytes).slice();
    return this.knownDigest;
  }
}

interface CachedRow {
  readonly lattice: AnyLattice;
  readonly recent: CachedState;
  readonly durable?: CachedState | undefined;
  readonly verifiedMs: number;
}

export class CollectionCache implements TreeWatcher {
  /** The least recently used row comes first. */
  private readonly rows = new Map<string, CachedRow>();
  usedBytes = 0;

  constructor(
    private readonly clock: Pick<Clock, "nowMs">,
    private readonly latticeOf: (bucket: string) => AnyLattice,
    readonly bounds: CacheBounds = BOUNDS,
  ) {}

  /** Wraps a state of a row. A large collection is decoded only once for all callers that have the same bytes. */
  stateOf(row: Uint8Array, lattice: AnyLattice, bytes: Uint8Array | undefined): StateInBytes<unknown> {
    if (bytes === undefined || !this.isCacheable(lattice, bytes)) return StateInBytes.of(lattice, bytes);
    const cached = this.use(row, lattice);
    const known = stateWith(cached, bytes);
    if (known !== undefined) return known.value;

    const recent = this.newState(bytesToMapKey(row), lattice, bytes);
    this.put(row, { verifiedMs: 0, ...cached, lattice, recent });
    return recent.value;
  }

  /** Caches and decodes a new state, if it is a large collection. */
  prepare(row: Uint8Array, lattice: AnyLattice, bytes: Uint8Array): void {
    if (this.isCacheable(lattice, bytes)) void this.stateOf(row, lattice, bytes).state;
  }

  /** The state that the replicas of a row probably have. */
  expected(row: Uint8Array): CachedState | undefined {
    const cached = this.use(row);
    return cached?.durable ?? cached?.recent;
  }

  /** The state that this node's disk has. */
  durable(row: Uint8Array): CachedState | undefined {
    const cached = this.use(row);
    return cached && this.clock.nowMs() - cached.verifiedMs < VERIFY_AFTER_MS ? cached.durable : undefined;
  }

  /** Notes what the disk has just returned for a row. Undefined means that the row is absent or damaged. */
  onRead(row: Uint8Array, bytes: Uint8Array | undefined): void {
    const lattice = this.latticeOf(bucketOfRow(row));
    if (bytes === undefined || !this.isCacheable(lattice, bytes)) return this.forget(row);
    const durable = stateWith(this.use(row), bytes) ?? this.newState(bytesToMapKey(row), lattice, bytes);
    this.put(row, { lattice, recent: durable, durable, verifiedMs: this.clock.nowMs() });
  }

  onChange(row: Uint8Array, _before: Uint8Array | undefined, after: Uint8Array | undefined): void {
    if (after === undefined) return this.forget(row);
    const cached = this.use(row);
    if (cached === undefined) return;
    const durable = stateWith(cached, after.subarray(DIGEST_BYTES));
    durable?.takeDigestOf(after);
    this.put(row, { ...cached, durable, verifiedMs: this.clock.nowMs() });
  }

  /** Empties the cache, because rows were lost or replaced in ways that `onChange` does not report. */
  onInvalid(): void {
    this.rows.clear();
    this.usedBytes = 0;
  }

  forget(row: Uint8Array): void {
    if (this.rows.size > 0) this.remove(bytesToMapKey(row));
  }

  /** The durable states with their rows. The simulator compares them with the disk. */
  durableStates(): (readonly [row: Uint8Array, state: Uint8Array])[] {
    return [...this.rows].flatMap(([name, { durable }]) =>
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
    return state;
  }

  /** A state is decoded by those who use it, possibly after it has left the cache. */
  private onGrown(name: string, state: CachedState, bytes: number): void {
    const cached = this.rows.get(name);
    if (cached === undefined || (cached.recent !== state && cached.durable !== state)) return;
    state.memoryBytes += bytes;
    this.usedBytes += bytes;
    // A row that cannot stay must not push out all others first.
    if (memoryOf(cached) > this.bounds.bytesMax) this.remove(name);
    this.evict();
  }

  /** Looks up a row, and makes it the last one to be evicted. */
  private use(row: Uint8Array, lattice?: AnyLattice): CachedRow | undefined {
    if (this.rows.size === 0) return undefined;
    const name = bytesToMapKey(row);
    const cached = this.rows.get(name);
    if (cached === undefined) return undefined;

    this.remove(name);
    // The cluster log may have given the bucket another type since.
    if (cached.lattice !== (lattice ?? this.latticeOf(bucketOfRow(row)))) return undefined;
    this.add(name, cached);
    return cached;
  }

  private put(row: Uint8Array, cached: CachedRow): void {
    this.forget(row);
    this.add(bytesToMapKey(row), cached);
    this.evict();
  }

  private evict(): void {
    for (const oldest of this.rows.keys()) {
      if (this.usedBytes <= this.bounds.bytesMax) break;
      this.remove(oldest);
    }
  }

  private add(name: string, cached: CachedRow): void {
    this.rows.set(name, cached);
    this.usedBytes += memoryOf(cached);
  }

  private remove(name: string): void {
    const cached = this.rows.get(name);
    if (cached === undefined) return;
    this.rows.delete(name);
    this.usedBytes -= memoryOf(cached);
  }
}

function stateWith(cached: CachedRow | undefined, bytes: Uint8Array): CachedState | undefined {
  const states = [cached?.durable, cached?.recent];
  // To compare the contents takes linear time, so the very same bytes are looked for first.
  const same = states.find((state) => state?.value.bytes === bytes);
  return same ?? states.find((state) => state && equalBytes(state.value.bytes, bytes));
}

function memoryOf({ recent, durable = recent }: CachedRow): number {
  return recent.memoryBytes + (durable === recent ? 0 : durable.memoryBytes);
}
