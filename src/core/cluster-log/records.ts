/**
 * The two records of the log on a node's disk. The state is one of the node's own records, so backups take it. The
 * votes and open entries lie in a space of their own, which backups leave out: a restored store must not vote.
 */

import { MalformedBytes } from "../../util/bytes.js";
import { type Storage, StorageDamage, type Write } from "../ports.js";
import { ownKey, SPACE } from "../replica/rows.js";
import { decode, encode } from "./encoding.js";
import type { PersistentState, StoreId } from "./raft-types.js";
import type { ClusterState, Decision } from "./state.js";

const STATE_KEY = ownKey("cluster-state");
const VOTER_KEY = Uint8Array.of(SPACE.log);

export interface StateRecord {
  /** The latest state that this node knows to be committed. */
  readonly state: ClusterState;
  /** The step since which this folder may have rows. */
  readonly bornStep: number;
}

/** The snapshot is of the last applied entry. It lacks its state if that is the one of the `StateRecord`. */
export interface VoterRecord extends PersistentState<Decision, ClusterState | undefined> {
  readonly logId: string;
  readonly store: StoreId;
  /** See `Storage.identity`. */
  readonly identity: string;
}

/** Undefined: there is none, or it is damaged. Peers have the state too. */
export function readStateRecord(storage: Pick<Storage, "durable">): StateRecord | undefined {
  return read(storage, STATE_KEY);
}

/** Undefined: there is none, it is damaged, or it is a copy. In each case the node must become another store. */
export function readVoterRecord(storage: Storage): VoterRecord | undefined {
  const record = read<VoterRecord>(storage, VOTER_KEY);
  return record?.identity === storage.identity() ? record : undefined;
}

export function putStateRecord(record: StateRecord): Write {
  // Earlier releases know only the first step, and would serve rows of which they are no owners.
  const format = record.state.topology.step > 1 ? 2 : undefined;
  return { key: STATE_KEY, value: encode(record), mustSync: true, format };
}

export function putVoterRecord(record: VoterRecord): Write {
  return { key: VOTER_KEY, value: encode(record), mustSync: true };
}

function read<Value>(storage: Pick<Storage, "durable">, key: Uint8Array): Value | undefined {
  try {
    const bytes = storage.durable(key);
    return bytes === undefined ? undefined : decode<Value>(bytes);
  } catch (error) {
    if (error instanceof StorageDamage || error instanceof MalformedBytes) return undefined;
    throw error;
  }
}
