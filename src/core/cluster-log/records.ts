/**
 * The records of the cluster log on a node's disk. The state is one of the node's own records, so backups take it.
 * The votes, the open entries and the reservations lie in a space of their own, which backups leave out: a restored store
 * must not vote.
 */

import type { Storage, Write } from "../ports.js";
import { isUnusable } from "../replica/damage.js";
import { ownKey, SPACE } from "../replica/storage-keys.js";
import { decode, encode } from "./encoding.js";
import type { PersistentState, VoterId } from "./raft-types.js";
import type { Reservation } from "./reservations.js";
import { fromReleasedSpelling, toReleasedSpelling } from "./spelling.js";
import type { ClusterState, Decision } from "./state.js";

const STATE_KEY = ownKey("cluster-state");
const VOTER_KEY = Uint8Array.of(SPACE.log);
/** The key between these two is that of server/removal.ts. */
const RESERVATIONS_KEY = Uint8Array.of(SPACE.log, 2);

export interface StateRecord {
  /** The latest state that this node knows to be committed. */
  readonly state: ClusterState;
  /** The topology version since which this data directory may have records. */
  readonly bornStep: number;
}

/**
 * Raft's persistent state on disk. Its snapshot is taken at the last applied entry, and lacks its state if that is the
 * one in the `StateRecord`.
 */
export interface VoterRecord extends PersistentState<Decision, ClusterState | undefined> {
  readonly logId: string;
  readonly voterId: VoterId;
  /** The `Storage.identity` of the store that wrote this record. It differs in a copy, which must not vote. */
  readonly identity: string;
}

/** Reads the stored state; undefined if there is none or it is damaged. That loses nothing, since peers have it too. */
export function readStateRecord(storage: Pick<Storage, "durable">): StateRecord | undefined {
  return read(storage, STATE_KEY);
}

/**
 * Reads the voter's record; undefined if there is none, it is damaged, or it is a copy. In each of these cases the node
 * must take a new voter id.
 */
export function readVoterRecord(storage: Storage): VoterRecord | undefined {
  const record = read<VoterRecord>(storage, VOTER_KEY);
  return record?.identity === storage.identity() ? fromReleasedSpelling(record) : undefined;
}

export function putStateRecord(record: StateRecord): Write {
  return { key: STATE_KEY, value: encode(record), mustSync: true };
}

export function putVoterRecord(record: VoterRecord): Write {
  return { key: VOTER_KEY, value: encode(toReleasedSpelling(record)), mustSync: true };
}

export function readReservations(storage: Pick<Storage, "durable">): readonly Reservation[] {
  return read(storage, RESERVATIONS_KEY) ?? [];
}

export function putReservations(reservations: readonly Reservation[]): Write {
  return { key: RESERVATIONS_KEY, value: encode(reservations), mustSync: true };
}

function read<Value>(storage: Pick<Storage, "durable">, key: Uint8Array): Value | undefined {
  try {
    const bytes = storage.durable(key);
    return bytes === undefined ? undefined : decode<Value>(bytes);
  } catch (error) {
    if (isUnusable(error)) return undefined;
    throw error;
  }
}
