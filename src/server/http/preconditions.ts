/**
 * Preconditions of requests: If-Match, If-None-Match and their like (RFC 9110, section 13).
 *
 * A read has them checked against the ETag of its response. A write has them only in agreed buckets, and is refused
 * elsewhere: its client must not believe that it is conditional when it is not.
 */

import type { IncomingHttpHeaders } from "node:http";
import { base64Decoded } from "../../api/address.js";
import { type BucketKind, notAgreed } from "../../api/not-agreed.js";
import { badRequest, type Problem } from "../../api/problem.js";
import { bareVersion } from "../../api/wire/etag.js";
import { type ContextKey, decodeContextToken, isContextOf, lastStampOf } from "../../core/crdt/causal-context.js";
import type { Stamp } from "../../core/crdt/stamp.js";
import type { Condition } from "../../core/rpc/agreement-messages.js";

/** The status that a read has in place of 200: 304 or 412; undefined if its preconditions hold. */
export function unmetStatus(headers: IncomingHttpHeaders, etag: string): 304 | 412 | undefined {
  const { "if-match": match, "if-none-match": noneMatch } = headers;
  if (match !== undefined && !matchesEtag(match, etag, true)) return 412;
  return noneMatch !== undefined && matchesEtag(noneMatch, etag, false) ? 304 : undefined;
}

/**
 * Whether If-Match or If-None-Match, which has a list or `*`, names this ETag. In the strong comparison, two responses
 * are equal only if they are the same byte for byte. A weak tag does not promise that, so it equals none.
 */
function matchesEtag(header: string, etag: string, isStrong: boolean): boolean {
  if (header.trim() === "*") return true;
  if (isStrong) return !etag.startsWith("W/") && tagsOf(header).includes(etag);
  return tagsOf(header).map(opaqueOf).includes(opaqueOf(etag));
}

/** A header without any quotes is one tag: a version, or an ETag whose quotes a shell has removed. */
function tagsOf(header: string): string[] {
  return header.match(/(?:W\/)?"[^"]*"/g) ?? [`"${header.trim()}"`];
}

function opaqueOf(tag: string): string {
  return tag.slice(tag.indexOf('"'));
}

const OF_WRITES = {
  "if-match": "If-Match",
  "if-none-match": "If-None-Match",
  "if-unmodified-since": "If-Unmodified-Since",
};

/** The name of a header that gives a write a condition, if there is one. */
export function conditionHeaderIn(headers: IncomingHttpHeaders): string | undefined {
  return Object.entries(OF_WRITES).find(([name]) => headers[name] !== undefined)?.[1];
}

/** Refuses a write that is to be made only under a condition, where there is no agreement on writes. */
export function conditionalWriteRefusal(
  headers: IncomingHttpHeaders,
  bucket: BucketKind,
  name: string,
): Problem | undefined {
  const parameter = conditionHeaderIn(headers);
  return parameter === undefined ? undefined : notAgreed(parameter, bucket, name).about({ parameter });
}

/**
 * The condition of a PUT or DELETE, or undefined if it has none. The ETags of agreed buckets are contexts, so they name
 * the version that the client has read. An ETag that is not a context of this key matches no version.
 */
export function conditionOf(
  headers: IncomingHttpHeaders,
  owner: ContextKey,
  bucket: BucketKind,
): Condition | undefined | Problem {
  const { "if-match": match, "if-none-match": noneMatch, "if-unmodified-since": since } = headers;
  if (match === undefined && noneMatch === undefined && since === undefined) return undefined;
  if (bucket.isAgreed !== true) return conditionalWriteRefusal(headers, bucket, owner.bucket);
  if (since !== undefined) return badRequest("If-Unmodified-Since: values have no dates; send If-Match with an ETag");
  if (match !== undefined && noneMatch !== undefined)
    return badRequest("a write takes If-Match or If-None-Match, not both");
  if (noneMatch !== undefined) {
    const isAny = noneMatch.trim() === "*";
    return isAny ? { kind: "absent" } : badRequest("If-None-Match of a write takes only *: it creates the key");
  }
  if (match?.trim() === "*") return { kind: "present" };
  return { kind: "versions", versions: tagsOf(match ?? "").flatMap((tag) => versionIn(tag, owner) ?? []) };
}

/** The condition of a write in a batch. `ifVersion` has a context or an ETag. */
export function conditionOfItem(
  { ifAbsent, ifVersion }: Readonly<Record<string, unknown>>,
  owner: ContextKey,
  bucket: BucketKind,
  place: string,
): Condition | undefined | Problem {
  const isAbsent = ifAbsent === true;
  if (!isAbsent && ifAbsent !== undefined && ifAbsent !== null && ifAbsent !== false)
    return badRequest(`${place}.ifAbsent: takes true or false`);
  if (!isAbsent && ifVersion === undefined) return undefined;
  if (bucket.isAgreed !== true)
    return notAgreed(`${place}.${isAbsent ? "ifAbsent" : "ifVersion"}`, bucket, owner.bucket);
  if (isAbsent && ifVersion !== undefined) return badRequest(`${place}: takes ifAbsent or ifVersion, not both`);
  if (isAbsent) return { kind: "absent" };
  if (typeof ifVersion !== "string")
    return badRequest(`${place}.ifVersion: takes the context or the ETag of an answer`);
  return { kind: "versions", versions: [versionIn(`"${bareVersion(ifVersion)}"`, owner) ?? []].flat() };
}

function versionIn(tag: string, owner: ContextKey): Stamp | undefined {
  const token = tag.startsWith('"') ? base64Decoded(tag.slice(1, -1), "base64url") : undefined;
  const context = token === undefined ? undefined : decodeContextToken(token);
  if (token === undefined || context === undefined || !isContextOf(owner, token)) return undefined;
  return lastStampOf(context);
}

/** The condition of an item of a transaction, which may have `ifExists` in place of the `other` conditions. */
export function withIfExists(
  ifExists: unknown,
  other: Condition | undefined,
  place: string,
): Condition | undefined | Problem {
  if (ifExists === undefined || ifExists === null) return other;
  // Some would mean no condition by false, and others the opposite one.
  if (ifExists !== true)
    return badRequest(`${place}.ifExists: takes only true; for a key without a value, give ifAbsent: true`);
  return other === undefined
    ? { kind: "present" }
    : badRequest(`${place}: takes one of ifExists, ifAbsent and ifVersion`);
}
