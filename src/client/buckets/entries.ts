/**
 * `entries`: all keys or cells of a bucket with their values, in one request for each page.
 */

import type { EntryResponse, KeyPageResponse } from "../../api/responses.js";
import { WalkDistance } from "../../util/walk-distance.js";
import { checkOptions } from "../checks/option-checks.js";
import { badResponse, MurmurError, SiblingsError } from "../errors.js";
import { BucketErrors } from "../explanations/call-errors.js";
import { askAny } from "../requests/cluster-call.js";
import { atKnownLevel } from "../requests/known-level.js";
import type { ClientDeps } from "../shared.js";
import { closable } from "../time/closable.js";
import type { Abort, EntriesOptions, Entry } from "../types/options.js";
import { inMs } from "../values/temporal.js";
import { contentsOf, expiryOf, plainOf } from "../values/values.js";
import {
  type ArrivedPage,
  FIRST_LIMIT,
  limitAfterPage,
  limitAfterTimeout,
  PAGE_ENTRIES_DEFAULT,
} from "./entry-limit.js";
import { binaryKeyError, isSmallLimit, listingCall, untilAborted } from "./listing.js";

type Entries<Value> = AsyncGenerator<Entry<Value>, void, undefined>;

interface EntryPage<Value> extends ArrivedPage {
  readonly entries: readonly Entry<Value>[];
  readonly next: string | undefined;
  readonly node: string;
}

export function entriesOf<Value>(shared: ClientDeps, bucket: string, options: EntriesOptions): Entries<Value> {
  return closable(new BucketErrors(shared, bucket), "entries", options, (signal) =>
    allEntries(shared, bucket, options, signal),
  );
}

async function* allEntries<Value>(
  shared: ClientDeps,
  bucket: string,
  options: EntriesOptions,
  signal: Abort,
): Entries<Value> {
  checkOptions("entries", options);
  const { prefix, limit, consistency, r, hedge, timeoutMs, single } = options;
  const pages = new EntryPages<Value>(shared, bucket);
  let { after } = options;
  do {
    const rest = { prefix, after, limit, consistency, r, hedge, timeoutMs, single, signal };
    const page = await pages.ask(rest);
    for (const entry of untilAborted(page.entries, signal)) {
      // The entries before this one are yielded first, so the size of a page does not decide which of them a caller gets.
      if (single === true && entry.siblings.length > 1)
        throw new SiblingsError(entry.siblings, entry.context, page.node);
      yield entry;
    }
    after = page.next;
  } while (after !== undefined);
}

/** Asks for the pages of one walk, and chooses their size unless the caller has (entry-limit.ts). */
class EntryPages<Value> {
  private readonly distance = new WalkDistance();
  private limit = FIRST_LIMIT;

  constructor(
    private readonly shared: ClientDeps,
    private readonly bucket: string,
  ) {}

  async ask(options: EntriesOptions): Promise<EntryPage<Value>> {
    const { shared, bucket, distance } = this;
    if (options.limit !== undefined)
      return askForEntries(shared, bucket, options, distance, isSmallLimit(options.limit));

    const { entries } = this.limit;
    const limit = entries < Math.min(PAGE_ENTRIES_DEFAULT, shared.nodeLimits.listKeys) ? entries : undefined;
    try {
      const page = await askForEntries<Value>(shared, bucket, { ...options, limit }, distance, false);
      this.limit = limitAfterPage(this.limit, page, inMs(options.timeoutMs ?? shared.timeoutMs, "timeoutMs"));
      return page;
    } catch (error) {
      if (!(error instanceof MurmurError)) throw error;
      const wasAboveNodeLimit = error.code === "bad-request" && (limit ?? 0) > shared.nodeLimits.listKeys;
      if (wasAboveNodeLimit) return this.ask(options);

      const smaller = error.code === "timeout" && this.mayBeTooLarge ? limitAfterTimeout(this.limit) : undefined;
      if (smaller === undefined) throw error;
      this.limit = smaller;
      return this.ask(options);
    }
  }

  /**
   * A first page of keys is no larger than the pages of other calls, so a walk over a dead cluster fails in one timeout.
   * But a first page of cells spans many rows.
   */
  private get mayBeTooLarge(): boolean {
    return this.limit !== FIRST_LIMIT || this.shared.knownNodes.hasCells(this.bucket) === true;
  }
}

/** A page that is sized to fill the link is never brief. */
async function askForEntries<Value>(
  shared: ClientDeps,
  bucket: string,
  options: EntriesOptions,
  distance: WalkDistance,
  isBrief: boolean,
): Promise<EntryPage<Value>> {
  const call = () => ({
    ...listingCall(shared, bucket, options, true),
    isBrief,
    headers: Object.entries(distance.headers).flat(),
  });
  const askedMs = shared.world.nowMs();
  const response = await atKnownLevel(shared, bucket, options, (bounds) => askAny(shared, call(), bounds));
  const elapsedMs = shared.world.nowMs() - askedMs;
  distance.onPage(elapsedMs, response.headers["murmur-took"]?.toString());
  const { entries: listed, next, type } = response.json as KeyPageResponse;
  if (!Array.isArray(listed)) throw badResponse("a page of entries", response.from.url, false);

  const entries: Entry<Value>[] = [];
  for (const item of listed as readonly EntryResponse[]) {
    const { key, sort, context } = item;
    if (key === undefined) throw binaryKeyError(bucket);
    shared.contexts.onSeen({ bucket, key, sort }, context);
    entries.push(entryOf<Value>(key, item, type, shared.useBigInt));
  }
  return {
    entries,
    next: next ?? undefined,
    node: response.from.url,
    count: listed.length,
    bytes: response.bytes,
    elapsedMs,
  };
}

function entryOf<Value>(key: string, item: EntryResponse, type: string | undefined, useBigInt: boolean): Entry<Value> {
  const { sort, context, fence } = item;
  const { value, values, siblings, contentType } = contentsOf<Value>(item, useBigInt);
  const entry =
    sort === undefined
      ? { key, value, values, siblings, contentType, context }
      : { key, sort, value, values, siblings, contentType, context };
  return Object.assign(entry, expiryOf(item), fence === undefined ? plainOf(type, value) : { version: context });
}
