/**
 * The rows of a bucket as a cluster would have them after a restore: the copies in all parts of a backup are merged,
 * cleared cells are left out, and committed transactions are completed. Only a slice of each file is in memory.
 *
 * Of an agreed cell, the state with the highest ballot counts, even if only one owner has accepted it. A proposer that
 * hears all owners chooses the same.
 */

import { written } from "../../../core/agreement/agreed-rules.js";
import { DEFAULT_LIMITS } from "../../../core/config/limits.js";
import { type Agreed, agreed } from "../../../core/crdt/agreed.js";
import { ClearMark } from "../../../core/crdt/clear-mark.js";
import type { Lattice } from "../../../core/crdt/lattice.js";
import type { Lock } from "../../../core/crdt/slot.js";
import { compareStamps } from "../../../core/crdt/stamp.js";
import type { NodeId } from "../../../core/ports.js";
import { isPageRow } from "../../../core/replica/page-rows.js";
import {
  bucketOfRow,
  isRow,
  isSpan,
  partitionOfRow,
  placementOfRow,
  positionAfter,
  rowWithSort,
  sortOfRow,
} from "../../../core/replica/rows.js";
import { isForgotten, publicNameOf } from "../../../core/ring/generations.js";
import { compareBytes, equalBytes, NO_BYTES } from "../../../util/bytes.js";
import { msOfTime } from "../backup-folder.js";
import type { BackedUpBucket } from "./bucket.js";
import type { Coverage } from "./coverage.js";
import type { Copy, OpenPart, Span } from "./part.js";

export interface MergedRow<State = unknown> {
  readonly row: Uint8Array;
  readonly state: State;
}

export class MergedRows {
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
    this.timeMs = Math.max(0, ...coverage.members.map(({ part }) => msOfTime(part.time)));
  }

  /** The rows with `from` <= row < `to`, which lie in one partition. */
  *between(from: Uint8Array, to: Uint8Array): Generator<MergedRow> {
    const { storedName, lattice } = this.bucket;
    // A mark comes before the cells of its key, so a run that begins among these has to look back.
    let mark = lattice.hasMarks && isRow(from) ? this.find(rowWithSort(from, NO_BYTES), lattice) : undefined;
    for (const merged of this.merge({ bucket: storedName, from, to }, lattice)) {
      const { row, state } = merged;
      if (state instanceof ClearMark) mark = merged;
      else if (isPageRow(row) || this.isCleared(merged, mark)) continue;
      else yield lattice.tag === agreed.tag ? { row, state: this.resolved(state) } : merged;
    }
  }

  private isCleared({ row, state }: MergedRow, mark: MergedRow | undefined): boolean {
    if (!(mark?.state instanceof ClearMark) || !isSpan(mark.row, row)) return false;
    return mark.state.covers(sortOfRow(row), this.bucket.lattice.lastStamp(state));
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
    if (topology !== undefined && isForgotten(topology, bucketOfRow(first))) return false;
    const partition = partitionOfRow(first, this.coverage.partitions);
    const { whole, owners } = this.coverage.of(placementOfRow(first), partition);
    if (whole.length === 0) {
      this.onLoss(
        `the outcome of a transaction lies in partition ${partition} of ${publicNameOf(bucketOfRow(first))}, which needs a backup of ${owners.join(" or ")}`,
      );
    }
    const cell = this.find(first, agreed)?.state;
    if (cell === undefined) return false;
    // The commit gives the first key the attempt as its version. The key's snapshot may be from after further changes.
    const commits = [cell, ...(cell.calls ?? [])].map(({ version }) => version);
    if (cell.slot?.kind === "record") commits.push(cell.slot.attempt);
    return commits.some((version) => compareStamps(version, attempt) === 0);
  }

  private find<State>(row: Uint8Array, lattice: Lattice<State>): MergedRow<State> | undefined {
    const [found] = this.merge({ bucket: bucketOfRow(row), from: row, to: positionAfter(row) }, lattice);
    return found;
  }

  private *merge<State>(span: Span, lattice: Lattice<State>): Generator<MergedRow<State>> {
    const partition = partitionOfRow(span.from, this.coverage.partitions);
    const { whole, merged } = this.coverage.of(placementOfRow(span.from), partition);
    const sound = new Set(whole);
    const noteDamage = (part: OpenPart) =>
      this.damaged.set(part, (this.damaged.get(part) ?? new Set<number>()).add(partition));
    const onDamagedRow = (part: OpenPart) => {
      noteDamage(part);
      if (!sound.delete(part) || sound.size > 0) return;
      const nodes: NodeId[] = whole.map((each) => each.part.node);
      this.onLoss(`partition ${partition} is damaged in each backup that has it (${nodes.join(", ")})`);
    };
    // Nodes drop older hints too, because the tombstones of their values may have been collected.
    const sinceMs = this.timeMs - DEFAULT_LIMITS.hintAgeMsMax;
    const sequences = [
      ...merged.flatMap((part) => part.ownCopies(span, () => onDamagedRow(part))),
      ...this.coverage.members.flatMap((part) => part.hintedCopies(span, sinceMs, () => noteDamage(part))),
    ];
    for (const { row, state: copies } of byRow(sequences)) {
      yield { row, state: copies.map((copy) => lattice.decode(copy)).reduce((a, b) => lattice.merge(a, b)) };
    }
  }
}

/** Each row of some ordered sequences, with its different states. */
function* byRow(sequences: readonly Iterator<Copy, undefined>[]): Generator<MergedRow<Uint8Array[]>> {
  const cursors = sequences.map((rest) => ({ rest, head: rest.next().value })).filter(({ head }) => head !== undefined);
  for (;;) {
    let row: Uint8Array | undefined;
    for (const { head } of cursors) {
      if (head !== undefined && (row === undefined || compareBytes(head.row, row) < 0)) row = head.row;
    }
    if (row === undefined) return;
    const states: Uint8Array[] = [];
    for (const cursor of cursors) {
      const { head } = cursor;
      if (head === undefined || !equalBytes(head.row, row)) continue;
      if (!states.some((state) => equalBytes(state, head.state))) states.push(head.state);
      cursor.head = cursor.rest.next().value;
    }
    yield { row, state: states };
  }
}
