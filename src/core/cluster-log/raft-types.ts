/**
 * What Raft stores and says: entries, the persistent state, and messages. The names are those of the paper (Ongaro
 * and Ousterhout, "In Search of an Understandable Consensus Algorithm", 2014, figure 2), of Ongaro's thesis, and of
 * etcd. A few are spelled otherwise on the wire and on disk: see spelling.ts.
 */
import type { NodeId } from "../ports.js";

/**
 * The name under which a node votes, such as `n3/5f0c…`. It lasts for one life of the node's store: a node that has
 * lost its disk has forgotten its votes, so it must never vote under the same id again.
 */
export type VoterId = `${NodeId}/${string}`;

export function nodeOfVoter(voterId: VoterId): NodeId {
  return voterId.slice(0, voterId.indexOf("/"));
}

/**
 * The voters whose majority decides. Before the first entry nobody knows the voter ids, so the founders are known by
 * the names of their nodes alone.
 */
export type Configuration = { readonly founders: readonly NodeId[] } | { readonly voters: readonly VoterId[] };

/** An entry of Raft's log. One with neither `command` nor `voters` is the no-op with which a leader begins its term. */
export interface Entry<Command> {
  readonly term: number;
  readonly command?: Command | undefined;
  /** The voters from this entry on, whether it is committed or not. */
  readonly voters?: readonly VoterId[] | undefined;
}

/** A snapshot replaces all entries up to and including `index`. They are all committed, and the last one had `term`. */
export interface Snapshot<State> {
  readonly index: number;
  readonly term: number;
  readonly configuration: Configuration;
  readonly state: State;
}

/** What a node must have on disk before it sends a message. `currentTerm` never falls. */
export interface PersistentState<Command, State> {
  readonly currentTerm: number;
  /** The candidate that got this node's vote in `currentTerm`. Once it is set, it changes only with the term. */
  readonly votedFor: VoterId | undefined;
  readonly snapshot: Snapshot<State>;
  /** The entries after the snapshot: `log[0]` has the index `snapshot.index + 1`. */
  readonly log: readonly Entry<Command>[];
}

export type MessageBody<Command, State> =
  /** RequestVote. A PreVote only asks whether the sender could win the term, and changes no term and no vote. */
  | { kind: "request-vote"; isPreVote: boolean; lastLogIndex: number; lastLogTerm: number }
  /** The reply to RequestVote that grants the vote. A refusal is not sent. */
  | { kind: "vote"; isPreVote: boolean }
  /**
   * AppendEntries; without entries it is a heartbeat. `round` comes back in the reply, and tells the leader that it
   * still led after a read had begun.
   */
  | {
      kind: "append-entries";
      prevLogIndex: number;
      prevLogTerm: number;
      entries: readonly Entry<Command>[];
      leaderCommit: number;
      round: number;
    }
  | { kind: "install-snapshot"; snapshot: Snapshot<State>; round: number }
  /**
   * The reply to AppendEntries and InstallSnapshot. With `success` both logs are equal up to `index`. Without it the
   * leader should send the entries from `index` on.
   */
  | { kind: "append-entries-reply"; success: boolean; index: number; round: number }
  /** The reply to a message with a stale term. The receiver learns the present term from it. */
  | { kind: "stale-term" }
  /** TimeoutNow: the leader transfers its leadership, and the receiver begins an election at once. */
  | { kind: "timeout-now" };

export type Message<Command, State> = Readonly<MessageBody<Command, State>> & {
  readonly from: VoterId;
  readonly to: NodeId;
  /** The voter to which a reply is addressed. A node that has another id by now ignores the reply. */
  readonly toVoter?: VoterId | undefined;
  readonly term: number;
};

/** A change of the configuration by one voter (thesis, 4.1). The leader ignores one that would change nothing. */
export interface VoterChange {
  readonly kind: "add-voter" | "remove-voter";
  readonly voterId: VoterId;
}

export type Input<Command, State> =
  /** The election timeout has passed. It lasts for a random time of several heartbeats. */
  | { readonly kind: "timeout" }
  /** The heartbeat timer has fired: a leader sends these nodes the entries that they lack, or an empty message. */
  | { readonly kind: "heartbeat"; readonly to: readonly NodeId[] }
  | { readonly kind: "received"; readonly message: Message<Command, State> }
  | { readonly kind: "propose"; readonly command: Command }
  | VoterChange
  /** A linearizable read (ReadIndex). `id` comes back in `Output.reads` unless the leader steps down first. */
  | { readonly kind: "read"; readonly id: number }
  | { readonly kind: "transfer-leadership"; readonly to: NodeId }
  /** Replaces the committed entries up to `index` by the state that they led to. */
  | { readonly kind: "compact"; readonly index: number; readonly state: State };

/** What one input has caused. Nothing of it may leave the node before `write` is on disk, also no message to itself. */
export interface Output<Command, State> {
  /**
   * The state to store; undefined if it has not changed. Entries that were there before are the same objects, and need
   * no second write.
   */
  readonly write: PersistentState<Command, State> | undefined;
  readonly messages: readonly Message<Command, State>[];
  /** A snapshot from the leader, which replaces the state machine before `committed` is applied. */
  readonly installed: Snapshot<State> | undefined;
  /** The entries that this input has committed, in the order in which they must be applied. */
  readonly committed: readonly (Entry<Command> & { readonly index: number })[];
  /** Reads that may be served once the entry `index` is applied. */
  readonly reads: readonly { readonly id: number; readonly index: number }[];
}
