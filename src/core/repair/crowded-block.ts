/**
 * The comparison of a crowded block: one with many records that tokens cannot part, which nearly always means a wide
 * row.
 *
 * It works like that of blocks (exchange.ts), but with spans between two positions. The peer splits a span into parts
 * with about equally many of its records (span-response.ts), and this node compares their sums with those of its
 * segments (core/replica/merkle/segments.ts). A part that differs is split again, and a small one is listed. A part of
 * which this node lacks most is fetched.
 *
 * What an earlier session has moved is equal on both sides now, so a broken transfer goes on where it was.
 *
 * A replica that cannot read a cell of the row lists its cells, and gives a new disk only those before that one.
 */

import { compareBytes, equalBytes } from "../../util/bytes.js";
import { Trampoline } from "../../util/trampoline.js";
import type { BlockSum, MessageOf, Span, SpanPart, SyncScope } from "../rpc/messages.js";
import {
  type BlockListing,
  type Blocks,
  isBoundedSpan,
  isSame,
  isSmallSpan,
  type Listing,
  type SyncDeps,
} from "./blocks.js";
import type { Transfer, TransferHost } from "./transfer.js";

/** What to do with records whose sums differ. `leave`: the peer fetches them in a session of its own. */
export type Treatment = "compare" | "fetch" | "leave";

/** What the comparison needs from its `SyncSession` (exchange.ts). */
export interface CrowdedBlockHost {
  readonly blocks: Blocks;
  readonly transfer: Transfer;
  readonly scope: SyncScope | undefined;
  readonly call: TransferHost["call"];
  treatmentOf(ours: BlockSum, theirs: BlockSum): Treatment;
  /**
   * Queues the records that differ between two listings. Returns the position from which the rest is not compared yet.
   */
  compareRecords(ours: BlockListing, theirs: Listing): Uint8Array | undefined;
  /** Some records of the block stay different, or cannot be read. */
  onNotSynced(): void;
  /** The peer's response makes no sense, so the session ends. */
  onBroken(): void;
  onCompared(): void;
}

interface PendingSpan extends Span {
  readonly step: "split" | "list" | "fetch";
  /** The span lies in one that was fetched. It is not fetched again, because this node may refuse the records. */
  readonly wasFetched: boolean;
}

type SpanResponse = MessageOf<"sync-span-reply">["response"];

export class CrowdedBlock {
  /** The spans that differ, the lowest on top. */
  private readonly stack: PendingSpan[];
  private readonly steps = new Trampoline();

  constructor(
    private readonly deps: SyncDeps,
    bounds: Span,
    private readonly host: CrowdedBlockHost,
  ) {
    this.stack = [{ from: bounds.from, to: bounds.to, step: "split", wasFetched: false }];
  }

  /** Goes on with the lowest span, after moving the records that differ if they fill a message. */
  next(): void {
    const { transfer, scope } = this.host;
    if (transfer.waiting >= this.deps.limits.syncBatchRowsMax) return transfer.run(() => this.next());
    const span = this.stack.pop();
    if (span === undefined) return this.host.onCompared();
    this.deps.meter.count("murmur_sync_spans_total", { step: span.step });
    if (span.step !== "fetch") return this.ask(span);
    transfer.fetch([span], scope, () => this.ask({ ...span, step: "split", wasFetched: true }));
  }

  private ask(span: PendingSpan): void {
    const { from, to, step } = span;
    const request = { kind: "sync-span", from, to, wantsRecords: step === "list", scope: this.host.scope } as const;
    this.host.call(request, ({ response }) => this.onResponse(span, response));
  }

  private onResponse(span: PendingSpan, response: SpanResponse): void {
    switch (response.kind) {
      case "reading":
        return this.ask(span);
      case "damaged":
        this.host.onNotSynced();
        return this.next();
      case "records":
        return this.compareRecords(span, response);
      case "split":
        return arePartsOf(span, response.parts) ? this.compareParts(span, response.parts, 0, []) : this.host.onBroken();
    }
  }

  private compareRecords(span: PendingSpan, theirs: Listing): void {
    if (theirs.next !== undefined && compareBytes(theirs.next, span.from) <= 0) return this.host.onBroken();
    this.host.blocks.list(span, (ours) => {
      const rest = this.host.compareRecords(ours, theirs);
      if (rest !== undefined && compareBytes(rest, span.to) < 0) this.stack.push({ ...span, from: rest });
      this.next();
    });
  }

  /** Compares the parts from `index` on. `differing` collects the spans that need more work, the lowest first. */
  private compareParts(span: PendingSpan, parts: readonly SpanPart[], index: number, differing: PendingSpan[]): void {
    const theirs = parts[index];
    if (theirs === undefined) {
      this.stack.push(...differing.reverse());
      return this.next();
    }
    const part = { from: theirs.from, to: parts[index + 1]?.from ?? span.to };
    this.host.blocks.sumOfSpan(part, (ours) => {
      const step = this.stepFor(ours, theirs, span.wasFetched);
      if (step !== undefined) addSpan(differing, { ...part, step, wasFetched: span.wasFetched });
      this.steps.run(() => this.compareParts(span, parts, index + 1, differing));
    });
  }

  /** What a part needs next, if anything. Without a sum of its own, this node has to take the part for different. */
  private stepFor(ours: BlockSum | undefined, theirs: BlockSum, wasFetched: boolean): PendingSpan["step"] | undefined {
    if (ours !== undefined && isSame(ours, theirs)) return undefined;
    const treatment = ours === undefined || wasFetched ? "compare" : this.host.treatmentOf(ours, theirs);
    if (treatment === "fetch") return "fetch";
    if (treatment === "compare") return isSmallSpan(theirs.count, this.deps.limits) ? "list" : "split";
    this.host.onNotSynced();
    return undefined;
  }
}

/** Neighbours that are both listed, or both fetched, become one span, so that their pages are full. */
function addSpan(spans: PendingSpan[], span: PendingSpan): void {
  const last = spans.at(-1);
  const joins =
    last !== undefined && last.step === span.step && span.step !== "split" && equalBytes(last.to, span.from);
  if (joins) spans[spans.length - 1] = { ...last, to: span.to };
  else spans.push(span);
}

/** Whether the peer's parts cover the span without a gap, and each is smaller than it. */
function arePartsOf(span: Span, parts: readonly SpanPart[]): boolean {
  const [first] = parts;
  if (first === undefined || parts.length < 2 || !equalBytes(first.from, span.from)) return false;
  return parts.every(({ from }, index) => isBoundedSpan(from, parts[index + 1]?.from ?? span.to));
}
