/**
 * Reads and changes the value of a key. A change is made only while the key has the value that its user has seen.
 *
 * In an agreed bucket that is a condition of the write. Other buckets have no conditions, and a register takes any later write
 * whatever its context is. So the key is read again just before the write.
 */

import type { ClusterStatus } from "#built/api/reports/reports.js";
import type { ValueResponse } from "#built/api/responses.js";
import { batch, Refusal } from "./api.js";
import { type Expiring, lastExpiry } from "./expiry.js";
import type { KeyName } from "./texts.js";

export interface Stored {
  /** The values of the key: none, one, or several siblings. */
  readonly contents: readonly ValueResponse[];
  readonly context: string;
}

/** A key as its screen shows it. */
export interface Shown {
  readonly name: KeyName;
  readonly settings: ClusterStatus["defaults"];
  readonly stored: Stored;
  /** The consistency level of the read on the screen. */
  readonly level: string;
}

export type ValueChange =
  | { readonly kind: "put"; readonly contentType: string; readonly value: string }
  | { readonly kind: "keep"; readonly sibling: ValueResponse }
  /** A change of a counter, a set or a map. It is sent as it was typed, so that its numbers keep their digits. */
  | { readonly kind: "operation"; readonly json: string }
  | { readonly kind: "delete" };

/** `force`: the user wants the change whatever value the key has by now. `create`: the user knows that the value has gone. */
export type Intent = "change" | "force" | "create";

/** `outdated`: nothing was written, because the value has changed. `outlived`: a newer value has stayed after a delete. */
export type Outcome = "done" | "outdated" | "outlived";

/** Only a batch tells when values expire, and a change must keep that. Throws why the read has failed. */
export async function readStored(name: KeyName, level: string): Promise<Stored> {
  const request = { reads: [name], r: level, readRepair: "never", merge: "never", details: true };
  const [result] = await batch(JSON.stringify(request));
  if (result?.context === undefined) throw new Error(result?.detail);
  return {
    contents: result.status === 200 ? [result as ValueResponse] : (result.siblings ?? []),
    context: result.context,
  };
}

/** Makes a change, unless the value is outdated. Throws why the change has failed. */
export async function makeChange(shown: Shown, change: ValueChange, intent: Intent): Promise<Outcome> {
  const isAgreed = shown.settings.writes === "agreed";
  const isForced = intent === "force";
  // A touch moves the expiry of an agreed value and keeps its version, so the condition would not notice it.
  const isConditionEnough = isAgreed && shown.stored.contents[0]?.expiresAt === undefined;
  const base = isConditionEnough && !isForced ? shown.stored : await readAgain(shown);
  if (isForced ? hasGone(shown.stored, base) : !isSameValue(shown.stored, base)) return "outdated";

  const { context, contents } = base;
  const ifUnchanged = contents.length === 0 ? { ifAbsent: true } : { ifVersion: context };
  const item = JSON.stringify({ ...shown.name, ...fieldsOf(change, base), ...(isAgreed ? ifUnchanged : { context }) });
  const [result] = await batch(
    `{"writes":[${change.kind === "operation" ? `{"op":${change.json},${item.slice(1)}` : item}]}`,
  );
  if (result?.status === 412) return "outdated";
  if (result === undefined || result.status >= 400)
    throw new Refusal(result?.status ?? 0, result?.detail ?? "the node has not said why", result?.mayHaveApplied);
  const after = change.kind === "delete" ? await readAgain(shown).catch(() => undefined) : undefined;
  return after !== undefined && after.contents.length > 0 ? "outlived" : "done";
}

/**
 * The fields of the write in a batch. They name the time of an expiry, because a `ttl` would count from the arrival. That
 * also keeps a key expired whose time has come since it was read.
 */
function fieldsOf(change: ValueChange, { contents }: Stored): object {
  switch (change.kind) {
    case "put":
      return { contentType: change.contentType, value: change.value, ...expiryOfPut(contents) };
    case "keep":
      return { contentType: change.sibling.contentType, value: change.sibling.value, ...expiryOfPut([change.sibling]) };
    case "operation":
      // A permanent counter, set or map ignores the bucket's ttl by itself.
      return { expiresAt: lastExpiry(contents) };
    case "delete":
      return { delete: true };
  }
}

/** A put replaces the expiry, and only a new key may get the bucket's ttl. */
function expiryOfPut(replaced: readonly Expiring[]): object {
  if (replaced.length === 0) return {};
  const expiresAt = lastExpiry(replaced);
  return expiresAt === undefined ? { ttl: "none" } : { expiresAt };
}

/** One replica may lack the newer value, so a quorum is asked. The level of the screen is the last resort. */
async function readAgain({ name, level }: Shown): Promise<Stored> {
  try {
    if (level !== "ONE") return await readStored(name, level);
    return await readStored(name, "QUORUM").catch(() => readStored(name, level));
  } catch (error) {
    // This is no Refusal, because no write was sent that could have been applied.
    throw new Error(`the key could not be read to see whether it has changed (${(error as Error).message})`);
  }
}

/** Whether a value has expired or was deleted between two reads. */
export function hasGone(before: Stored, after: Stored): boolean {
  return before.contents.length > 0 && after.contents.length === 0;
}

export function isSameValue(one: Stored, other: Stored): boolean {
  return one === other || summaryOf(one) === summaryOf(other);
}

/** All that the screen shows of a value, and that a change would replace. */
function summaryOf({ contents }: Stored): string {
  return contents
    .map(({ contentType, value, expiresAt }) => JSON.stringify([contentType, value, expiresAt]))
    .sort()
    .join();
}
