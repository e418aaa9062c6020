/**
 * `bucket.changes()`: reads the pages of a feed, drops duplicates, and gives each change a cursor that is safe to keep.
 */

import { createHash } from "node:crypto";
import type { ChangePageResponse, ChangeResponse } from "../../api/responses.js";
import type { EveryField } from "../../util/every-field.js";
import { PAGE_CHANGES_MAX, PageGrowth } from "../../util/page-growth.js";
import { checkLimit } from "../buckets/listing.js";
import { checkKey, checkText } from "../checks/arguments.js";
import { AT_QUORUM, checkOptions } from "../checks/option-checks.js";
import { errorOf, MurmurError } from "../errors.js";
import { BucketErrors } from "../explanations/call-errors.js";
import type { ClientDeps } from "../shared.js";
import { closable } from "../time/closable.js";
import { contentsOf, expiryOf, plainOf } from "../values/values.js";
import { EarlyPage } from "./early-page.js";
import { askForPage, isOutage, throughOutages, whyNotCaughtUp } from "./pages.js";
import type { Change, ChangesOptions, WatchedChange } from "./types.js";

export function changesOf<Value>(
  shared: ClientDeps,
  bucket: string,
  options: ChangesOptions,
): AsyncGenerator<Change<Value>, void, undefined> {
  const early = options?.after === "now" ? new EarlyPage(shared, bucket, () => checkedCopy(options)) : undefined;
  return closable(new BucketErrors(shared, bucket), "changes", options, (signal) =>
    readChanges(shared, bucket, { ...checkedCopy(options), signal }, early?.take(signal)),
  );
}

/** Options may be an instance of a class, of which a spread would lack the getters. */
function checkedCopy(options: ChangesOptions): ChangesOptions {
  checkChangesOptions(options);
  const { after, prefix, key, limit, reset, follow, timeoutMs, merge, onError, signal } = options;
  return {
    after,
    prefix,
    key,
    limit,
    reset,
    follow,
    timeoutMs,
    merge,
    onError,
    signal,
  } satisfies EveryField<ChangesOptions>;
}

async function* readChanges<Value>(
  shared: ClientDeps,
  bucket: string,
  options: ChangesOptions,
  firstPage: Promise<ChangePageResponse> | undefined,
): AsyncGenerator<Change<Value>, void, undefined> {
  const { signal, follow } = options;
  const growth = new PageGrowth(options.limit);
  const yielded = new YieldedStates();
  let after = options.after ?? "start";
  for (let early = firstPage; ; early = undefined) {
    const asked = { ...options, limit: growth.limit };
    let page: ChangePageResponse;
    try {
      page = await (early ?? throughOutages(shared, bucket, options, () => askForPage(shared, bucket, after, asked)));
    } catch (error) {
      checkMayStartOver(error, options, early !== undefined);
      after = "start";
      continue;
    }
    const { next, lagMs } = page;
    const fresh = page.changes.filter((response) => yielded.add(response));
    // The first pages are so small that they often have only duplicates. A caller would take an `idle` for the end.
    const isCutShort = page.hasMore && page.changes.length > 0 && asked.limit < (options.limit ?? PAGE_CHANGES_MAX);
    if (fresh.length === 0 && !isCutShort) yield { kind: "idle", cursor: next, lagMs };
    for (const [index, response] of fresh.entries()) {
      if (signal?.aborted) throw signal.reason;
      // A page has one cursor. A reader that stops within it has to get the whole page again.
      const cursor = index === fresh.length - 1 ? next : after;
      yield Object.assign(changeOf<Value>(shared, bucket, response, page.type), { cursor, lagMs });
    }
    // An early page is old, so the reader has not caught up with it.
    if (follow === false && early === undefined && isLast(page)) return;
    growth.onPage(page);
    after = next;
  }
}

/** Whether the reader has caught up with this page. Throws if it cannot, because a datacenter is missing. */
function isLast(page: ChangePageResponse): boolean {
  const detail = whyNotCaughtUp(page);
  if (detail !== undefined) throw errorOf({ code: "unavailable", detail });
  return !page.hasMore;
}

/** Throws the error, unless the reader can make up for the changes that it has missed by listing all keys. */
function checkMayStartOver(error: unknown, { reset, signal, onError }: ChangesOptions, isEarly: boolean): void {
  if (reset === false) throw error;
  // Without its early page, the reader has no cursor of the moment that it has asked for.
  if (isEarly && isOutage(error, signal)) onError?.(error);
  else if (!isExpiry(error)) throw error;
}

export function isExpiry(error: unknown): boolean {
  return error instanceof MurmurError && error.code === "cursor-expired";
}

function checkChangesOptions(options: ChangesOptions): void {
  checkOptions("changes", options, AT_QUORUM);
  const { after, prefix, key, limit } = options;
  checkText(after ?? "start", "after");
  if (prefix !== undefined) checkText(prefix, "prefix");
  if (key !== undefined) checkKey(key);
  checkLimit(limit, "changes");
}

/** A change as callers get it. `type` is that of the values, if they are counters, sets or maps. */
export function changeOf<Value>(
  { contexts, useBigInt }: ClientDeps,
  bucket: string,
  response: ChangeResponse,
  type: string | undefined,
): WatchedChange<Value> {
  const { kind, key = "", key64, sort, context = "" } = response;
  if (kind === "reset") return { kind };
  const address = { key, ...(key64 !== undefined && { key64 }), ...(sort !== undefined && { sort }) };
  if (kind === "clear") return { kind, ...address, from: response.from, to: response.to };
  // A write that reacts to this change must get a later timestamp, as after a read.
  if (key64 === undefined) contexts.onSeen({ bucket, key, sort }, context);
  if (kind === "delete") return { kind, ...address, context, ...(response.agreed && { version: undefined }) };
  const contents = contentsOf<Value>(response, useBigInt);
  return {
    kind,
    ...address,
    ...contents,
    context,
    ...(response.fence !== undefined && { version: context }),
    ...expiryOf(response),
    ...plainOf(type, contents.value),
  };
}

/** The duplicates of a write come within a page or two, so few keys have to be remembered. */
const REMEMBERED_MAX = 5000;
const UNHASHED_CHARACTERS_MAX = 512;

/** A short text that is the same for equal states of a key. */
export function fingerprintOf({ kind, context, value, siblings, expiresAt }: ChangeResponse): string {
  const whole = `${kind} ${context} ${expiresAt} ${siblings?.map((each) => each.value).join() ?? value}`;
  return whole.length <= UNHASHED_CHARACTERS_MAX ? whole : createHash("sha256").update(whole).digest("base64");
}

/** The states that a reader has yielded lately. Each replica's journal has an entry for a write, so most come again. */
export class YieldedStates {
  private recent = new Map<string, string>();
  private older = new Map<string, string>();

  /** Notes a change. Returns false if it has the state that was last yielded for its key. */
  add(change: ChangeResponse): boolean {
    const { kind, key, key64, sort } = change;
    // After these the reader has dropped states, and needs those that are still there once more.
    if (kind === "reset" || kind === "clear") {
      this.recent.clear();
      this.older.clear();
      return true;
    }
    const id = JSON.stringify([key, key64, sort]);
    const state = fingerprintOf(change);
    if ((this.recent.get(id) ?? this.older.get(id)) === state) return false;
    if (this.recent.size >= REMEMBERED_MAX) {
      this.older = this.recent;
      this.recent = new Map();
    }
    this.recent.set(id, state);
    return true;
  }
}
