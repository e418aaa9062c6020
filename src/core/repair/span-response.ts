/**
 * The responding side of crowded-block.ts: splits a span into parts with their sums, or lists its records.
 *
 * The first split of a wide row reads all its cells. That may take several requests, each of which keeps what it has
 * read.
 */

import type { NodeId } from "../ports.js";
import { countOf } from "../replica/merkle/leaves.js";
import { type Segment, sumOfSegments } from "../replica/merkle/segments.js";
import { placementIn } from "../replica/storage-keys.js";
import type { MessageOf, Refused, Span, SpanPart } from "../rpc/messages.js";
import { Blocks, blockSum, isBoundedSpan, isSmallSpan, PARTS, responseDueMs, type SyncDeps } from "./blocks.js";
import { partitionsIn } from "./sync-scope.js";

type SpanReply = MessageOf<"sync-span-reply">;

export function serveSpan(
  deps: SyncDeps,
  from: NodeId,
  request: MessageOf<"sync-span">,
  reply: (reply: SpanReply | Refused) => void,
): void {
  if (!isBoundedSpan(request.from, request.to) || placementIn(request.from) >= deps.ring.placements) {
    return reply({ kind: "refused", reason: "malformed" });
  }
  const dueMs = responseDueMs(deps);
  const blocks = new Blocks(deps, partitionsIn(deps.ring, from, request.scope), dueMs);
  const respond = (given: SpanReply["response"]) => reply({ kind: "sync-span-reply", response: given });
  const list = () =>
    blocks.list(request, ({ records, next, isDamaged }) =>
      respond(isDamaged ? { kind: "damaged" } : { kind: "records", records, next }),
    );
  if (request.wantsRecords) return list();
  blocks.smallSegmentsOf(request, dueMs, (segments) => {
    if (segments === "late") return respond({ kind: "reading" });
    // Without sums, one page is listed. The peer then asks for the sums of the rest again.
    if (segments === "unknown") return list();
    const records = countOf(sumOfSegments(segments));
    const split = isSmallSpan(records, deps.limits) ? [] : partsOf(request, segments, records / PARTS);
    if (split.length < 2) list();
    else respond({ kind: "split", parts: split });
  });
}

/** Groups segments into parts. A part ends with the segment that gives it `recordsPerPart` records. */
function partsOf(span: Span, segments: readonly Segment[], recordsPerPart: number): SpanPart[] {
  const parts: SpanPart[] = [];
  let first = 0;
  let records = 0;
  for (const [index, { sum }] of segments.entries()) {
    records += countOf(sum);
    if (records < recordsPerPart && index < segments.length - 1) continue;
    const from = first === 0 ? span.from : (segments[first] as Segment).from;
    parts.push({ from, ...blockSum(sumOfSegments(segments.slice(first, index + 1))) });
    first = index + 1;
    records = 0;
  }
  return parts;
}
