/**
 * A page of changes as JSON. A value has the fields that it has in the answer to a batch.
 */

import { z } from "zod";
import { count, flag, report, type TypeOf, text } from "../../../api/reports/fields.js";
import { DATE } from "../../../api/reports/reports.js";
import { siblingOf } from "../../../api/value-json.js";
import type { ReadOutcome } from "../../../core/coordinator/coordinator.js";
import { EMPTY_CONTEXT, highestTimeUs } from "../../../core/crdt/causal-context.js";
import type { Content } from "../../../core/crdt/lattice.js";
import type { FeedChange } from "../../../core/feed/feed-api.js";
import { asBuffer, textOf } from "../../../util/bytes.js";
import type { Edge } from "../../edge/edge.js";
import { contextText } from "../headers.js";
import { type MergedOutcome, mergeReads } from "../sibling-answers.js";

const VALUE_FIELDS = {
  contentType: text("The type with which the value was written."),
  value: text("The value, in base64.").optional(),
  json: z.unknown().describe("With values=json: a JSON value as it is, in place of value.").optional(),
  expiresAt: DATE.describe("When the value expires. Only in an agreed bucket does a delete follow.").optional(),
};

const CHANGE = report("Change", {
  kind: z
    .enum(["put", "delete", "clear", "reset"])
    .describe("clear: drop the key's cells between from and to. reset: drop all keys, because all are listed next."),
  key: text("The key, if it is UTF-8. A reset has none.").optional(),
  key64: text("The key in base64url, if it is not UTF-8. Only Redis' clients write such keys.").optional(),
  sort: text("The sort key of a cell, in a row bucket.").optional(),
  ...report("ChangedValue", VALUE_FIELDS).partial().shape,
  siblings: z.array(report("ChangedSibling", VALUE_FIELDS)).describe("The values, if there are several.").optional(),
  merged: flag("True if the bucket's merge function has made the value from siblings.").optional(),
  context: text("As from a read of the key.").optional(),
  fence: count("The fencing token of a value in an agreed bucket.").optional(),
  from: text("The first sort key that was cleared. Left out if that is the first cell.").optional(),
  to: text("The sort key before which the cleared range ends. Left out if it has no end.").optional(),
});
export type ChangeJson = TypeOf<typeof CHANGE>;

export type ChangePageJson = TypeOf<typeof CHANGE_PAGE>;
export const CHANGE_PAGE = report("ChangePage", {
  changes: z.array(CHANGE).describe("To be applied in this order. The list may be empty."),
  next: text("The `after` of the next request. Keep it once all changes of this page are applied."),
  hasMore: flag("False: the reader has caught up."),
  markAt: DATE.describe("All that was written before this time has been delivered. In a listing: when that began."),
  lagMs: count("The time since `markAt`, by the node's clock."),
  type: text("counter, set or map, if the values are of such a type.").optional(),
});

/** The changes as JSON. With `merge`, the bucket's merge function makes one value of siblings, as in a read. */
export async function changesJson(
  edge: Edge,
  bucket: string,
  changes: readonly FeedChange[],
  merge: boolean,
): Promise<ChangeJson[]> {
  const reads = changes.map((change): ReadOutcome => {
    const view = change.kind === "state" ? change.view : { contents: [], context: EMPTY_CONTEXT };
    return { ok: true, view, replicas: [], repaired: [] };
  });
  const addresses = changes.map(({ key }) => ({ bucket, key }));
  const merged = merge
    ? await new Promise<readonly MergedOutcome[]>((resolve) => mergeReads(edge, addresses, reads, resolve))
    : reads;
  const { isAgreed = false } = edge.bucket(bucket);
  return changes.flatMap((change, index) =>
    change.kind === "clear" ? clearJson(change) : stateJson(bucket, change, merged[index] as Read, isAgreed),
  );
}

type Read = Extract<MergedOutcome, { ok: true }>;

function stateJson(
  bucket: string,
  { key, sort }: Extract<FeedChange, { kind: "state" }>,
  { view, isMerged }: Read,
  isAgreed: boolean,
): ChangeJson {
  const address = { ...keyJson(key), sort: sort && textOf(sort) };
  const context = contextText({ bucket, key, sort }, view.context);
  const [first, second] = view.contents;
  if (first === undefined) return { kind: "delete", ...address, context };
  if (second !== undefined) return { kind: "put", ...address, siblings: view.contents.map(valueJson), context };
  const fence = isAgreed ? highestTimeUs(view.context) : undefined;
  return { kind: "put", ...address, ...valueJson(first), merged: isMerged || undefined, context, fence };
}

function keyJson(key: Uint8Array): Pick<ChangeJson, "key" | "key64"> {
  const text = textOf(key);
  return text === undefined ? { key64: asBuffer(key).toString("base64url") } : { key: text };
}

function valueJson(content: Content) {
  const { expiresAtMs } = content;
  return {
    ...siblingOf(content),
    expiresAt: expiresAtMs === undefined ? undefined : new Date(expiresAtMs).toISOString(),
  };
}

function clearJson({ key, from, to }: Extract<FeedChange, { kind: "clear" }>): ChangeJson[] {
  const first = boundText(from);
  if (first === undefined) return [];
  return [{ kind: "clear", ...keyJson(key), from: first || undefined, to: to && boundText(to) }];
}

const CODE_POINT_MAX = 0x10ffff;
const SURROGATES = { first: 0xd800, behind: 0xe000 };

/**
 * The lowest text that is not below a bound of a range, or undefined if there is none. The bound behind all sort keys
 * with a prefix is that prefix and the byte 0xff, which is no text: `ab` and 0xff becomes `ac`.
 */
export function boundText(bound: Uint8Array): string | undefined {
  if (bound.at(-1) !== 0xff) return asBuffer(bound).toString();
  const characters = [...asBuffer(bound.subarray(0, -1)).toString()];
  for (let last = characters.pop(); last !== undefined; last = characters.pop()) {
    const next = (last.codePointAt(0) as number) + 1;
    if (next > CODE_POINT_MAX) continue;
    return characters.join("") + String.fromCodePoint(next === SURROGATES.first ? SURROGATES.behind : next);
  }
  return undefined;
}
