/**
 * Plain names for the limits whose released names have a private word, such as carrier, mint or reap.
 *
 * An alias is replaced by the released name where a user gives it. So the code, backups and messages between nodes
 * have only released names, which nodes of earlier releases understand.
 */
import type { Limits } from "./limits.js";

/** Each alias, with the released name of its limit. */
export const LIMIT_ALIASES = {
  writeAgeMsMax: "carrierAgeMaxMs",
  updateRetryAfterMs: "mintRepeatAfterMs",
  firstUpdateReadMs: "mintReadMs",
  readRepairSpareAfterMs: "mendSpareAfterMs",
  tombstoneCollectionIntervalMs: "reapIntervalMs",
  collectedTombstonesMax: "reapRowsMax",
  recordRepairsPendingMax: "healRowsPendingMax",
  recordRepairRetryMs: "healRetryMs",
  recordRepairRetryMsMax: "healRetryMsMax",
  storeRebuildIntervalMs: "salvageIntervalMs",
  lostUpdatesMax: "overwriteItemsMax",
  backgroundIdlePercent: "upkeepIdlePercent",
  backgroundBusyPercent: "upkeepBusyPercent",
  backgroundLagMs: "upkeepLagMs",
  backgroundPauseMsMax: "upkeepRestMsMax",
  peerBatchItemsMax: "gatherItemsMax",
  peerBatchBytesMax: "gatherBytesMax",
  relayBackoffMs: "relayRestMs",
  treeSaveIntervalMs: "treeNoteIntervalMs",
} as const satisfies Record<string, keyof Limits>;

export type LimitAlias = keyof typeof LIMIT_ALIASES;

/** Limits as a user gives them: any of them, each by its alias or by its released name. */
export type GivenLimits = { readonly [Name in keyof Limits | LimitAlias]?: number | undefined };

const PAIRS = Object.entries(LIMIT_ALIASES) as [alias: LimitAlias, released: keyof Limits][];

export function aliasOf(name: keyof Limits): LimitAlias | undefined {
  return PAIRS.find(([, released]) => released === name)?.[0];
}

/** The same limits without aliases. If both names of a limit are given, the value of the alias is used. */
export function withReleasedNames(given: GivenLimits): Partial<Limits> {
  const limits: Record<string, number | undefined> = { ...given };
  for (const [alias, released] of PAIRS) {
    if (given[alias] !== undefined) limits[released] = given[alias];
    delete limits[alias];
  }
  return limits;
}

/** The limits that are given under both names with different values, each with the sentence that rejects it. */
export function aliasConflicts(given: GivenLimits): { alias: LimitAlias; sentence: string }[] {
  return PAIRS.flatMap(([alias, released]) => {
    const [value, other] = [given[alias], given[released]];
    if (value === undefined || other === undefined || value === other) return [];
    const sentence = `expected one value, found ${value} here and ${other} for ${released}`;
    return { alias, sentence: `${sentence}, which is an older name of the same limit; keep only one of them` };
  });
}
