/**
 * Lost data: in which partitions writes may be lost, because too many disks were replaced or damaged together.
 *
 * A write at QUORUM is on a majority of its key's replicas. If all of these start with empty disks at the same time,
 * the write is gone, and no replica can tell that it ever existed. So a table says which node began on an empty disk,
 * when, and in which partitions too many were empty (empty-disk.ts finds out). All nodes store the table and pass it on
 * with every sync, because the next replaced disk may be the last one that has it.
 *
 * A damaged record that is replaced while too few other replicas are ready may have been the last copy of a write. That
 * is the same loss in one partition, so it goes into the same table (core/repair/record-repair.ts).
 *
 * The table grows until an operator accepts the loss. That is stored as a time, and covers all disks that began before
 * it.
 *
 * The table may name only the first of the empty nodes that became ready. A node that was never started counts as
 * empty, so replacing another disk may be reported as a loss.
 */

import { countBits, equalBytes, hasBit, MalformedBytes, NO_BYTES, Reader, setBit, Writer } from "../../util/bytes.js";
import type { Log, Meter, NodeId, Storage } from "../ports.js";
import { ownKey, ownRecord, partitionIn, placementIn, readOwnRecord } from "./storage-keys.js";

/** A set of partitions, as one bitmap per placement with one bit for each partition. */
export type Bitmaps = readonly Uint8Array[];

/** The partitions that may have lost writes with the disk of one node. */
export interface Loss {
  readonly node: NodeId;
  /** When the node's store began on an empty disk, or gave up a record, in microseconds since 1970. */
  readonly beganUs: number;
  /** Partitions where a majority of the replicas was empty, or lacked a record. */
  readonly majority: Bitmaps;
  /** Partitions where all replicas were empty: a part of `majority`. */
  readonly all: Bitmaps;
}

export interface LossSummary {
  /** The nodes with a replaced disk or record, sorted. */
  readonly nodes: readonly NodeId[];
  /** The number of partitions in which writes may be lost. */
  readonly partitions: number;
  /** The number of these partitions in which all replicas were empty. */
  readonly empty: number;
}

const RECORD_KEY = ownKey("lost-data");
const RECORD_FORMAT = 1;
/** A rebuilding node reports its partitions one after the other. They are logged together. */
const LOG_AFTER_MS = 1000;
const NOTHING: LossSummary = { nodes: [], partitions: 0, empty: 0 };

interface LostDataDeps {
  readonly clock: { after(delayMs: number, fn: () => void): unknown };
  readonly storage: Storage;
  readonly meter: Meter;
  readonly log: Log;
}

export class LostData {
  private acceptedUs = 0;
  /** The losses, by their node and the time at which its store began. */
  private readonly losses = new Map<string, Loss>();
  /** The table as it is sent and stored; no bytes while it is empty. */
  encoded: Uint8Array = NO_BYTES;
  private summary = NOTHING;
  private isLogDue = false;

  constructor(
    private readonly deps: LostDataDeps,
    private readonly partitions: number,
  ) {
    const record = readOwnRecord(deps.storage, RECORD_KEY);
    if (record !== undefined) this.take(record);
    this.refresh();
  }

  /**
   * Whether all replicas of a record were empty, so that "not found" may be wrong. `rowOf` is called only if needed.
   */
  covers(storageKeyOf: () => Uint8Array): boolean {
    if (this.summary.empty === 0) return false;
    const storageKey = storageKeyOf();
    const placement = placementIn(storageKey);
    const partition = partitionIn(storageKey, this.partitions);
    return this.losses.values().some(({ all }) => hasBit(all[placement] ?? NO_BYTES, partition));
  }

  /** Whether `covers` is true for any record of a placement. */
  coversAnyOf(placement: number): boolean {
    return this.summary.empty > 0 && this.losses.values().some(({ all }) => countBits(all[placement] ?? NO_BYTES) > 0);
  }

  /** Whether a majority of a partition's replicas was empty, so that even its ready replicas may lack writes. */
  mayLackWrites(placement: number, partition: number): boolean {
    return this.losses.values().some(({ majority }) => hasBit(majority[placement] ?? NO_BYTES, partition));
  }

  /** Whether a loss was accepted at this time or later, so that a write of this time may have been part of it. */
  isAcceptedSince(timeUs: number): boolean {
    return this.acceptedUs > 0 && timeUs <= this.acceptedUs;
  }

  describe(): LossSummary {
    return this.summary;
  }

  /** Merges the table of a peer. An unknown format is ignored, so that nodes of two versions can sync. */
  merge(bytes: Uint8Array): void {
    if (bytes[0] !== RECORD_FORMAT || equalBytes(bytes, this.encoded)) return;
    this.take(bytes);
    this.save();
  }

  add(loss: Loss): void {
    this.join(loss);
    this.save();
  }

  /** `node` gives up a record that may be the last copy of a write. */
  addRecord(node: NodeId, storageKey: Uint8Array, nowUs: number): void {
    const placement = placementIn(storageKey);
    const majority = Array.from({ length: placement + 1 }, () => new Uint8Array(Math.ceil(this.partitions / 8)));
    setBit(majority[placement] as Uint8Array, partitionIn(storageKey, this.partitions));

    // The records of a node share one entry, because the table travels with every sync.
    const open = this.losses.values().find((loss) => loss.node === node);
    this.add({ node, beganUs: open?.beganUs ?? Math.max(nowUs, this.acceptedUs + 1), majority, all: [] });
  }

  /**
   * The operator accepts all losses known so far. Without any, this changes nothing, and a later report still counts.
   */
  accept(nowUs: number): void {
    if (this.losses.size === 0) return;
    this.acceptedUs = Math.max(this.acceptedUs, nowUs, ...[...this.losses.values()].map(({ beganUs }) => beganUs));
    this.losses.clear();
    this.save();
  }

  private take(bytes: Uint8Array): void {
    const reader = new Reader(bytes);
    if (reader.u8() !== RECORD_FORMAT)
      throw new MalformedBytes(
        "the stored record of lost data has an unknown format: another version may have written it",
      );
    const acceptedUs = reader.u53();
    const losses = Array.from({ length: reader.u32() }, () => readLoss(reader));
    reader.end();
    // Only now is it known that the whole table is well-formed.
    this.acceptedUs = Math.max(this.acceptedUs, acceptedUs);
    for (const [name, { beganUs }] of this.losses) if (beganUs <= this.acceptedUs) this.losses.delete(name);
    for (const loss of losses) this.join(loss);
  }

  private join(loss: Loss): void {
    if (loss.beganUs <= this.acceptedUs) return;
    const name = `${loss.node} ${loss.beganUs}`;
    const known = this.losses.get(name);
    if (known === undefined) this.losses.set(name, loss);
    else {
      const { majority, all } = known;
      this.losses.set(name, { ...loss, majority: union(majority, loss.majority), all: union(all, loss.all) });
    }
  }

  private save(): void {
    const before = this.encoded;
    this.refresh();
    if (equalBytes(before, this.encoded)) return;
    this.deps.storage.commit([ownRecord(RECORD_KEY, this.encoded)], () => {});
    if (this.summary.partitions === 0 || this.isLogDue) return;
    this.isLogDue = true;
    this.deps.clock.after(LOG_AFTER_MS, () => this.logLoss());
  }

  private logLoss(): void {
    this.isLogDue = false;
    const { log } = this.deps;
    const { nodes, partitions, empty } = this.summary;
    if (partitions === 0) return;
    const sentence = `writes may be lost: too many disks were empty or damaged at the same time (${nodes.join(", ")}); see murmur status`;
    (log.error ?? log.warn).call(log, sentence, { partitions, withoutAnyData: empty });
  }

  private refresh(): void {
    const losses = [...this.losses.keys()].sort().map((name) => this.losses.get(name) as Loss);
    const writer = new Writer().u8(RECORD_FORMAT).u53(this.acceptedUs).u32(losses.length);
    for (const { node, beganUs, majority, all } of losses) {
      writer.text(node).u53(beganUs);
      writeBitmaps(writer, majority);
      writeBitmaps(writer, all);
    }
    this.encoded = losses.length === 0 && this.acceptedUs === 0 ? NO_BYTES : writer.finish();
    const countOf = (of: (loss: Loss) => Bitmaps) =>
      losses
        .map(of)
        .reduce(union, [])
        .reduce((count, bits) => count + countBits(bits), 0);
    const nodes = [...new Set(losses.map(({ node }) => node))];
    this.summary = { nodes, partitions: countOf(({ majority }) => majority), empty: countOf(({ all }) => all) };
    const { meter } = this.deps;
    meter.gauge("murmur_partitions_lost", this.summary.partitions, { owners: "majority" });
    meter.gauge("murmur_partitions_lost", this.summary.empty, { owners: "all" });
  }
}

function readLoss(reader: Reader): Loss {
  return {
    node: reader.text(),
    beganUs: reader.u53(),
    majority: readBitmaps(reader),
    all: readBitmaps(reader),
  };
}

export function writeBitmaps(writer: Writer, bitmaps: Bitmaps): void {
  writer.u8(bitmaps.length);
  for (const bits of bitmaps) writer.long(bits);
}

/** Returns copies, because the bytes of a message are not kept. */
export function readBitmaps(reader: Reader): Uint8Array[] {
  return Array.from({ length: reader.u8() }, () => reader.long().slice());
}

function union(a: Bitmaps, b: Bitmaps): Bitmaps {
  const [longer, shorter] = a.length >= b.length ? [a, b] : [b, a];
  return longer.map((bits, placement) => {
    const others = shorter[placement] ?? NO_BYTES;
    return Uint8Array.from(
      { length: Math.max(bits.length, others.length) },
      (_, at) => (bits[at] ?? 0) | (others[at] ?? 0),
    );
  });
}
