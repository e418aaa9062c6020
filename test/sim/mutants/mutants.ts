/**
 * All mutants, in the order of the docs.
 */
import { CLEAR_MUTANTS } from "./clear-mutants.js";
import { ASK_MUTANTS, DATACENTER_MUTANTS, READ_MUTANTS, WRITE_MUTANTS } from "./coordinator-mutants.js";
import { INDEX_MUTANTS } from "./index-mutants.js";
import type { Mutant } from "./mutant.js";
import { RANGE_MUTANTS } from "./range-mutants.js";
import { HEAL_MUTANTS, SYNC_MUTANTS } from "./repair-mutants.js";
import { DURABILITY_MUTANTS, MERGE_MUTANTS, STAMP_MUTANTS, VOTE_MUTANTS } from "./replica-mutants.js";
import { HINT_MUTANTS, REAPER_MUTANTS } from "./tombstone-mutants.js";
import { LATTICE_MUTANTS, MINTING_MUTANTS } from "./update-mutants.js";

export const MUTANTS: readonly Mutant[] = [
  ...MERGE_MUTANTS,
  ...DURABILITY_MUTANTS,
  ...VOTE_MUTANTS,
  ...STAMP_MUTANTS,
  ...READ_MUTANTS,
  ...RANGE_MUTANTS,
  ...CLEAR_MUTANTS,
  ...WRITE_MUTANTS,
  ...DATACENTER_MUTANTS,
  ...ASK_MUTANTS,
  ...SYNC_MUTANTS,
  ...HEAL_MUTANTS,
  ...HINT_MUTANTS,
  ...REAPER_MUTANTS,
  ...LATTICE_MUTANTS,
  ...MINTING_MUTANTS,
  ...INDEX_MUTANTS,
];
