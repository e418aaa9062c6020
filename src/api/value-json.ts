/**
 * A stored value as the fields that answers have for it.
 */

import { dueAtMs } from "../core/crdt/agreed-expiry.js";
import type { Content } from "../core/crdt/lattice.js";
import { asBuffer } from "../util/bytes.js";

/** A value in JSON, with its bytes in base64. */
export function siblingOf(content: Content): {
  readonly contentType: string;
  readonly value: string;
  readonly expiresAt: string | undefined;
} {
  const { contentType, value } = content;
  return {
    contentType: contentTypeToSend(contentType),
    value: asBuffer(value).toString("base64"),
    expiresAt: expiryText([content]),
  };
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

/** The same time as answers have it. */
export function expiryText(contents: readonly Content[]): string | undefined {
  const lastMs = lastExpiryMs(contents);
  return lastMs === undefined ? undefined : new Date(lastMs).toISOString();
}

/** The content type to answer with. Other nodes may have stored it, and one bad character would break the answer. */
export function contentTypeToSend(stored: string): string {
  return stored !== "" && isPrintable(stored) ? stored : UNKNOWN_TYPE;
}

export const UNKNOWN_TYPE = "application/octet-stream";

export function isPrintable(text: string): boolean {
  for (let index = 0; index < text.length; index++) {
    const code = text.charCodeAt(index);
    if (code < 0x20 || code > 0x7e) return false;
  }
  return true;
}
