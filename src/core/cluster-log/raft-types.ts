/**
 * What Raft stores and says: entries, the persistent state, and messages. The names are those of the paper (Ongaro
 * and Ousterhout, "In Search of an Understandable Consensus Algorithm", 2014, figure 2).
 */
import type { NodeId } from "../ports.js";

/**
 * One life of a node's disk, such as `n3/5f0c…`. A voter is a store, not a node: a node that has lost its disk has
 * forgotten its votes, so it must not vote under the same name again.
 */
export type StoreId = `${NodeId}/${string}`;

export function nodeOfStore(store: StoreId): NodeId {
  return store.slice(0, store.indexOf("/"));
}

/** Who decides. Before the first entry nobody knows the stores, so the founders are known by their nodes alone. */
export type Configuration = { readonly founders: readonly NodeId[] } | { readonly voters: readonly StoreId[] };

/** An entry with neither `command` nor `voters` is the first of its leader's term. */
export interface Entry<Command> {
  readonly term: number;
  readonly command?: Command | undefined;
  /** The voters from this entry on, whether it is committed or not. */
  readonly voters?: readonly StoreId[] | undefined;
}

/** What stands for all entries up to `index`. */
export interface Snapshot<State> {
  readonly index: number;
  readonly term: number;
  readonly configuration: Configuration;
  readonly state: State;
}

export interface PersistentState<Command, State> {
  readonly currentTerm: number;
  readonly votedFor: StoreId | undefined;
  readonly snapshot: Snapshot<State>;
  /** The entries behind the snapshot. */
  readonly log: readonly Entry<Command>[];
}

export type MessageBody<Command, State> =
  /** A trial ("PreVote") asks whether the sender could win the term, and changes nothing anywhere. */
  | { kind: "request-vote"; isTrial: boolean; lastLogIndex: number; lastLogTerm: number }
  | { kind: "vote"; isTrial: boolean }
  /** `round` comes back in the answer. It tells the leader that it still led when a read had begun. */
  | {
      kind: "append-entries";
      prevLogIndex: number;
      prevLogTerm: number;
      entries: readonly Entry<Command>[];
      leaderCommit: number;
      round: number;
    }
  | { kind: "install-snapshot"; snapshot: Snapshot<State>; round: number }
  /** With `success` the logs are equal up to `index`. Without it the leader should go on at `index`. */
  | { kind: "appended"; success: boolean; index: number; round: number }
  /** The receiver's term is over. */
  | { kind: "late" }
  /** The leader hands over: the receiver begins an election at once. */
  | { kind: "timeout-now" };

export type Message<Command, State> = Readonly<MessageBody<Command, State>> & {
  readonly from: StoreId;
  readonly to: NodeId;
  /** An answer is for the store that asked, not for the next disk of its node. */
  readonly toStore?: StoreId | undefined;
  readonly term: number;
};

export type Input<Command, State> =
  /** The election timer, which runs for a random time of several heartbeats. */
  | { readonly kind: "timeout" }
  /** A leader sends these nodes what they lack, or a heartbeat. */
  | { readonly kind: "beat"; readonly to: readonly NodeId[] }
  | { readonly kind: "received"; readonly message: Message<Command, State> }
  | { readonly kind: "propose"; readonly command: Command }
  /** Adds this store to the voters, or removes it if it is one. */
  | { readonly kind: "toggle-voter"; readonly store: StoreId }
  /** A linearizable read. `id` comes back in `reads` unless the leader loses its office first. */
  | { readonly kind: "read"; readonly id: number }
  | { readonly kind: "hand-over"; readonly to: NodeId }
  /** Replaces the committed entries up to `index` by the state that they led to. */
  | { readonly kind: "compact"; readonly index: number; readonly state: State };

/** What one input has caused. Nothing of it may leave the node before `write` is on disk, also no message to itself. */
export interface Output<Command, State> {
  /** Undefined: nothing has changed. Entries that were there before are the same objects, and need no second write. */
  readonly write: PersistentState<Command, State> | undefined;
  readonly messages: readonly Message<Command, State>[];
  /** A snapshot from the leader, which replaces the state machine before `committed` is applied. */
  readonly installed: Snapshot<State> | undefined;
  readonly committed: readonly (Entry<Command> & { readonly index: number })[];
  /** Reads that may be answered once the entry `index` is applied. */
  readonly reads: readonly { readonly id: number; readonly index: number }[];
}
