/**
 * Whether the backups of single nodes, the *parts*, give a whole cluster together.
 *
 * A restored cluster goes on with the newest state of the cluster log among its parts, and reads each partition from
 * the replicas that this state names. If the part of such a replica is from a time at which it did not own the
 * partition, it lacks the records, and the former replicas may have dropped them. Only replicas are compared, because
 * many steps of the cluster log move no record.
 */

import { storedLayout } from "../core/cluster-log/first-layout.js";
import { readStateRecord, type StateRecord } from "../core/cluster-log/records.js";
import { type ClusterState, isLater, positionOf } from "../core/cluster-log/state.js";
import { isBarred } from "../core/membership/shared-settings.js";
import type { NodeId, Storage } from "../core/ports.js";
import { hasRejoined } from "../core/repair/buckets/missed-conversions.js";
import { hasNote, newestDataAmong } from "../core/replica/store-notes.js";
import { isDropped } from "../core/ring/generations.js";
import { type Layout, replicasIn } from "../core/ring/layout.js";
import { FIRST_TOPOLOGY_VERSION, layoutForReads, type PartialSwitch } from "../core/ring/topology.js";
import { USUAL_FORMAT } from "../machine/storage/format.js";
import { withBackup } from "./backup-entries.js";

export interface Part {
  readonly node: NodeId;
  /** The name of the backup that contains this part. */
  readonly time: string;
  /** The node's state of the cluster log, or undefined if there was no cluster log yet. */
  readonly record: StateRecord | undefined;
  /** The layout by which the node served reads, or undefined if it had none. */
  readonly layout: Layout | undefined;
  readonly hasHadTransactions: boolean;
  /** The conversions without some members whose results the node had, by the stored names of their buckets. */
  readonly passedSwitches: ReadonlyMap<string, PartialSwitch>;
  /** The storage format that its records need. */
  readonly format: number;
}

/** The partitions that a node would own after a restore, and whose records its part may lack. */
export interface MissingRecords {
  readonly node: NodeId;
  readonly time: string;
  readonly partitions: readonly number[];
}

/** Reads the part of a node from the `files` of its backup, the oldest first. */
export function readPart(node: NodeId, time: string, files: readonly string[]): Part {
  return withBackup(files, (storage) => {
    const record = readStateRecord(storage);
    const layout = record === undefined ? storedLayout(storage) : layoutForReads(record.state.topology);
    const format = newestDataAmong((note) => hasNote(storage, note))?.format ?? USUAL_FORMAT;
    const notes = { hasHadTransactions: hasNote(storage, "transactions"), format };
    const passedSwitches = new Map(partialSwitchesIn(record).filter((each) => hasPassed(node, storage, each)));
    return { node, time, record, layout: layout === "damaged" ? undefined : layout, passedSwitches, ...notes };
  });
}

type SwitchOfBucket = readonly [bucket: string, PartialSwitch];

/** The conversions of living buckets that did without some members. */
export function partialSwitchesIn(record: StateRecord | undefined): SwitchOfBucket[] {
  if (record === undefined) return [];
  const { topology } = record.state;
  return [...(topology.partialSwitches ?? [])].filter(([bucket]) => !isDropped(topology, bucket));
}

function hasPassed(node: NodeId, storage: Pick<Storage, "durable">, [bucket, partial]: SwitchOfBucket): boolean {
  return !partial.absent.includes(node) || hasRejoined(storage, bucket, partial);
}

export function backupFormatOf(parts: readonly Part[]): number {
  return Math.max(USUAL_FORMAT, ...parts.map(({ format }) => format));
}

/**
 * The part whose state a restored cluster would take. It is undefined if no part has a state, so that the layout has
 * never changed.
 */
export function newestPart(parts: readonly Part[]): (Part & { readonly record: StateRecord }) | undefined {
  let newest: (Part & { readonly record: StateRecord }) | undefined;
  for (const part of parts) {
    const { record } = part;
    if (record !== undefined && isLater(positionOf(record.state), positionOf(newest?.record.state)))
      newest = { ...part, record };
  }
  return newest;
}

/**
 * Lists the records that the parts may lack; the list is empty if they fit together. Replicas that have no part among
 * them are not judged.
 */
export function missingRecordsOf(parts: readonly Part[]): MissingRecords[] {
  const state = newestPart(parts)?.record.state;
  if (state === undefined || state.topology.step === FIRST_TOPOLOGY_VERSION) return [];
  const { owners: replicas } = layoutForReads(state.topology);
  return parts.flatMap((part) => {
    const { node, time } = part;
    const layout = isRefused(part, state) ? undefined : part.layout;
    const missing = new Set<number>();
    for (const [placement, partitions] of replicas.entries()) {
      for (const [partition, nodes] of partitions.entries()) {
        const hadRecords = layout !== undefined && replicasIn(layout, placement, partition).includes(node);
        if (nodes.includes(node) && !hadRecords) missing.add(partition);
      }
    }
    return missing.size === 0 ? [] : { node, time, partitions: [...missing].sort((a, b) => a - b) };
  });
}

/**
 * Whether a cluster with this state refuses the restored folder, because it is from before a removal, or from an
 * abandoned cluster log.
 */
export function isRefused({ node, record }: Part, { departures, topology }: ClusterState): boolean {
  const step = record?.state.topology.step ?? 0;
  const departure = Object.hasOwn(departures, node) ? departures[node] : undefined;
  return step > topology.step || isBarred(departure, { step, bornStep: record?.bornStep ?? FIRST_TOPOLOGY_VERSION });
}
