/**
 * The cluster's log as operators' requests see it, on any node. Callbacks come once, after the turn.
 */
import type { NodeId } from "../ports.js";
import type { Reports } from "./next-command.js";
import type { StoreId } from "./raft-types.js";
import type { ClusterState, Command, HistoryEntry } from "./state.js";

export type { HistoryEntry };

export type Outcome =
  /** This node has applied it, and obeys the new state. */
  | { readonly kind: "done" }
  /** The state has changed since `after`: nothing was done. This node has the newer one by now. */
  | { readonly kind: "stale" }
  /** No leader has answered in time. The command may still take effect. */
  | { readonly kind: "no-majority" }
  | { readonly kind: "refused"; readonly message: string };

export interface LogApi {
  /** As far as this node knows; undefined: the log is not founded yet, or has not reached this node. */
  readonly state: ClusterState | undefined;
  /** Why there is no state, as a sentence. */
  readonly whyNoState: string;
  readonly leader: NodeId | undefined;
  readonly voters: readonly StoreId[];
  /** What this node adds to its report in a survey. */
  facts: () => string;
  /** The latest entries, the oldest first. */
  history(): readonly HistoryEntry[];
  /** `after`: the revision on which the command was decided. */
  propose(command: Command, after: number, by: string, done: (outcome: Outcome) => void): void;
  /** The state with all that was committed before the call; undefined: no majority answers. */
  read(done: (state: ClusterState | undefined) => void): void;
  /** Asks all nodes that are up how far they are, also those that wait to be added. It needs no majority. */
  survey(done: (reports: Reports) => void): void;
  /** Makes a new log from the newest that survives. Refused while a majority of the voters answers. */
  recover(by: string, done: (outcome: Outcome) => void): void;
}
