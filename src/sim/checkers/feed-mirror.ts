/**
 * The mirror that a reader keeps of a bucket by its feed, and the checks of the feed's promise:
 *
 * - A key never goes back.
 * - When the mark moves, the mirror has what the disks had before that time.
 * - In the end the mirror has what a read finds.
 *
 * The truth is taken from the disks, which are looked at now and then. The states of registers are ordered by their stamps,
 * and those of other types by their contexts. For those, the second check concerns the keys that have not changed since.
 */

import { includes, lastStampOf } from "../../core/crdt/causal-context.js";
import type { View } from "../../core/crdt/lattice.js";
import type { AnyLattice } from "../../core/crdt/registry.js";
import { ClearMark } from "../../core/crdt/rows/clear-mark.js";
import type { Stamp } from "../../core/crdt/stamp.js";
import type { FeedChange } from "../../core/feed/feed-api.js";
import { latticesOf } from "../../core/node/buckets.js";
import { StorageDamage } from "../../core/ports.js";
import { isPageKey } from "../../core/replica/agreement/page-records.js";
import { ownsAt } from "../../core/replica/readiness.js";
import { ALL_RECORDS, bucketIn, keyIn, sortIn, stateOfRecord } from "../../core/replica/storage-keys.js";
import { bytesToMapKey, compareBytes, equalBytes, NO_BYTES, textOf } from "../../util/bytes.js";
import type { ClockHistory } from "../clock-history.js";
import { SIM_ENTRIES_MAX } from "../invariants.js";
import type { LossHistory } from "../loss-history.js";
import type { SimCluster } from "../sim-cluster.js";
import type { Checks } from "./checks.js";
import { isBelow } from "./registers.js";

export interface Cell {
  readonly key: Uint8Array;
  readonly sort: Uint8Array;
}

/** The sound states that the replicas of a cell store. */
interface Stored extends Cell {
  readonly states: Uint8Array[];
  /** The state on each disk, whether its node counts as a replica or not. */
  readonly onDisks: Map<string, Uint8Array>;
}

interface Snapshot {
  readonly atMs: number;
  readonly cells: ReadonlyMap<string, Stored>;
}

interface Mirrored extends Cell {
  readonly view: View;
  /** Whether a clear has removed the cell since it was delivered. */
  isCleared: boolean;
}

export interface MirrorHost {
  readonly cluster: SimCluster;
  readonly violations: string[];
  readonly checks: Checks;
  readonly clocks: ClockHistory;
  readonly losses: LossHistory;
}

const SNAPSHOT_EVERY_MS = 400;

export class FeedMirror {
  private readonly cells = new Map<string, Mirrored>();
  /** For each key, all cleared ranges that a disk has had. */
  private readonly clears = new Map<string, ClearMark>();
  private readonly lattice: AnyLattice;
  /** What the disks had when the reader began. A listing may miss what only a minority had. */
  private readonly first: Snapshot;
  /** The later snapshots that no mark has passed yet, the oldest first. */
  private snapshots: Snapshot[] = [];

  /** The mirror is empty, and the reader has just got its first cursor. It follows the keys that begin with `prefix`. */
  constructor(
    private readonly host: MirrorHost,
    private readonly bucket: string,
    private readonly prefix: Uint8Array,
  ) {
    this.lattice = latticesOf(host.cluster.config)(bucket);
    this.first = this.snapshot();
  }

  /** All cells that any disk had when the reader began. */
  get listed(): Cell[] {
    return [...this.first.cells.values()];
  }

  /** All cells that a disk or the mirror has now. */
  get all(): Cell[] {
    return [...new Map<string, Cell>([...this.snapshot().cells, ...this.cells]).values()];
  }

  apply(change: FeedChange): void {
    const { key } = change;
    if (!this.isFollowed(key)) this.fail({ key, sort: NO_BYTES }, "a key without the prefix was delivered");
    if (change.kind === "clear") {
      const { from, to } = change;
      for (const cell of this.cells.values()) {
        const isInRange = compareBytes(cell.sort, from) >= 0 && (to === undefined || compareBytes(cell.sort, to) < 0);
        if (equalBytes(cell.key, key) && isInRange) cell.isCleared = true;
      }
      return;
    }
    const cell = { key, sort: change.sort ?? NO_BYTES, view: change.view, isCleared: false };
    const before = this.cells.get(nameOf(cell));
    if (before !== undefined && this.wentBack(before, cell)) this.fail(cell, "a key went back");
    this.cells.set(nameOf(cell), cell);
  }

  private wentBack(before: Mirrored, cell: Mirrored): boolean {
    const mayBeCollected = this.mayBeCollected(before);
    // A key whose tombstone is collected has no stamp, and a tombstone that comes again may be an earlier one. The reader
    // sees a repeated delete, and "duplicates occur" (docs/feed.md).
    const isOrdered = hasValue(cell) || (this.isStillStored(before) && stampOf(cell) !== undefined);
    if (!this.host.checks.count("feedOrder", !isOrdered && mayBeCollected)) return false;
    // A key that is written again after its collection begins with a new context.
    // The context of a merged Redis key is only its last stamp.
    if (this.hasOrder || mayBeCollected || this.lattice.name === "redis")
      return isBelow(stampOf(cell), stampOf(before));
    return !includes(cell.view.context, before.view.context);
  }

  /** Looks at the disks, unless that was done a moment ago. */
  watch(): void {
    const lastMs = (this.snapshots.at(-1) ?? this.first).atMs;
    if (this.host.cluster.clock.wallMs() - lastMs >= SNAPSHOT_EVERY_MS) this.snapshots.push(this.snapshot());
  }

  /** The feed says that all from before this time has been delivered. */
  onMark(markMs: number): void {
    const isPassed = ({ atMs }: Snapshot) => atMs < markMs - this.host.clocks.offMs(atMs);
    const then = this.snapshots.filter(isPassed).at(-1);
    if (then === undefined) return;
    this.snapshots = this.snapshots.filter((each) => !isPassed(each));
    const now = this.snapshot();
    for (const [name, stored] of then.cells) {
      const present = now.cells.get(name);
      if (present === undefined || !this.isNews(stored)) continue;
      if (this.host.checks.count("feedWatermark", this.isExcused(stored, present, then.atMs)) && this.isMissed(stored))
        this.fail(stored, "a change from before the mark was missed");
    }
  }

  /** Why the mirror differs from what a read has found; undefined if it does not. */
  differenceFrom(cell: Cell, view: View): string | undefined {
    const { clocks } = this.host;
    const latestMs = clocks.latestStampMs(clocks.nowMs());
    const [has, found] = [this.viewOf(cell), view].map((each) => lastingText(each, latestMs));
    return has === found ? undefined : `${this.nameFor(cell)}: the mirror has ${has}, not ${found}`;
  }

  /** Whether a replica has changed the cell since the first cursor. If not, it was the listing's to find. */
  private isNews(then: Stored): boolean {
    const [state] = then.states;
    if (state === undefined) return false;
    const atFirst = this.first.cells.get(nameOf(then));
    if ([...then.onDisks].every(([node, held]) => equalBytes(held, atFirst?.onDisks.get(node) ?? NO_BYTES)))
      return false;
    if (!this.hasOrder) return !atFirst?.states.some((each) => equalBytes(each, state));
    return isBelow(lastStampOf(this.joinedView(atFirst).context), lastStampOf(this.joinedView(then).context));
  }

  private isExcused(then: Stored, now: Stored, thenMs: number): boolean {
    const key = bytesToMapKey(then.key);
    // A cell in a cleared range may be stored, and count as deleted all the same.
    if (this.clears.get(key)?.covers(then.sort, lastStampOf(this.joinedView(then).context))) return true;
    const isSame = (each: Uint8Array) => equalBytes(each, then.states[0] as Uint8Array);
    if (now.states.length > 0 && then.states.every(isSame) && now.states.every(isSame)) return false;
    // What a single disk had may have been lost with it.
    return (
      !this.hasOrder || this.host.losses.since(thenMs).some(({ node, keys }) => then.onDisks.has(node) && keys.has(key))
    );
  }

  private isMissed(then: Stored): boolean {
    const view = this.joinedView(then);
    if (!this.hasOrder) return this.differenceFrom(then, view) !== undefined;
    const stamp = lastStampOf(view.context);
    const mirrored = this.cells.get(nameOf(then));
    const isValue = view.contents.length > 0;
    if (mirrored === undefined) return isValue;
    if (hasValue(mirrored)) return isBelow(stampOf(mirrored), stamp);
    // A delete without a stamp is that of a later tombstone, which was collected.
    return isValue && stampOf(mirrored) !== undefined && isBelow(stampOf(mirrored), stamp);
  }

  /** Whether a tombstone with this cell's stamp, or a later one, is old enough to have been collected. */
  private mayBeCollected(cell: Mirrored): boolean {
    const { cluster, clocks } = this.host;
    const stampMs = (stampOf(cell)?.timeUs ?? 0) / 1000;
    return clocks.nowMs() + clocks.offMs(stampMs) - stampMs >= cluster.config.limits.writeAgeMsMax;
  }

  /** Whether the cell has a value that cannot have been collected: an expired one stays for `writeAgeMsMax`. */
  private isStillStored({ view }: Mirrored): boolean {
    const { clock, config } = this.host.cluster;
    const collectableMs = clock.wallMs() - config.limits.writeAgeMsMax;
    return view.contents.some(({ expiresAtMs }) => expiresAtMs === undefined || expiresAtMs > collectableMs);
  }

  private get hasOrder(): boolean {
    return this.lattice.blind || this.lattice.name === "agreed";
  }

  private viewOf(cell: Cell): View | undefined {
    const mirrored = this.cells.get(nameOf(cell));
    return mirrored?.isCleared ? undefined : mirrored?.view;
  }

  private joinedView(stored: Stored | undefined): View {
    const { lattice } = this;
    const states = (stored?.states ?? []).map((each) => lattice.decode(each));
    return lattice.view(
      states.reduce((a, b) => lattice.merge(a, b), lattice.bottom),
      0,
    );
  }

  /** The cells on all disks, with the states of those replicas that run and are ready. */
  private snapshot(): Snapshot {
    const { cluster } = this.host;
    const hasCells = cluster.config.buckets.get(this.bucket)?.cells !== undefined;
    const cells = new Map<string, Stored>();
    for (const node of cluster.ids) {
      const member = cluster.runs(node) ? cluster.member(node) : undefined;
      const counts = member?.ring.topologyVersion === cluster.topology.step && member.describe().rebuilding === 0;
      for (const storageKey of cluster.disk(node).keys(ALL_RECORDS.from, ALL_RECORDS.to, SIM_ENTRIES_MAX)) {
        const state =
          bucketIn(storageKey) === this.bucket && !isPageKey(storageKey) ? this.stateAt(node, storageKey) : undefined;
        if (state === undefined || !this.isFollowed(keyIn(storageKey))) continue;
        const cell = { key: keyIn(storageKey), sort: sortIn(storageKey) };
        if (hasCells && cell.sort.length === 0) {
          const cleared = ClearMark.decode(state);
          this.clears.set(bytesToMapKey(cell.key), this.clears.get(bytesToMapKey(cell.key))?.merge(cleared) ?? cleared);
          continue;
        }
        const stored = cells.getOrInsert(nameOf(cell), { ...cell, states: [], onDisks: new Map() });
        stored.onDisks.set(node, state);
        if (counts && member.ring.phase === "stable" && ownsAt(member.ring, storageKey)) stored.states.push(state);
      }
    }
    return { atMs: cluster.clock.wallMs(), cells };
  }

  private stateAt(node: string, storageKey: Uint8Array): Uint8Array | undefined {
    const record = this.host.cluster.disk(node).peek(storageKey);
    try {
      return record && stateOfRecord(storageKey, record);
    } catch (error) {
      if (error instanceof StorageDamage) return undefined;
      throw error;
    }
  }

  private isFollowed(key: Uint8Array): boolean {
    return equalBytes(key.subarray(0, this.prefix.length), this.prefix);
  }

  private nameFor({ key, sort }: Cell): string {
    return `feed of ${this.bucket}, ${textOf(key)}${sort.length > 0 ? ` cell ${textOf(sort)}` : ""}`;
  }

  private fail(cell: Cell, what: string): void {
    this.host.violations.push(`${this.nameFor(cell)}: ${what}`);
  }
}

function nameOf({ key, sort }: Cell): string {
  return `${key.length} ${bytesToMapKey(key)}${bytesToMapKey(sort)}`;
}

function stampOf({ view }: Mirrored): Stamp | undefined {
  return lastStampOf(view.context);
}

function hasValue({ view }: Mirrored): boolean {
  return view.contents.length > 0;
}

/** The values of a view that outlast `latestMs`: expiry is no change, so the others may be gone from one side. */
function lastingText(view: View | undefined, latestMs: number): string {
  const lasting = (view?.contents ?? []).filter(
    ({ expiresAtMs }) => expiresAtMs === undefined || expiresAtMs > latestMs,
  );
  return JSON.stringify(lasting.map(({ value }) => textOf(value)));
}
