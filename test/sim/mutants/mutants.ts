/** All mutants, but for those of Raft, which core/cluster-log/raft.test.ts kills. */

import { AGREEMENT_MUTANTS } from "./agreement-mutants.js";
import { ARCHIVE_MUTANTS } from "./archive-mutants.js";
import { BACKUP_EXPORT_MUTANTS } from "./backup-export-mutants.js";
import { CALL_MUTANTS } from "./call-mutants.js";
import { CLEAR_MUTANTS } from "./clear-mutants.js";
import { COLLECTION_MUTANTS } from "./collection-mutants.js";
import { COMBINED_ROUND_MUTANTS } from "./combined-round-mutants.js";
import { CONVERSION_MUTANTS } from "./conversion-mutants.js";
import { ASK_MUTANTS, DATACENTER_MUTANTS, READ_MUTANTS, WRITE_MUTANTS } from "./coordinator-mutants.js";
import { DEAD_VALUE_MUTANTS } from "./dead-value-mutants.js";
import { DEFINITION_MUTANTS } from "./definition-mutants.js";
import { DIRECTORY_MUTANTS } from "./directory-mutants.js";
import { DROP_MUTANTS } from "./drop-mutants.js";
import { EXPIRY_MUTANTS } from "./expiry-mutants.js";
import { EXPRESSION_MUTANTS } from "./expression-mutants.js";
import { FAR_MUTANTS } from "./far-mutants.js";
import { FEED_MUTANTS } from "./feed-mutants.js";
import { HOLD_MUTANTS } from "./hold-mutants.js";
import { DIRECTED_INDEX_MUTANTS, INDEX_MUTANTS } from "./index-mutants.js";
import { ITEM_MUTANTS } from "./item-mutants.js";
import { LATE_WRITE_MUTANTS } from "./late-write-mutants.js";
import { LAYOUT_MUTANTS } from "./layout-mutants.js";
import { LIFE_MUTANTS } from "./life-mutants.js";
import { isDirected, type Mutant } from "./mutant.js";
import { PROPOSER_MUTANTS } from "./proposer-mutants.js";
import { RANGE_MUTANTS } from "./range-mutants.js";
import { REDO_MUTANTS } from "./redo-mutants.js";
import { REGIONAL_MUTANTS } from "./regional-mutants.js";
import { REGRESSION_MUTANTS } from "./regression-mutants.js";
import { HEAL_MUTANTS, SYNC_MUTANTS } from "./repair-mutants.js";
import { REPEATED_WRITE_MUTANTS } from "./repeated-write-mutants.js";
import { DURABILITY_MUTANTS, MERGE_MUTANTS, STAMP_MUTANTS, VOTE_MUTANTS } from "./replica-mutants.js";
import { ROUND_MUTANTS } from "./round-mutants.js";
import { SESSION_MUTANTS } from "./session-mutants.js";
import { SHARED_EDIT_MUTANTS } from "./shared-edit-mutants.js";
import { SLOW_MUTANTS } from "./slow-mutants.js";
import { SQLITE_MUTANTS } from "./sqlite-mutants.js";
import { TABLE_MUTANTS } from "./table-mutants.js";
import { TICKET_MUTANTS } from "./ticket-mutants.js";
import { HINT_MUTANTS, REAPER_MUTANTS } from "./tombstone-mutants.js";
import { DIRECTED_TRANSACTION_MUTANTS, TRANSACTION_MUTANTS } from "./transaction-mutants.js";
import { UNTORN_READ_MUTANTS } from "./untorn-read-mutants.js";
import { LATTICE_MUTANTS, MINTING_MUTANTS } from "./update-mutants.js";
import { VALIDATION_MUTANTS } from "./validation-mutants.js";

export const MUTANTS: readonly Mutant[] = [
  ...MERGE_MUTANTS,
  ...DURABILITY_MUTANTS,
  ...VOTE_MUTANTS,
  ...STAMP_MUTANTS,
  ...READ_MUTANTS,
  ...COLLECTION_MUTANTS,
  ...RANGE_MUTANTS,
  ...CLEAR_MUTANTS,
  ...WRITE_MUTANTS,
  ...DATACENTER_MUTANTS,
  ...FAR_MUTANTS,
  ...ASK_MUTANTS,
  ...SYNC_MUTANTS,
  ...HEAL_MUTANTS,
  ...HINT_MUTANTS,
  ...REAPER_MUTANTS,
  ...LATTICE_MUTANTS,
  ...MINTING_MUTANTS,
  ...SHARED_EDIT_MUTANTS,
  ...INDEX_MUTANTS,
  ...DIRECTED_INDEX_MUTANTS,
  ...TABLE_MUTANTS,
  ...DIRECTORY_MUTANTS,
  ...TRANSACTION_MUTANTS,
  ...DIRECTED_TRANSACTION_MUTANTS,
  ...UNTORN_READ_MUTANTS,
  ...TICKET_MUTANTS,
  ...PROPOSER_MUTANTS,
  ...COMBINED_ROUND_MUTANTS,
  ...ITEM_MUTANTS,
  ...VALIDATION_MUTANTS,
  ...AGREEMENT_MUTANTS,
  ...EXPIRY_MUTANTS,
  ...EXPRESSION_MUTANTS,
  ...HOLD_MUTANTS,
  ...DROP_MUTANTS,
  ...CONVERSION_MUTANTS,
  ...DEFINITION_MUTANTS,
  ...SLOW_MUTANTS,
  ...BACKUP_EXPORT_MUTANTS,
  ...ARCHIVE_MUTANTS,
  ...FEED_MUTANTS,
  ...DEAD_VALUE_MUTANTS,
  ...LIFE_MUTANTS,
  ...LAYOUT_MUTANTS,
  ...REGIONAL_MUTANTS,
  ...REPEATED_WRITE_MUTANTS,
  ...CALL_MUTANTS,
  ...LATE_WRITE_MUTANTS,
  ...ROUND_MUTANTS,
  ...SESSION_MUTANTS,
  ...SQLITE_MUTANTS,
  ...REDO_MUTANTS,
  ...REGRESSION_MUTANTS,
];

/** The mutants that a seed must kill. */
export const SEEDED_MUTANTS: readonly Mutant[] = MUTANTS.filter((mutant) => !isDirected(mutant));
