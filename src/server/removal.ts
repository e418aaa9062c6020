/**
 * What a data directory remembers of its node's removal from the cluster.
 *
 * Such a folder has missed deletes, and nobody would fetch what is written to it. The members refuse it, but they may be
 * out of reach at its next start. So the first refusal is stored.
 */
import { readStateRecord } from "../core/cluster-log/records.js";
import { isBarred } from "../core/membership/shared-settings.js";
import type { NodeId, Storage } from "../core/ports.js";
import { ownRecord, readOwnRecord, SPACE } from "../core/replica/storage-keys.js";
import { utf8 } from "../util/bytes.js";

/**
 * The key of the record. Backups leave its space out, so a cluster that is restored to a time before the removal has
 * the node again.
 */
const REMOVAL_KEY = Uint8Array.of(SPACE.log, 1);

/** Stores that `witness` has refused this folder. `onStored` also comes if the disk has failed: the node ends anyway. */
export function noteRemoval(storage: Storage, witness: NodeId, onStored: () => void): void {
  storage.commit([{ ...ownRecord(REMOVAL_KEY, utf8(witness)), mustSync: true }], () => onStored());
  storage.release();
}

/** Says why a node must not start with this store, or returns undefined if the store knows of no removal. */
export function knownRemoval(storage: Pick<Storage, "durable">, self: NodeId): string | undefined {
  const witness = readOwnRecord(storage, REMOVAL_KEY);
  if (witness !== undefined) return removalText(self, Buffer.from(witness).toString());
  const record = readStateRecord(storage);
  if (record === undefined || !Object.hasOwn(record.state.departures, self)) return undefined;
  const { departures, topology } = record.state;
  const isRemoved = isBarred(departures[self], { step: topology.step, bornStep: record.bornStep });
  return isRemoved ? removalText(self, "the cluster log") : undefined;
}

export function removalText(self: NodeId, witness: string): string {
  const remedy = `take its line out of the cluster file; or, to add it again, move its data directory away and start it`;
  return `${self} was removed from the cluster, as ${witness} has told it, and its data have missed deletes: ${remedy}`;
}
