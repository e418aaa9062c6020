/**
 * The settings of a bucket that operators change while the cluster runs. The cluster log keeps them, and they come
 * before those of the cluster file and of the bucket's creation. They are only defaults of requests, so no stored
 * record depends on them.
 *
 * A bucket can be left with a level that its replicas cannot meet: if a raise of its replication is cancelled after the
 * level was set, or if a drop removes an override that hid such a level. `murmur bucket set` corrects that.
 */

import { durationText } from "../../util/text.js";
import type { BucketConfig, HedgePolicy } from "./cluster.js";
import { hedgePolicyText } from "./hedge-policy.js";
import type { Level } from "./limits.js";

export interface BucketOverrides {
  readonly read?: Level;
  readonly write?: Level;
  readonly hedge?: HedgePolicy;
  /** The budget of hedging, in percent. */
  readonly hedgeBudget?: number;
  /** The lifetime of values in milliseconds, or null if they never expire. */
  readonly ttl?: number | null;
  /** Whether `ttl` was set while the bucket held counters, sets or maps. */
  readonly isTtlOfChanges?: true;
}

export const CHANGEABLE = ["read", "write", "hedge", "hedgeBudget", "ttl"] as const;
export type Changeable = (typeof CHANGEABLE)[number];

/** The word for a `ttl` with which values never expire. */
export const NO_TTL = "none";

/** The values that a bucket has in the settings which can be overridden. */
export function changeableOf({ consistency, hedge, ttlMs }: BucketConfig): Required<Pick<BucketOverrides, Changeable>> {
  return { ...consistency, hedge: hedge.after, hedgeBudget: hedge.budgetPercent, ttl: ttlMs ?? null };
}

/** Whether a bucket or its cells hold counters, sets or maps, which are changed and never replaced as a whole. */
export function takesChanges({ type, cells = type }: Pick<BucketConfig, "type" | "cells">): boolean {
  return cells === "counter" || cells === "set" || cells === "map";
}

/**
 * The overrides that a bucket can obey. A cluster file may give an empty bucket another type after they were set, and a
 * `ttl` that was meant for registers must not delete counters.
 */
export function fittingOverrides(bucket: BucketConfig, overrides: BucketOverrides = {}): BucketOverrides {
  const takesTtl = bucket.type !== "redis" && takesChanges(bucket) === (overrides.isTtlOfChanges === true);
  const fits = (name: string): boolean => {
    if (name === "ttl" || name === "isTtlOfChanges") return takesTtl && "ttl" in overrides;
    return !bucket.isAgreed || name.startsWith("hedge");
  };
  return Object.fromEntries(Object.entries(overrides).filter(([name]) => fits(name)));
}

export function withOverrides(bucket: BucketConfig, overrides: BucketOverrides): BucketConfig {
  const { read, write, hedge, hedgeBudget, ttl } = { ...changeableOf(bucket), ...fittingOverrides(bucket, overrides) };
  return {
    ...bucket,
    consistency: { read, write },
    hedge: { after: hedge, budgetPercent: hedgeBudget },
    ttlMs: ttl ?? undefined,
    withoutOverrides: bucket,
  };
}

/** One of these values, as operators write it. */
export function settingText(values: BucketOverrides, name: Changeable): string {
  const value = values[name];
  if (value === null) return NO_TTL;
  if (typeof value === "object") return hedgePolicyText(value);
  return name === "ttl" ? durationText(value as number) : String(value);
}

/** The overrides that a bucket obeys, each with the value that it hides. */
export function overrideTexts(
  { withoutOverrides: base }: BucketConfig,
  overrides: BucketOverrides | undefined,
): { setting: Changeable; value: string; insteadOf: string }[] {
  if (base === undefined) return [];
  const obeyed = fittingOverrides(base, overrides);
  return CHANGEABLE.filter((setting) => setting in obeyed).map((setting) => ({
    setting,
    value: settingText(obeyed, setting),
    insteadOf: settingText(changeableOf(base), setting),
  }));
}
