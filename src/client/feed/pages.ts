/**
 * The requests of a reader of a feed. Any node serves any page, so after a failure the same request goes to another one.
 */

import type { ChangePageResponse } from "../../api/responses.js";
import type { EveryField } from "../../util/every-field.js";
import { PAGE_CHANGES_MAX } from "../../util/page-growth.js";
import { queryOf } from "../buckets/listing.js";
import { warnOnce } from "../checks/option-checks.js";
import { badResponse, MurmurError } from "../errors.js";
import { askAny } from "../requests/cluster-call.js";
import { isTransient } from "../requests/retry.js";
import type { ClientDeps } from "../shared.js";
import { outageMs, pause } from "../time/waiting.js";
import { inMs } from "../values/temporal.js";
import type { ChangesOptions } from "./types.js";

/** How long a node holds back an empty page. A node that hangs delays the reader by this time, so it is short. */
const WAIT_MS = 5000;

export async function askForPage(
  shared: ClientDeps,
  bucket: string,
  after: string,
  { prefix, key, limit = PAGE_CHANGES_MAX, merge, follow, signal, timeoutMs: given = shared.timeoutMs }: ChangesOptions,
  headers: readonly string[] = [],
): Promise<ChangePageResponse> {
  const { world, nodeLimits } = shared;
  const timeoutMs = inMs(given, "timeoutMs");
  const waitMs = follow === false ? 0 : WAIT_MS;
  const waitsUntilMs = world.nowMs() + waitMs;
  const parameters = { after, prefix: prefix || undefined, key, limit, merge };
  parameters satisfies EveryField<ChangesOptions, "reset" | "follow" | "timeoutMs" | "signal" | "onError">;
  const query = queryOf(parameters);
  const path = (leftMs: number) => {
    const wait = Math.max(0, Math.floor(waitsUntilMs - world.nowMs()));
    const timeout = Math.min(leftMs, nodeLimits.timeoutMs(timeoutMs));
    return `/v1/buckets/${bucket}/changes?${query}&wait=${wait}ms&timeout=${timeout}ms`;
  };
  const call = { method: "GET", path, fields: ["changes"], isWrite: false, isForFeed: true, waitsUntilMs } as const;
  // `throughOutages` does the waiting, and tells the reader of each failure.
  const bounds = { timeoutMs: timeoutMs + waitMs, signal, isPatient: false };
  const prefer = preferenceOfReader(shared.knownNodes.localLevels.isTied);
  const { json, from } = await askAny(shared, { ...call, headers: [...headers, "Prefer", prefer] }, bounds);
  const page = json as ChangePageResponse;
  if (Array.isArray(page.changes) && typeof page.next === "string") return page;
  throw badResponse("a page of changes", from.url, false);
}

/**
 * Tells the node whether a reader keeps to one datacenter. The cursor of one that does not would come to need them all.
 * Nodes of the previous release ignore this preference, and always read at QUORUM.
 */
export function preferenceOfReader(isTied: boolean): string {
  return isTied ? "own-datacenter" : "any-datacenter";
}

/** Why a reader that does not follow the feed cannot catch up after this page, if so. */
export function whyNotCaughtUp({ unreachable }: ChangePageResponse): string | undefined {
  if (!unreachable?.length) return undefined;
  return `the feed has delivered all that it can, but ${unreachable.join(", ")} cannot be reached, and may have further writes: go on from the last cursor later, or follow the feed`;
}

/** Whether a cursor stands within a listing. Only those have several parts (server/http/feed/listing.ts). */
export function isInListing(cursor: string): boolean {
  return cursor.includes(".");
}

/** How often a request is tried by a reader that does not wait for the end of an outage. */
const IMPATIENT_TRIES = 3;
const WARNING_AFTER_MS = 10_000;

/**
 * Repeats a request through an outage, however long that is. But a client that has never reached the cluster gives up,
 * since its addresses may be wrong, and so does a reader that does not follow the feed.
 */
export async function throughOutages<Result>(
  { world, knownNodes }: ClientDeps,
  bucket: string,
  { signal, onError, follow, timeoutMs = 0 }: ChangesOptions,
  request: () => Promise<Result>,
): Promise<Result> {
  const startedMs = world.nowMs();
  for (let tries = 1; ; tries++) {
    try {
      return await request();
    } catch (error) {
      if (!isOutage(error, signal)) throw error;
      const isPatient = follow !== false && (knownNodes.isLearned || error.status !== undefined);
      if (!isPatient && tries >= IMPATIENT_TRIES && world.nowMs() >= startedMs + inMs(timeoutMs, "timeoutMs"))
        throw error;
      if (onError !== undefined) onError(error);
      else warnOfOutage(bucket, world.nowMs() - startedMs, error);
    }
    await pause(world, outageMs(tries, world), signal);
  }
}

export function isOutage(error: unknown, signal: ChangesOptions["signal"]): error is MurmurError {
  return error instanceof MurmurError && error !== signal?.reason && isTransient(error);
}

/** Tells of a long outage, for a reader that has no `onError`. */
export function warnOfOutage(bucket: string, lastedMs: number, error: MurmurError): void {
  if (lastedMs <= WARNING_AFTER_MS) return;
  warnOnce(`the feed of ${bucket} cannot be read, and the client goes on trying: `, () => error.message);
}
