/**
 * The cluster log as operators' requests see it, on any node. Each callback is called once, after the turn.
 */
import type { NodeId } from "../ports.js";
import type { ProgressReports } from "./next-command.js";
import type { VoterId } from "./raft-types.js";
import type { Reservation } from "./reservations.js";
import type { ClusterState, Command, HistoryEntry } from "./state.js";

export type { HistoryEntry };

/** The one `whyNoState` that ends by itself. */
export const BEING_FOUNDED = "the cluster log is being founded: try again in a moment";

/** How a node ends the reason for a refusal that its own disk has caused. The CLI then asks the next node. */
export const ASK_ANOTHER_NODE = "ask another node, and see `murmur status` for the remedy";

export type ProposalOutcome =
  /** This node has applied the command, and obeys the new state. */
  | { readonly kind: "done" }
  /** The state has changed since the revision `after`, so nothing was done. This node has the newer state by now. */
  | { readonly kind: "stale" }
  /** No leader has responded in time. The command may still take effect. */
  | { readonly kind: "no-majority" }
  | { readonly kind: "refused"; readonly message: string };

export interface ClusterLogApi {
  /** The latest state that this node knows; undefined if the cluster log is not founded yet, or has not reached it. */
  readonly state: ClusterState | undefined;
  /** What tells this cluster from others of its name; undefined without a state, or while only the founder has one. */
  readonly clusterId: string | undefined;
  /** Why there is no state, as a sentence. */
  readonly whyNoState: string;
  /** Why this node stays behind the cluster's topology, as a sentence; undefined unless its disk keeps it there. */
  readonly whyOutdated: string | undefined;
  readonly leader: NodeId | undefined;
  readonly voters: readonly VoterId[];
  /** The latest entries, the oldest first. */
  history(): readonly HistoryEntry[];
  /**
   * Proposes a command in the name of `by`. `after` is the revision of the state on which the command was decided. The
   * command is sent to each new leader, but only while `isWanted` says so.
   */
  propose(
    command: Command,
    after: number,
    by: string,
    done: (outcome: ProposalOutcome) => void,
    isWanted?: () => boolean,
  ): void;
  /** Reads the state with all that was committed before the call; undefined if no majority responds, or if `whyOutdated`. */
  read(done: (state: ClusterState | undefined) => void): void;
  /**
   * Asks all nodes that are up how far they are, also those that wait to be added, and what they hold of the buckets with
   * these stored names. It needs no majority.
   */
  collectReports(done: (reports: ProgressReports) => void, buckets?: readonly string[]): void;
  /** The same about one bucket, of which each node that replies stores nothing more until the revision has ended. */
  reserve(reservation: Reservation, done: (reports: ProgressReports) => void): void;
  /** Makes a new log from the newest that survives. Refused while a majority of the voters responds. */
  recover(by: string, done: (outcome: ProposalOutcome) => void): void;
}
