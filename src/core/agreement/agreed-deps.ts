/**
 * The dependencies of requests to agreed buckets: those of any coordinator, and the state that only agreement needs.
 */

import type { Agreement, CoordinatorDeps } from "../coordinator/deps.js";
import type { LastProposers } from "./last-proposers.js";
import type { BackupHold } from "./transactions/backup-hold.js";
import type { FirstKeyLooks } from "./transactions/lock-passing.js";

/** A node has one of these, which all its coordinators share. They know only the methods of `Agreement`. */
export interface NodeAgreement extends Agreement {
  readonly lastProposers: LastProposers;
  readonly backupHold: BackupHold;
  /** The committed attempts of transactions whose locks this node is resolving; see transaction-finish.ts. */
  readonly completing: Set<string>;
  readonly firstKeyLooks: FirstKeyLooks;
}

export interface AgreedDeps extends CoordinatorDeps {
  readonly agreement: NodeAgreement;
}
