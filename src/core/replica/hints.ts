/**
 * The hint store keeps states for replicas that could not store them (hinted handoff, Dynamo 4.6).
 *
 * Reads never see a hint, only the level ANY counts it, and it is sent only to its *target* replica. There is one hint
 * for each target and record: the merge of all writes that the target has missed. The age, bytes and number of hints
 * are limited, for each target and in all. Beyond a limit, the target gets the writes by anti-entropy when it is back.
 *
 * A hint counts as kept when it is durable. A disk failure costs hints, never writes. After a crash the stored hints
 * are found again (hint-index.ts).
 */

import { bytesToMapKey, equalBytes, MalformedBytes } from "../../util/bytes.js";
import { each } from "../../util/each.js";
import type { AnyLattice } from "../crdt/registry.js";
import { hintBatchSize, type StepSize } from "../jobs/step-size.js";
import { type NodeId, StorageDamage } from "../ports.js";
import type { Entry } from "../rpc/messages.js";
import type { EntryAges } from "./entry-age.js";
import {
  type Bounds,
  encodeHint,
  findHints,
  type Hint,
  type HintCounts,
  HintIndex,
  hintKey,
  hintOfRecord,
  type KeptHint,
  type SearchDeps,
  type SentHint,
  storageKeyOfHint,
} from "./hint-index.js";
import type { HybridClock } from "./hybrid-clock.js";
import { ownsAt } from "./readiness.js";
import { bucketIn, isStorageKey } from "./storage-keys.js";

export interface HintDeps extends SearchDeps {
  readonly latticeOf: (bucket: string) => AnyLattice;
  /** Why a bucket cannot be used now: a running node takes it for another type; undefined when it can. */
  readonly bucketRefusal: (bucket: string) => string | undefined;
  /** Whether a record is of a dropped bucket, so that its hint counts as kept without being stored. */
  readonly isForgotten?: (storageKey: Uint8Array) => boolean;
  /** Whether this node is outside the datacenters of a record's bucket. It still delivers the hints that it has. */
  readonly isForeign?: (storageKey: Uint8Array) => boolean;
  readonly hybridClock: Pick<HybridClock, "observe">;
  readonly entryAges: EntryAges;
  readonly isAlive: (node: NodeId) => boolean;
}

/** Why a hint is not kept. */
type Refusal = "age" | "bytes" | "count" | "busy" | "disk" | "malformed" | "foreign";

/** How many hints may expire in one turn. */
const EXPIRED_PER_TURN = 1024;
/** All hints together may take this many times the limit for one target. */
const FULL_REPLICAS_MAX = 4;

/** What the hint store tells hint delivery and flushes. */
export interface HintListener {
  /** Called when the hints of earlier processes were found. */
  onLoaded(): void;
  /** Called when there is a durable hint for this replica. */
  onKept(target: NodeId): void;
  /** Called when a hint is back because the disk has failed to delete it. */
  onRestored(): void;
  /** Called when the writes `first` to `next` - 1 of a hint were delivered or dropped. */
  onRemoved(first: number, next: number): void;
}

export class HintStore {
  private readonly indexes = new Map<NodeId, HintIndex>();
  private writes = 0;
  private pendingBytes = 0;
  /** The hints that were removed while `load` runs, and which it must not bring back. Undefined after loading. */
  private removedWhileLoading: Set<string> | undefined = new Set();

  constructor(
    private readonly deps: HintDeps,
    private readonly listener: HintListener,
  ) {}

  /** Finds the hints that were stored before this node started. */
  load(): void {
    findHints(this.deps, (found) => {
      for (const [target, hints] of found) {
        this.indexOf(target).addFound(
          hints.filter(({ mapKey }) => !this.removedWhileLoading?.has(`${target} ${mapKey}`)),
        );
        this.gauge(target);
        this.expire(target);
        this.listener.onKept(target);
      }
      this.removedWhileLoading = undefined;
      this.listener.onLoaded();
    });
  }

  /** The number of hints, and the number of the last write in them. */
  get progress(): { readonly hints: number; readonly lastWrite: number } {
    const hints = this.indexes.values().reduce((sum, { count }) => sum + count, 0);
    return { hints, lastWrite: this.writes };
  }

  /** The replicas that have hints, or whose hints have expired. */
  counts(): HintCounts[] {
    const counts: HintCounts[] = [];
    for (const [node, { count, bytes, oldest, hasExpired }] of this.indexes) {
      const oldestAgeMs = oldest === undefined ? undefined : this.ageMs(oldest);
      if (count > 0 || hasExpired) counts.push({ node, hints: count, bytes, hasExpired, oldestAgeMs });
    }
    return counts;
  }

  /** Keeps each state for a replica. `onDone` says which of them are durable. */
  keep(target: NodeId, entries: readonly Entry[], onDone: (kept: boolean[]) => void): void {
    const { meter } = this.deps.world;
    const keepOne = (entry: Entry, onKept: (isKept: boolean) => void) =>
      this.keepEntry(target, entry, (refusal) => {
        if (refusal === undefined) meter.count("murmur_hints_kept_total");
        else meter.count("murmur_hints_refused_total", { reason: refusal });
        onKept(refusal === undefined);
      });
    each(entries, keepOne, onDone);
  }

  /** The oldest durable hints for a replica, as many as fit into one message, without the first `passed`. */
  oldest(target: NodeId, passed = 0, size: StepSize = hintBatchSize(this.deps.limits)): SentHint[] {
    const sent: SentHint[] = [];
    let bytes = 0;
    for (const hint of this.indexOf(target).first(size.rowsMax, passed)) {
      if (sent.length > 0 && bytes + hint.bytes > size.bytesMax) break;
      const each = this.read(target, hint);
      if (each === undefined) continue;
      sent.push(each);
      bytes += hint.bytes;
    }
    return sent;
  }

  /** Whether the hints from before this node's start have been found. */
  get isLoaded(): boolean {
    return this.removedWhileLoading === undefined;
  }

  /** Walks over all hints, which may change meanwhile. A hint is read from disk only when `read` is called. */
  *walk(): Generator<{ target: NodeId; storageKey: Uint8Array; read: () => SentHint | undefined }> {
    for (const [target, index] of this.indexes) {
      for (const hint of index.first(Number.POSITIVE_INFINITY, 0)) {
        yield { target, storageKey: storageKeyOfHint(hint), read: () => this.read(target, hint) };
      }
    }
  }

  /** Whether any hint is of the bucket with this stored name; undefined while the hints are still being loaded. */
  hasBucket(bucket: string, ignoredTargets: readonly NodeId[] = []): boolean | undefined {
    const counted = this.walk().filter(({ target }) => !ignoredTargets.includes(target));
    if (counted.some(({ storageKey }) => bucketIn(storageKey) === bucket)) return true;
    return this.isLoaded ? false : undefined;
  }

  /** Removes a hint that its target has stored or will never accept, unless another write was merged into it since. */
  onDelivered(target: NodeId, { hint, record, isNewest }: SentHint): void {
    const index = this.indexOf(target);
    const present = index.get(hint.mapKey);
    if (present === undefined) return;

    const latest = this.latest(hintKey(target, storageKeyOfHint(hint)));
    // An indexed hint is always stored, so undefined means that it cannot be read any more.
    if (latest === undefined || equalBytes(latest, record)) this.remove(target, present);
    else if (isNewest && present.first <= hint.last) {
      index.set({ ...present, first: hint.last + 1 });
      this.listener.onRemoved(present.first, hint.last + 1);
    }
  }

  /** Removes hints that are too old or above a limit. Returns false if there are more to remove. */
  expire(target: NodeId): boolean {
    const { limits, isAlive, world, entryAges } = this.deps;
    const index = this.indexOf(target);
    for (let left = EXPIRED_PER_TURN; left > 0; left--) {
      const { oldest } = index;
      if (oldest === undefined) return true;

      // While this node's clock is off, ages may be wrong, and a removed hint cannot be restored.
      const isOld = !entryAges.isClockOff && this.ageMs(oldest) > limits.hintAgeMsMax;
      if (!isOld && !index.isOver(limits)) return true;

      if (isOld) index.hasExpired = !isAlive(target);
      this.remove(target, oldest);
      if (isOld) world.meter.count("murmur_hints_expired_total");
      else world.meter.count("murmur_hints_dropped_total", { reason: "bound" });
    }
    return false;
  }

  /** Notes that a target is back, so that hints are kept for it again. */
  onUp(target: NodeId): void {
    this.indexOf(target).hasExpired = false;
  }

  private keepEntry(target: NodeId, entry: Entry, onDone: (refusal?: Refusal) => void): void {
    const { latticeOf, bucketRefusal, entryAges, hybridClock, ownership } = this.deps;
    const { storageKey, state, createdAtUs } = entry;
    if (target === ownership.self || !isStorageKey(storageKey) || !ownsAt(ownership, storageKey, target))
      return onDone("malformed");
    // A coordinator of the previous release asks any node, and so may one that has not heard of a change of the layout.
    if (this.deps.isForeign?.(storageKey)) return onDone("foreign");
    if (entryAges.refuses(createdAtUs)) return onDone("age");
    const bucket = bucketIn(storageKey);
    if (this.deps.isForgotten?.(storageKey)) return onDone();
    if (bucketRefusal(bucket) !== undefined) return onDone("busy");

    const lattice = latticeOf(bucket);
    try {
      hybridClock.observe(lattice.lastStamp(lattice.decode(state)));
      this.join(target, storageKey, { state, createdAtUs }, onDone);
    } catch (error) {
      if (!(error instanceof MalformedBytes)) throw error;
      onDone("malformed");
    }
  }

  private join(target: NodeId, storageKey: Uint8Array, added: KeptHint, onDone: (refusal?: Refusal) => void): void {
    const present = this.stored(hintKey(target, storageKey));
    if (present === undefined) return this.commit(target, storageKey, added, onDone);

    const lattice = this.deps.latticeOf(bucketIn(storageKey));
    const before = lattice.decode(present.state);
    const incoming = lattice.decode(added.state);
    const merged = lattice.merge(before, incoming);
    if (merged === before) {
      // Nothing is new, but the commit of the hint that already contains this state may still be pending.
      this.deps.world.storage.commit([], (error) => onDone(error === undefined ? undefined : "disk"));
      return;
    }

    // A state that replaces the older one completely also brings its own age.
    if (merged === incoming) return this.commit(target, storageKey, added, onDone);
    const createdAtUs = Math.min(present.createdAtUs, added.createdAtUs);
    this.commit(target, storageKey, { createdAtUs, state: lattice.encode(merged) }, onDone);
  }

  private commit(target: NodeId, storageKey: Uint8Array, hint: KeptHint, onDone: (refusal?: Refusal) => void): void {
    const key = hintKey(target, storageKey);
    const mapKey = bytesToMapKey(storageKey);
    const record = encodeHint(key, hint);
    const index = this.indexOf(target);
    const before = index.get(mapKey);

    const bytes = storageKey.length + record.length;
    const refusal = this.hintRefusal(target, before, bytes);
    if (refusal !== undefined) return onDone(refusal);
    const addedBytes = before === undefined ? key.length + record.length : bytes - before.bytes;
    if (!this.deps.world.storage.claimRoom(addedBytes)) return onDone("disk");

    const last = ++this.writes;
    index.set({ mapKey, createdAtUs: hint.createdAtUs, bytes, first: before?.first ?? last, last });
    this.gauge(target);

    this.pendingBytes += bytes;
    this.deps.world.storage.commit([{ key, value: record }], (error) => {
      this.pendingBytes -= bytes;
      if (error === undefined) this.listener.onKept(target);
      else this.restore(target, mapKey);
      onDone(error === undefined ? undefined : "disk");
    });
  }

  private hintRefusal(target: NodeId, before: Hint | undefined, bytes: number): Refusal | undefined {
    const { limits } = this.deps;
    const index = this.indexOf(target);
    if (index.hasExpired) return "age";
    const bound = index.boundAt(before, bytes, this.boundsFor(index));
    if (bound !== undefined) return bound;
    return this.pendingBytes + bytes > limits.hintBytesPendingMax ? "busy" : undefined;
  }

  /** The limits for one replica, as far as the hints for the others leave room. */
  private boundsFor(own: HintIndex): Bounds {
    const { hintRowsMax, hintBytesMax } = this.deps.limits;
    let records = FULL_REPLICAS_MAX * hintRowsMax;
    let bytes = FULL_REPLICAS_MAX * hintBytesMax;
    for (const index of this.indexes.values()) {
      if (index === own) continue;
      records -= index.count;
      bytes -= index.bytes;
    }
    return { hintRowsMax: Math.min(hintRowsMax, records), hintBytesMax: Math.min(hintBytesMax, bytes) };
  }

  private remove(target: NodeId, hint: Hint): void {
    const onLeft = this.indexOf(target).leave(hint);
    this.removedWhileLoading?.add(`${target} ${hint.mapKey}`);
    this.gauge(target);
    this.listener.onRemoved(hint.first, this.writes + 1);
    this.deps.world.storage.commit([{ key: hintKey(target, storageKeyOfHint(hint)), value: undefined }], (error) => {
      onLeft();
      if (error !== undefined) this.restore(target, hint.mapKey);
    });
  }

  /** After a failed commit, sets the index to what is stored. */
  private restore(target: NodeId, mapKey: string): void {
    const index = this.indexOf(target);
    const before = index.get(mapKey);
    const key = hintKey(target, storageKeyOfHint({ mapKey }));
    const stored = this.stored(key);
    if (stored === undefined) {
      index.delete(mapKey);
      if (before !== undefined) this.listener.onRemoved(before.first, this.writes + 1);
    } else {
      const first = before?.first ?? ++this.writes;
      const bytes = mapKey.length + encodeHint(key, stored).length;
      index.set({ mapKey, createdAtUs: stored.createdAtUs, bytes, first, last: before?.last ?? first });
      this.listener.onKept(target);
      if (before === undefined) this.listener.onRestored();
    }
    this.gauge(target);
  }

  private read(target: NodeId, hint: Hint): SentHint | undefined {
    const storageKey = storageKeyOfHint(hint);
    const key = hintKey(target, storageKey);
    try {
      const record = this.deps.world.storage.durable(key);
      // The hint's first commit is still pending.
      if (record === undefined) return undefined;

      const latest = this.latest(key);
      const isNewest = latest !== undefined && equalBytes(latest, record);
      return { hint, entry: { storageKey, ...hintOfRecord(key, record) }, record, isNewest };
    } catch (error) {
      if (!(error instanceof StorageDamage)) throw error;
      this.countDamaged();
      this.remove(target, hint);
      return undefined;
    }
  }

  /** The latest stored hint; undefined if there is none, or if it is damaged. */
  private stored(key: Uint8Array): KeptHint | undefined {
    const record = this.latest(key);
    try {
      return record === undefined ? undefined : hintOfRecord(key, record);
    } catch (error) {
      if (!(error instanceof StorageDamage)) throw error;
      this.countDamaged();
      return undefined;
    }
  }

  private latest(key: Uint8Array): Uint8Array | undefined {
    try {
      return this.deps.world.storage.latest(key);
    } catch (error) {
      if (!(error instanceof StorageDamage)) throw error;
      this.countDamaged();
      return undefined;
    }
  }

  private ageMs({ createdAtUs }: Hint): number {
    return Math.max(0, (this.deps.entryAges.nowUs() - createdAtUs) / 1000);
  }

  private indexOf(target: NodeId): HintIndex {
    return this.indexes.getOrInsertComputed(target, () => new HintIndex());
  }

  private gauge(target: NodeId): void {
    this.deps.world.meter.gauge("murmur_hints_pending", this.indexOf(target).count, { target });
  }

  private countDamaged(): void {
    this.deps.world.meter.count("murmur_hints_dropped_total", { reason: "damaged" });
  }
}
