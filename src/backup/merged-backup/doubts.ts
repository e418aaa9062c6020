/**
 * Which records of a partition may be deleted ones, and who decides about them. A running node follows the same rules:
 * see core/repair/restored-records.ts.
 *
 * **A part is stale** if its store was not ready or was an old copy, or if a ready replica's part is so much later that
 * a tombstone can have been written and collected in between. Its records are *doubtful* if they are old enough for
 * that.
 *
 * **The other replicas decide** if N-W+1 of them are ready, because together they have every acknowledged write. The
 * doubtful records are then left out. Otherwise these may be the only copies, and are merged.
 */
import type { Stamp } from "../../core/crdt/stamp.js";
import type { NodeId } from "../../core/ports.js";
import type { Cover, Coverage } from "./coverage.js";
import type { OpenPart } from "./part.js";

/** The time of a backup is rounded down to this. */
const SECOND_MS = 1000;

export class Doubts {
  /** No tombstone from this time on was collected in any of the ready parts. */
  private readonly uncollectedMs: number;

  /** `newestMs` is the time of the newest part, which counts if no replica was ready. */
  constructor(
    private readonly coverage: Coverage,
    private readonly cover: Cover,
    newestMs: number,
  ) {
    const timeMs = cover.ready.length === 0 ? newestMs : Math.max(...cover.ready.map((part) => part.timeMs));
    this.uncollectedMs = timeMs - coverage.writeAgeMsMax;
  }

  isStale(part: OpenPart): boolean {
    return part.timeMs < this.uncollectedMs || !this.cover.ready.includes(part);
  }

  /** Whether a state with this last stamp can have been deleted, and its tombstone collected. */
  isOld(stamp: Stamp | undefined): boolean {
    return stamp !== undefined && stamp.timeUs < (this.uncollectedMs + SECOND_MS) * 1000;
  }

  /**
   * Whether other parts have every acknowledged write among the doubtful records of a part. `sound` have no damage so
   * far.
   */
  doOthersDecide(stale: OpenPart, sound: ReadonlySet<OpenPart>): boolean {
    const { replicas, ready } = this.cover;
    // A part that is stale by its age still decides about those that are older.
    const deciders = ready
      .filter((part) => sound.has(part) && !part.lacksRecords && (!this.isStale(part) || part.timeMs > stale.timeMs))
      .map(({ part }) => part.node);
    const covers = (group: readonly NodeId[]) => {
      const quorum = Math.floor(group.length / 2) + 1;
      const others = group.filter((node) => node !== stale.part.node);
      return (
        others.filter((node) => deciders.includes(node)).length >= Math.min(group.length - quorum + 1, others.length)
      );
    };
    // A write at LOCAL_QUORUM may be in the datacenter of the stale store alone.
    const home = this.datacenterOf(stale.part.node);
    return (
      deciders.length > 0 && covers(replicas) && covers(replicas.filter((node) => this.datacenterOf(node) === home))
    );
  }

  areAllReplicas(parts: readonly OpenPart[]): boolean {
    return this.cover.replicas.every((node) => parts.some(({ part }) => part.node === node));
  }

  private datacenterOf(node: NodeId): string | undefined {
    return this.coverage.layout.members.find(({ id }) => id === node)?.datacenter;
  }
}
