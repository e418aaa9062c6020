/**
 * A stored value as the fields that responses have for it.
 */

import type { BucketConfig } from "../core/config/cluster.js";
import { dueAtMs } from "../core/crdt/agreement/agreed-expiry.js";
import { type Context, type ContextKey, encodeContextToken, highestTimeUs } from "../core/crdt/causal-context.js";
import type { Content, View } from "../core/crdt/lattice.js";
import { asBuffer } from "../util/bytes.js";
import type { StoredResponse, ValueResponse, WrappedType } from "./responses.js";

/** What a key or a cell holds. Each field is named, because V8 adds fields to a copy slowly. */
export function storedJson(
  owner: ContextKey,
  { contents, context }: View,
  isAgreed: boolean | undefined,
): StoredResponse {
  const only = contents.length === 1 ? valueJson(contents[0] as Content) : undefined;
  return {
    contentType: only?.contentType,
    value: only?.value,
    expiresAt: only?.expiresAt,
    siblings: contents.length > 1 ? contents.map(valueJson) : undefined,
    context: contextText(owner, context),
    fence: isAgreed && only !== undefined ? highestTimeUs(context) : undefined,
  };
}

/** One value, with its bytes in base64. */
export function valueJson(content: Content): ValueResponse {
  const { contentType, value } = content;
  return {
    contentType: contentTypeToSend(contentType),
    value: asBuffer(value).toString("base64"),
    expiresAt: expiryText([content]),
  };
}

/** A context as clients get it, in `Murmur-Context` and in the results of batches and ranges. It is tied to its key. */
export function contextText(owner: ContextKey, context: Context): string {
  return asBuffer(encodeContextToken(owner, context)).toString("base64url");
}

/** The type of a bucket's values, if they are returned as `{"value": …}`. A register may hold the same JSON. */
export function wrappedType({ type, cells = type }: BucketConfig): WrappedType {
  return cells === "counter" || cells === "set" || cells === "map" ? cells : undefined;
}

/** When the last of these values expires. Undefined if one of them never does, or if there is none. */
export function lastExpiryMs(contents: readonly Content[]): number | undefined {
  let lastMs: number | undefined;
  for (const content of contents) {
    const dueMs = dueAtMs(content);
    if (dueMs === undefined) return undefined;
    lastMs = Math.max(lastMs ?? 0, dueMs);
  }
  return lastMs;
}

/** The same time as responses have it. */
export function expiryText(contents: readonly Content[]): string | undefined {
  const lastMs = lastExpiryMs(contents);
  return lastMs === undefined ? undefined : new Date(lastMs).toISOString();
}

/** The content type to respond with. Other nodes may have stored it, and one bad character would break the response. */
export function contentTypeToSend(stored: string): string {
  return (isPrintable(stored) && stored.trim()) || UNKNOWN_TYPE;
}

export const UNKNOWN_TYPE = "application/octet-stream";

export function isPrintable(text: string): boolean {
  for (let index = 0; index < text.length; index++) {
    const code = text.charCodeAt(index);
    if (code < 0x20 || code > 0x7e) return false;
  }
  return true;
}
