/**
 * The copies that disks have lost in a run: at which node, of which keys, and until when.
 *
 * A loss lasts from its fault until the node has recovered. The checkers tolerate a missing write only if the loss
 * affected its key, and the write began before the loss ended. The end of a loss begins a new *era*, and the checkers
 * keep each write with the era in which it began.
 */
import type { NodeId } from "../core/ports.js";
import { ALL_HINTS, partsOfHintKey } from "../core/replica/hint-index.js";
import { ALL_RECORDS, isSoundRecord, keyIn, partitionIn, placementIn } from "../core/replica/storage-keys.js";
import { bytesToMapKey, equalBytes } from "../util/bytes.js";
import { keyOf } from "./cells.js";
import type { Losses } from "./checkers/ownership.js";
import { SIM_ENTRIES_MAX } from "./invariants.js";
import type { SimCluster } from "./sim-cluster.js";

/**
 * `empty`: the disk was replaced, or is gone. `doubtful`: it has lost an unknown part of its records. `damaged`: one
 * record cannot be read. `unnoticed`: one record is gone, and its node replies that it has none.
 */
type LossKind = "empty" | "doubtful" | "damaged" | "unnoticed";

interface Loss {
  readonly node: NodeId;
  readonly kind: LossKind;
  /** The keys, as map keys. A key stands for all its cells. */
  readonly keys: Set<string>;
  readonly isOver: () => boolean;
  /** The true time of the fault, and how often the node had been started by then. */
  readonly fromMs: number;
  readonly starts: number;
  /** The last era and the true time of the end. Both are infinite while the loss lasts. */
  lastEra: number;
  untilMs: number;
}

const LASTING = { lastEra: Number.POSITIVE_INFINITY, untilMs: Number.POSITIVE_INFINITY };

export class LossHistory implements Losses {
  era = 0;
  private readonly losses: Loss[] = [];
  private readonly names = new Map<number, string>();
  private readonly droppedHints = new Map<NodeId, number>();
  /** The last era in which a node has dropped a hint while `mayDropHints` allowed it. */
  private lastHintEra = -1;

  /** `mayDropHints` tells whether limits or clocks give the nodes a reason to drop hints now. */
  constructor(
    private readonly cluster: SimCluster,
    private readonly mayDropHints: () => boolean,
  ) {}

  /** A disk is about to lose any of its records and hints. That lasts until its node is ready and `hasEnded`. */
  onDisk(node: NodeId, kind: "empty" | "doubtful", hasEnded: () => boolean = () => true): void {
    const keys = new Set(this.keysAt(node));
    const isOver = () => {
      for (const key of this.keysAt(node)) keys.add(key);
      return this.isReady(node) && hasEnded();
    };
    this.begin({ node, kind, keys, isOver });
  }

  /** A disk has lost one record. The loss lasts until its copy matches those on the other disks. */
  onRecord(node: NodeId, kind: "damaged" | "unnoticed", storageKey: Uint8Array): void {
    const { cluster } = this;
    const isOver = () => {
      const own = cluster.disk(node).peek(storageKey);
      const holders = cluster.ids.map((id) => cluster.disk(id)).filter((disk) => disk.holds(bytesToMapKey(storageKey)));
      if (own === undefined) return holders.length === 0 || !this.mayOwn(node, storageKey);
      return isSoundRecord(storageKey, own) && holders.every((disk) => equalBytes(disk.peek(storageKey) ?? own, own));
    };
    this.begin({ node, kind, keys: new Set([nameOf(storageKey)]), isOver });
  }

  /**
   * A request that began at `begunMs` has succeeded. It may have counted a disk that was lost meanwhile. If that node runs
   * again, it may have copied the key from the others before they had the write (docs/reference/rare-problems.md).
   */
  onAcknowledged(key: number, begunMs: number): void {
    const { cluster } = this;
    const name = this.nameOfKey(key);
    for (const { node, kind, starts } of this.losses.filter(
      ({ fromMs, keys }) => fromMs >= begunMs && keys.has(name),
    )) {
      if (kind === "damaged" || kind === "unnoticed" || !cluster.runs(node) || cluster.startsOf(node) === starts)
        continue;
      const storageKeys = cluster.ids.flatMap((id) =>
        cluster.disk(id).keys(ALL_RECORDS.from, ALL_RECORDS.to, SIM_ENTRIES_MAX),
      );
      for (const storageKey of new Map(
        storageKeys.map((storageKey) => [bytesToMapKey(storageKey), storageKey]),
      ).values()) {
        if (nameOf(storageKey) === name) this.onRecord(node, "unnoticed", storageKey);
      }
    }
  }

  /** Ends the losses from which their nodes have recovered, and notes dropped hints. */
  look(): void {
    const { cluster } = this;
    for (const loss of this.losses) {
      if (loss.lastEra < this.era || !loss.isOver()) continue;
      loss.lastEra = this.era++;
      loss.untilMs = cluster.clock.wallMs();
    }
    for (const node of cluster.ids) {
      const meter = cluster.meter(node);
      const dropped = meter.sum("murmur_hints_expired_total") + meter.sum("murmur_hints_dropped_total");
      if (dropped > (this.droppedHints.get(node) ?? 0) && this.mayDropHints()) this.lastHintEra = this.era++;
      this.droppedHints.set(node, dropped);
    }
  }

  hasLostCopy(key: number, sinceEra: number): boolean {
    return this.losses.some(({ lastEra, keys }) => lastEra >= sinceEra && keys.has(this.nameOfKey(key)));
  }

  hasLostHint(key: number, sinceEra: number): boolean {
    return this.lastHintEra >= sinceEra || this.hasLostCopy(key, sinceEra);
  }

  hasBlindReplica(key: number, sinceEra: number): boolean {
    return this.losses.some(
      ({ kind, lastEra, keys }) => kind === "unnoticed" && lastEra >= sinceEra && keys.has(this.nameOfKey(key)),
    );
  }

  /** The nodes that have lost a single record at any time. */
  get damagedNodes(): readonly NodeId[] {
    return this.losses.filter(({ kind }) => kind === "damaged" || kind === "unnoticed").map(({ node }) => node);
  }

  /** The losses that had not ended before this true time. */
  since(sinceMs: number): readonly Pick<Loss, "node" | "kind" | "keys">[] {
    return this.losses.filter(({ untilMs }) => untilMs >= sinceMs);
  }

  private begin(loss: Pick<Loss, "node" | "kind" | "keys" | "isOver">): void {
    const { cluster } = this;
    this.losses.push({ ...loss, fromMs: cluster.clock.wallMs(), starts: cluster.startsOf(loss.node), ...LASTING });
  }

  private mayOwn(node: NodeId, storageKey: Uint8Array): boolean {
    const { old, phase } = this.cluster.topology;
    return (
      phase !== "stable" ||
      old.owners[placementIn(storageKey)]?.[partitionIn(storageKey, old.partitions)]?.includes(node) === true
    );
  }

  private isReady(node: NodeId): boolean {
    return this.cluster.runs(node) && this.cluster.member(node).describe().rebuilding === 0;
  }

  private keysAt(node: NodeId): string[] {
    const keysIn = ({ from, to }: typeof ALL_RECORDS) => this.cluster.disk(node).keys(from, to, SIM_ENTRIES_MAX);
    return [...keysIn(ALL_RECORDS), ...keysIn(ALL_HINTS).map((key) => partsOfHintKey(key).storageKey)].map(nameOf);
  }

  private nameOfKey(key: number): string {
    return this.names.getOrInsertComputed(key, () => bytesToMapKey(keyOf(key)));
  }
}

function nameOf(storageKey: Uint8Array): string {
  return bytesToMapKey(keyIn(storageKey));
}
