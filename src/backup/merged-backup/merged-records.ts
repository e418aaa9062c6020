/**
 * The records of a bucket as a cluster would have them after a restore: the copies in all parts of a backup are merged,
 * cleared cells are left out, and committed transactions are completed. Only a slice of each file is in memory.
 *
 * Old records of stale parts count only if the other replicas cannot decide about them: see doubts.ts.
 *
 * In a bucket that was converted without some members, a plain state counts only if a part from after the switch has it.
 * A member that missed the conversion may have writes that the others never got: see lone-writes.ts.
 *
 * Of an agreed cell, the state with the highest ballot counts, even if only one replica has accepted it. A proposer
 * that hears all replicas chooses the same.
 */

import { written } from "../../core/agreement/agreed-rules.js";
import { type Agreed, agreed } from "../../core/crdt/agreement/agreed.js";
import { converted, isPlainRecord } from "../../core/crdt/agreement/converted.js";
import type { Lock } from "../../core/crdt/agreement/slot.js";
import type { Lattice } from "../../core/crdt/lattice.js";
import { ClearMark } from "../../core/crdt/rows/clear-mark.js";
import { compareStamps } from "../../core/crdt/stamp.js";
import type { NodeId } from "../../core/ports.js";
import { isPageKey } from "../../core/replica/agreement/page-records.js";
import {
  bucketIn,
  isSpan,
  isStorageKey,
  partitionIn,
  placementIn,
  positionAfter,
  sortIn,
  withSortKey,
} from "../../core/replica/storage-keys.js";
import { isForgotten, publicNameOf } from "../../core/ring/generations.js";
import { compareBytes, equalBytes, NO_BYTES } from "../../util/bytes.js";
import type { BackedUpBucket } from "./bucket.js";
import type { Coverage } from "./coverage.js";
import { Doubts } from "./doubts.js";
import type { Copy, OpenPart, Span } from "./part.js";

export interface MergedRecord<State = unknown> {
  readonly storageKey: Uint8Array;
  readonly state: State;
  /** The stale parts that have added to the state, because too few others could tell whether that was deleted. */
  readonly unconfirmed?: readonly OpenPart[] | undefined;
}

/** The copies of some records in their order, and the part that had them as a replica. Hints have no such part. */
interface Sequence {
  readonly rest: Iterator<Copy, undefined>;
  readonly replica?: OpenPart | undefined;
}

/** One encoded state of a record, and the `owner` of each sequence that has it. */
interface Held {
  readonly state: Uint8Array;
  readonly replicas: (OpenPart | undefined)[];
}

export class MergedRecords {
  /** The partitions in which each part was found damaged. */
  readonly damaged = new Map<OpenPart, Set<number>>();
  /** The time of the newest part. */
  readonly timeMs: number;

  /** `onLoss` is told what no part can supply. If it returns, the rest is read. */
  constructor(
    private readonly coverage: Coverage,
    private readonly bucket: BackedUpBucket,
    private readonly onLoss: (sentence: string) => void,
  ) {
    this.timeMs = Math.max(0, ...coverage.members.map(({ timeMs }) => timeMs));
  }

  /** The records with `from` <= storage key < `to`, which lie in one partition. Keys without `prefix` are not decoded. */
  *between(from: Uint8Array, to: Uint8Array, prefix?: Uint8Array): Generator<MergedRecord> {
    const { storedName, lattice } = this.bucket;
    // A mark comes before the cells of its key, so a run that begins among these has to look back.
    let mark = lattice.hasMarks && isStorageKey(from) ? this.find(withSortKey(from, NO_BYTES), lattice) : undefined;
    for (const merged of this.merge({ bucket: storedName, from, to, prefix }, lattice)) {
      const { storageKey, state } = merged;
      if (state instanceof ClearMark) mark = merged;
      else if (isPageKey(storageKey) || this.isCleared(merged, mark)) continue;
      else yield lattice.tag === agreed.tag ? { ...merged, state: this.resolved(state) } : merged;
    }
  }

  private isCleared({ storageKey, state }: MergedRecord, mark: MergedRecord | undefined): boolean {
    if (!(mark?.state instanceof ClearMark) || !isSpan(mark.storageKey, storageKey)) return false;
    return mark.state.covers(sortIn(storageKey), this.bucket.lattice.lastStamp(state));
  }

  /** An agreed state with the change that waits in its lock, if that transaction has committed. */
  private resolved(state: unknown): unknown {
    const cell = state as Agreed;
    const { slot } = cell;
    if (slot?.kind !== "lock" || slot.op === undefined || !this.isCommitted(slot)) return state;
    return written(cell, slot.op, slot.attempt, slot.fence);
  }

  private isCommitted({ first, attempt }: Lock): boolean {
    const topology = this.coverage.state?.topology;
    if (topology !== undefined && isForgotten(topology, bucketIn(first))) return false;
    const partition = partitionIn(first, this.coverage.partitions);
    const { whole, replicas } = this.coverage.of(placementIn(first), partition);
    if (whole.length === 0) {
      this.onLoss(
        `the outcome of a transaction lies in partition ${partition} of ${publicNameOf(bucketIn(first))}, which needs a backup of ${replicas.join(" or ")}`,
      );
    }
    const cell = this.find(first, converted)?.state as Agreed | undefined;
    if (cell === undefined) return false;
    // The commit gives the first key the attempt as its version. The key's snapshot may be from after further changes.
    const commits = [cell, ...(cell.calls ?? [])].map(({ version }) => version);
    if (cell.slot?.kind === "record") commits.push(cell.slot.attempt);
    return commits.some((version) => compareStamps(version, attempt) === 0);
  }

  private find<State>(storageKey: Uint8Array, lattice: Lattice<State>): MergedRecord<State> | undefined {
    const [found] = this.merge(
      { bucket: bucketIn(storageKey), from: storageKey, to: positionAfter(storageKey) },
      lattice,
    );
    return found;
  }

  private *merge<State>(span: Span, lattice: Lattice<State>): Generator<MergedRecord<State>> {
    const partition = partitionIn(span.from, this.coverage.partitions);
    const cover = this.coverage.of(placementIn(span.from), partition);
    const { whole, merged } = cover;
    const doubts = new Doubts(this.coverage, cover, this.timeMs);
    const sound = new Set(whole);
    const judges = cover.ready.filter((part) => part.knowsPlainRecordsOf(span.bucket));
    const noteDamage = (part: OpenPart) => this.damaged.getOrInsertComputed(part, () => new Set()).add(partition);
    const onDamagedRecord = (part: OpenPart) => {
      noteDamage(part);
      if (!sound.delete(part) || sound.size > 0) return;
      const nodes: NodeId[] = whole.map((each) => each.part.node);
      this.onLoss(`partition ${partition} is damaged in each backup that has it (${nodes.join(", ")})`);
    };
    // Nodes drop older hints too, because the tombstones of their values may have been collected.
    const sinceMs = this.timeMs - this.coverage.writeAgeMsMax;
    const sequences: Sequence[] = [
      ...merged.flatMap((replica) =>
        replica.ownCopies(span, () => onDamagedRecord(replica)).map((rest) => ({ rest, replica })),
      ),
      ...this.coverage.members
        .flatMap((part) => part.hintedCopies(span, sinceMs, () => noteDamage(part)))
        .map((rest) => ({ rest })),
    ];
    for (const { storageKey, state: copies } of byStorageKey(sequences)) {
      const certain: State[] = [];
      const doubtful: State[] = [];
      const holders = new Set<OpenPart>();
      for (const { state: bytes, replicas } of withoutLoneWrites(copies, span.bucket, judges, sound)) {
        const state = lattice.decode(bytes);
        const stale = replicas.filter((part) => part !== undefined && doubts.isStale(part)) as OpenPart[];
        if (stale.length < replicas.length || !doubts.isOld(lattice.lastStamp(state))) certain.push(state);
        else if (!stale.every((part) => doubts.doOthersDecide(part, sound))) {
          // A state that all replicas have is what a restored cluster would have too.
          (doubts.areAllReplicas(stale) ? certain : doubtful).push(state);
          for (const part of stale) holders.add(part);
        }
      }
      if (certain.length + doubtful.length === 0) continue;
      const join = (states: State[]) => states.reduce((a, b) => lattice.merge(a, b));
      const state = join([...certain, ...doubtful]);
      const isConfirmed =
        doubtful.length === 0 ||
        (certain.length > 0 && equalBytes(lattice.encode(join(certain)), lattice.encode(state)));
      yield { storageKey, state, unconfirmed: isConfirmed ? undefined : [...holders] };
    }
  }
}

/** Without a sound judge, the plain states of the other parts may be the last copies, and stay. */
function withoutLoneWrites(
  copies: readonly Held[],
  bucket: string,
  judges: readonly OpenPart[],
  sound: ReadonlySet<OpenPart>,
): readonly Held[] {
  if (!judges.some((judge) => sound.has(judge))) return copies;
  const hasPassed = (replica: OpenPart | undefined) => replica?.part.passedSwitches.has(bucket);
  return copies.filter(({ state, replicas }) => !isPlainRecord(state) || replicas.some(hasPassed));
}

/** Each record of some ordered sequences, with its different states. */
export function* byStorageKey(sequences: readonly Sequence[]): Generator<MergedRecord<Held[]>> {
  const cursors = sequences
    .map(({ rest, replica }) => ({ rest, replica, head: rest.next().value }))
    .filter(({ head }) => head !== undefined);
  for (;;) {
    let storageKey: Uint8Array | undefined;
    for (const { head } of cursors) {
      if (head !== undefined && (storageKey === undefined || compareBytes(head.storageKey, storageKey) < 0))
        storageKey = head.storageKey;
    }
    if (storageKey === undefined) return;
    const states: Held[] = [];
    for (const cursor of cursors) {
      const { head, replica } = cursor;
      if (head === undefined || !equalBytes(head.storageKey, storageKey)) continue;
      const same = states.find(({ state }) => equalBytes(state, head.state));
      if (same === undefined) states.push({ state: head.state, replicas: [replica] });
      else same.replicas.push(replica);
      cursor.head = cursor.rest.next().value;
    }
    yield { storageKey, state: states };
  }
}
