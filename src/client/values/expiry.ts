/**
 * The options `ttl` and `expiresAt` of a write, as nodes get them.
 *
 * The `expiresAt` of a put is sent as the time that is left by this machine's clock, which every release understands,
 * and which is right even if that clock is wrong. The header `Murmur-Ttl-From` says from when it counts, so a node whose
 * clock agrees stores the exact time (server/http/expiry.ts).
 *
 * That of a change is sent as it is: the latest expiry of a key wins, so each delay would move the end of a fixed window.
 */

import { parseDurationMs } from "../../util/text.js";
import { ttlOf } from "../checks/arguments.js";
import { badRequest } from "../errors.js";
import type { Extending, PutOptions } from "../types/options.js";
import { kindOf, shown } from "./json.js";
import { sinceEpoch } from "./temporal.js";

/** A `ttl` for a node, or the time of an `expiresAt`. */
export type Expiry = string | Date | undefined;

/**
 * The expiry of a put that begins the `ttl` of its bucket again, but never shortens the life of its key. It is sent with
 * `Prefer: renew`. `ttl` is the better one of a duration and `keep`, for a cluster that ignores this preference.
 */
export class Renewal {
  constructor(readonly ttl: string) {}
}

/** The options of a put, which may be that of an `update`. */
export type SentPutOptions = Omit<PutOptions, "ttl"> & { readonly ttl?: PutOptions["ttl"] | Renewal };

/** An earlier time is most likely one in seconds, and would let the value expire at once. */
export const EXPIRY_MS_MIN: number = Date.UTC(1971, 0);

const ISO_TIME = /^(\d{4}-\d\d-\d\d)(T.*(Z|[+-]\d\d:\d\d))?$/;
const TIMES: ReadonlySet<string> = new Set(["Date", "Temporal.Instant", "Temporal.ZonedDateTime"]);

/** Any other text would be read by the rules and the time zone of this machine, which take 30 February for a day in March. */
function isIsoTime(text: string): boolean {
  const day = ISO_TIME.exec(text)?.[1];
  return day !== undefined && new Date(day).toJSON()?.startsWith(day) === true;
}

export function expiryIn({ ttl, expiresAt: given }: Pick<PutOptions, "ttl" | "expiresAt">): Expiry {
  if (typeof ttl === "object" && ttl !== null && TIMES.has(kindOf(ttl)))
    throw badRequest(`ttl takes a duration such as '60s'; give a ${kindOf(ttl)} as expiresAt`);
  if (given === undefined || given === null) return ttlOf(ttl);
  if (ttl !== undefined) throw badRequest("ttl and expiresAt both say when the value expires: give one of them");

  const expiresAt = sinceEpoch(given, "ms");
  const kind = kindOf(Object(expiresAt));
  if (kind.startsWith("Temporal.")) {
    const remedy =
      kind === "Temporal.Duration" ? "give it as ttl" : "it has no time zone, so give its toZonedDateTime()";
    throw badRequest(`expiresAt takes an instant, not a ${kind}; ${remedy}`);
  }
  const time = new Date(expiresAt);
  if (time.getTime() >= EXPIRY_MS_MIN && (typeof expiresAt !== "string" || isIsoTime(expiresAt))) return time;
  if (time.getTime() < EXPIRY_MS_MIN) {
    throw badRequest(
      `expiresAt is ${time.toISOString()}, and a time before 1971 is taken for a mistake: multiply a count of seconds by 1000, or call delete to remove the value now`,
    );
  }
  if (kind === "Date") throw badRequest("expiresAt is an invalid Date");
  throw badRequest(
    `expiresAt takes a Date, a text such as '2030-01-01T00:00:00Z', or milliseconds since 1970, not ${shown(expiresAt)}`,
  );
}

export interface ChangeExpiry {
  readonly ttl: string | undefined;
  readonly expiresAt: number | undefined;
}

/** The expiry of a change or a touch. */
export function expiryOfChange(options: Extending): ChangeExpiry {
  const expiry = expiryIn(options) ?? undefined;
  return expiry instanceof Date
    ? { ttl: undefined, expiresAt: expiry.getTime() }
    : { ttl: expiry, expiresAt: undefined };
}

/** When a value would expire that is written now. A number counts milliseconds. */
export function expiryAfter(expiry: Expiry | number): Date | undefined {
  if (expiry instanceof Date) return expiry;
  const ttlMs = typeof expiry === "string" ? parseDurationMs(expiry) : expiry;
  const time = new Date(Date.now() + (ttlMs ?? Number.NaN));
  return Number.isNaN(time.getTime()) ? undefined : time;
}

/** The `ttl` of a single put, and the headers that belong to it. */
export function sentTtl(expiry: Expiry | Renewal): { ttl: string | undefined; headers: readonly string[] } {
  if (expiry instanceof Renewal) return { ttl: expiry.ttl, headers: ["Prefer", "renew"] };
  if (!(expiry instanceof Date)) return { ttl: expiry, headers: [] };
  const nowMs = Date.now();
  return { ttl: timeLeft(expiry, nowMs), headers: ["Murmur-Ttl-From", String(nowMs)] };
}

/** The same for the writes of a batch or a transaction. */
export function withSentTtls<Write extends { readonly ttl?: Expiry | Renewal }>(
  writes: readonly Write[],
): { writes: readonly Write[]; headers: readonly string[] } {
  if (!writes.some(({ ttl }) => ttl instanceof Date || ttl instanceof Renewal)) return { writes, headers: [] };
  const nowMs = Date.now();
  const maskOf = (kind: typeof Date | typeof Renewal) =>
    writes.reduceRight((bits, { ttl }) => 2n * bits + BigInt(ttl instanceof kind), 0n).toString(16);
  const [dated, renewed] = [maskOf(Date), maskOf(Renewal)];
  const textOf = (ttl: Write["ttl"]) => (ttl instanceof Date ? timeLeft(ttl, nowMs) : sentTtl(ttl).ttl);
  return {
    writes: writes.map((write) => ({ ...write, ttl: textOf(write.ttl) })),
    headers: [
      ...(dated === "0" ? [] : ["Murmur-Ttl-From", `${nowMs};writes=${dated}`]),
      ...(renewed === "0" ? [] : ["Prefer", `renew=${renewed}`]),
    ],
  };
}

function timeLeft(time: Date, nowMs: number): string {
  return `${Math.max(1, time.getTime() - nowMs)}ms`;
}
