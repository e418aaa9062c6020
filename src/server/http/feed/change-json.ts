/**
 * A page of changes as JSON. A value has the fields that it has in the response to a batch.
 */

import { addressJson } from "../../../api/address.js";
import type { ChangeResponse } from "../../../api/responses.js";
import { storedJson } from "../../../api/value-json.js";
import type { ReadOutcome } from "../../../core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../../core/crdt/causal-context.js";
import type { FeedChange } from "../../../core/feed/feed-api.js";
import { asBuffer } from "../../../util/bytes.js";
import type { Edge } from "../../edge/edge.js";
import { type MergedOutcome, mergeReads } from "../../edge/sibling-merges.js";

/** The changes as JSON. With `merge`, the bucket's merge function makes one value of siblings, as in a read. */
export async function changesJson(
  edge: Edge,
  bucket: string,
  changes: readonly FeedChange[],
  merge: boolean,
): Promise<ChangeResponse[]> {
  const reads = changes.map((change): ReadOutcome => {
    const view = change.kind === "state" ? change.view : { contents: [], context: EMPTY_CONTEXT };
    return { ok: true, view, replicas: [], repaired: [] };
  });
  const addresses = changes.map(({ key }) => ({ bucket, key }));
  const merged = merge
    ? await new Promise<readonly MergedOutcome[]>((resolve) => mergeReads(edge, addresses, reads, resolve))
    : reads;
  const { isAgreed } = edge.bucket(bucket);
  return changes.flatMap((change, index) =>
    change.kind === "clear" ? clearJson(change) : stateJson(bucket, change, merged[index] as Read, isAgreed),
  );
}

type Read = Extract<MergedOutcome, { ok: true }>;

function stateJson(
  bucket: string,
  { key, sort }: Extract<FeedChange, { kind: "state" }>,
  { view, isMerged }: Read,
  isAgreed: boolean | undefined,
): ChangeResponse {
  const kind = view.contents.length === 0 ? "delete" : "put";
  const stored = storedJson({ bucket, key, sort }, view, isAgreed);
  const agreed = (kind === "delete" && isAgreed) || undefined;
  return { kind, ...addressJson({ key, sort }), ...stored, agreed, merged: isMerged || undefined };
}

function clearJson({ key, from, to }: Extract<FeedChange, { kind: "clear" }>): ChangeResponse[] {
  const first = boundText(from);
  if (first === undefined) return [];
  return [{ kind: "clear", ...addressJson({ key }), from: first || undefined, to: to && boundText(to) }];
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
