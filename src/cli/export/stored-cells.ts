/**
 * Turns a cell that was read from storage, and not through the API, into the writes of an export.
 */
import type { Content } from "../../core/crdt/lattice.js";
import { editJson, type Fields } from "../../core/crdt/map-fields.js";
import { asBuffer, textOf } from "../../util/bytes.js";
import { exportedContent, type Write } from "./exported.js";

export function writesOfCell(type: string, key: Uint8Array, sort: Uint8Array, contents: readonly Content[]): Write[] {
  const text = textOf(key);
  const key64 = text === undefined ? asBuffer(key).toString("base64url") : undefined;
  return contents.map(({ value, contentType, expiresAtMs, fields }) => {
    const expiresAt = expiresAtMs === undefined ? undefined : new Date(expiresAtMs).toISOString();
    const op = fields === undefined ? undefined : editJson(fields as Fields);
    const content = exportedContent(type, { value: asBuffer(value), contentType, expiresAt }, op);
    return { key: text ?? "", key64, sort: textOf(sort) || undefined, content };
  });
}
