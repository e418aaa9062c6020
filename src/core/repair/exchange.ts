/**
 * One sync session with one peer: finds the records that differ, and moves them until both nodes have the same.
 *
 * The method is range-based set reconciliation (Meyer 2022) over the sums of core/replica/merkle/tree.ts. First the
 * nodes compare one digest of eight bytes over all that both own; mostly it is equal, and the session ends. Otherwise
 * they compare blocks of tokens, the lowest first. A block that differs is split into its parts, and a small one is
 * listed record by record. So d differences among n records cost O(d log n).
 *
 * Records that differ are moved as soon as they fill a message, so that memory does not grow with the difference.
 *
 * A block of which this node lacks most records is fetched whole (transfer.ts), and then compared like any other. So a
 * fetch only saves work, and decides nothing. The cells of a wide row share one token, so their block is compared by
 * crowded-block.ts. Before a large leaf is read, recent-sync.ts tries the keys that were written last.
 *
 * The stack has the blocks that remain, with the lowest tokens on top. So all partitions before the top block are
 * compared. They are in sync, except those in `notSynced`. If a session breaks off, nothing is lost, and a later one
 * starts again. It passes over what is equal by then.
 */

import { append } from "../../util/long-lists.js";
import { Trampoline } from "../../util/trampoline.js";
import { isSlowLink } from "../jobs/distance.js";
import type { NodeId } from "../ports.js";
import { isReadyIn } from "../replica/readiness.js";
import { bucketIn, partitionIn, placementIn, TOKEN_BITS } from "../replica/storage-keys.js";
import type { PartitionSet } from "../ring/ring.js";
import type {
  BlockResponse,
  BlockSum,
  ReplyTo,
  Request,
  RequestOf,
  SummedBlock,
  SyncScope,
  TokenBlock,
} from "../rpc/messages.js";
import type { SyncDeps } from "./blocks.js";
import {
  type BlockListing,
  Blocks,
  blockSum,
  boundsOf,
  differenceOf,
  isCrowded,
  isSame,
  type Listing,
  restOf,
  subBlocksOf,
  WHOLE_RING,
} from "./blocks.js";
import { CrowdedBlock, type Treatment } from "./crowded-block.js";
import type { Proof } from "./datacenter-lag.js";
import { type CountedBlock, spansOf } from "./fetch-spans.js";
import { WINDOW_PAGES_MAX } from "./fetch-window.js";
import { isWorthGuessing, RecentSync } from "./recent-sync.js";
import { scopeOf, usualPartitions } from "./sync-scope.js";
import { Transfer } from "./transfer.js";

/**
 * `complete`: all shared partitions were compared. `broken`: the peer went away or refused. `busy`: the peer, or this
 * node, exchanges records with another node, or the two are at different versions of the topology.
 */
export type SessionEnd = "complete" | "broken" | "busy";

export interface SessionOrder {
  readonly peer: NodeId;
  /** Only count the differences, and move nothing. */
  readonly isCheck: boolean;
  /** The bucket whose records are moved, or undefined for all buckets. */
  readonly bucket: string | undefined;
  /**
   * The session is complete only if this node has all records of the peer at its end, even young ones that are probably
   * on their way here.
   */
  readonly isWhole?: boolean;
  /** The session is one of anti-entropy's own: nobody waits for it, and the peer leads such sessions too. */
  readonly isRoutine?: boolean;
  /** Young records that differ are moved too, in both directions. */
  readonly movesYoung?: boolean;
  readonly move?: Move;
}

/** The part of a session's order that is about a change of the layout. */
export interface Move {
  /** `copy`: this node is a new replica. `hand-over`: it is a former one, which only sends what the peer lacks. */
  readonly kind: "copy" | "hand-over";
  /** The topology version for which the partitions were chosen. */
  readonly topologyVersion: number;
  readonly partitions: PartitionSet;
  /** Called for each partition that is in sync. */
  onSynced(placement: number, partition: number, isPeerReady: boolean): void;
  /** Called with the size of the records that have come from the peer. */
  onPulled(bytes: number): void;
}

/** The progress of a session. */
export interface SessionReport {
  /** How many of the shared partitions are compared. */
  partitions: number;
  /** Records that differed between the two nodes. */
  differing: number;
  pulled: number;
  pushed: number;
}

export interface SessionHost {
  /**
   * The partitions, all of `wanted` or some, whose records this node may exchange with the peer now; undefined if it is
   * busy. Otherwise it is busy for all others until the session ends.
   */
  beginExchange(wanted: PartitionSet, peerReadyPartitions: readonly Uint8Array[]): PartitionSet | undefined;
  /** Whether the session runs beside an earlier one. */
  isExtra(): boolean;
  onEnd(end: SessionEnd, report: SessionReport): void;
}

type Counted = Pick<BlockSum, "count">;

interface PendingBlock {
  readonly placement: number;
  readonly block: SummedBlock;
  /** The peer's records in a block that is fetched before it is compared. */
  readonly recordsToFetch?: number;
  /** The block lies in one that was fetched. It is not fetched again, because this node may refuse the records. */
  readonly wasFetched?: boolean;
  readonly isCrowded?: boolean;
  /** The last keys of the block have been compared, and it still differs. */
  readonly wasGuessed?: boolean;
}

/** A fetch takes blocks until each span in flight has so many pages. Partitions get ready only between fetches. */
const FETCH_PAGES = 32;

export class SyncSession {
  private blocks: Blocks;
  private readonly transfer: Transfer;
  /** Blocks to compare, the lowest on top. */
  private readonly stack: PendingBlock[] = [];
  private readonly steps = new Trampoline();
  private partitions: PartitionSet;
  /** The session ends when this node goes on to another topology version. */
  private readonly topologyVersion: number;
  private scope: SyncScope | undefined;
  /** How many of the shared partitions have been compared. */
  private compared = 0;
  /** Partitions with a record that still differs or could not be read. */
  private readonly notSynced = new Set<string>();
  /** Partitions in which records of other buckets than the order's differ. They do not make a whole session broken. */
  private readonly leftOut = new Set<string>();
  private differing = 0;
  private peerReadyPartitions: readonly Uint8Array[] = [];
  private isPeerEmpty = false;
  /** The result of the first comparison. */
  private comparison: Proof | undefined;
  /** The shortest time in which the peer has replied. */
  private roundTripMs = Number.POSITIVE_INFINITY;
  /** Several requests may be in flight, and the first one that fails ends the session. */
  private hasEnded = false;
  /** The incarnations of both stores. If one changes during the session, its comparisons do not count. */
  private readonly incarnations: string;

  constructor(
    private readonly deps: SyncDeps,
    private readonly order: SessionOrder,
    private readonly host: SessionHost,
  ) {
    this.incarnations = deps.incarnationsWith(order.peer);
    this.topologyVersion = order.move?.topologyVersion ?? deps.ring.topologyVersion;
    this.partitions = order.move?.partitions ?? usualPartitions(deps.ring, order.peer);
    this.scope = scopeOf(deps.ring, order.peer, this.partitions);
    this.blocks = new Blocks(deps, this.partitions);
    this.transfer = new Transfer(deps, {
      peer: order.peer,
      move: order.move,
      isExtra: () => host.isExtra(),
      hasEnded: () => this.hasEnded,
      roundTripMs: () => this.roundTripMs,
      call: (request, onReply) => this.call(request, onReply),
      onNotSynced: (storageKey) => this.notSynced.add(nameOf(placementIn(storageKey), this.partitionOf(storageKey))),
    });
  }

  start(): void {
    const { diskNews, limits, merkle } = this.deps;
    const digest = merkle.digestOf(this.partitions.byPlacement);
    const disk = diskNews.newsFor(this.order.peer);
    // A scope follows the news in its message. Without news the peer is not connected.
    if (disk === undefined && this.scope !== undefined) return this.end("broken");
    const onCompared = (reply: ReplyTo["sync-shared"]) => {
      this.peerReadyPartitions = reply.readyPartitions;
      this.isPeerEmpty = reply.disk?.isEmpty === true;
      diskNews.hear(this.order.peer, reply.disk, reply.horizonUs);
      this.deps.restoredRecords.onNews(this.order.peer, reply.readyPartitions);
      this.comparison = reply.same ? { kind: "equal", digest } : { kind: "differing" };
      if (reply.same) return this.complete();
      const granted = this.host.beginExchange(this.partitions, reply.readyPartitions);
      if (granted === undefined) return this.end("busy");
      this.partitions = granted;
      this.scope = scopeOf(this.deps.ring, this.order.peer, granted);
      this.blocks = new Blocks(this.deps, granted);
      for (let placement = this.partitions.byPlacement.length - 1; placement >= 0; placement--) {
        const sum = this.blocks.sumOf(placement, WHOLE_RING) as BlockSum;
        this.stack.push({ placement, block: { ...WHOLE_RING, ...sum } });
      }
      this.next();
    };
    // The timeout is short, because the reply takes no time: a peer that is down must not delay the syncs with others.
    const timeoutMs = Math.min(limits.peerSilenceMsMax, limits.syncDeadlineMs);
    this.call({ kind: "sync-shared", digest, disk, scope: this.scope }, onCompared, timeoutMs);
  }

  /** Gives the session up without a report, because the node stops. Records that wait to be merged are dropped. */
  abandon(): void {
    this.hasEnded = true;
  }

  report(): SessionReport {
    return { partitions: this.compared, differing: this.differing, ...this.transfer.moved };
  }

  /** What the session has shown at its end: see datacenter-lag.ts. */
  proofAfter(end: SessionEnd): Proof | undefined {
    const { comparison, order, deps } = this;
    if (comparison === undefined || order.isRoutine !== true) return undefined;
    const hasComparedAll = this.partitions.all.length === usualPartitions(deps.ring, order.peer).all.length;
    const isSameStore = deps.incarnationsWith(order.peer) === this.incarnations;
    const hasLeftNothing = this.notSynced.size === 0 && !this.transfer.wasPushRefused;
    if (end !== "complete" || !hasComparedAll || !isSameStore || !hasLeftNothing) return { kind: "differing" };
    if (comparison.kind === "equal") return comparison;
    return { kind: order.movesYoung === true ? "delivered" : "delivered-settled" };
  }

  private next(): void {
    if (this.transfer.waiting >= this.deps.limits.syncBatchRowsMax || !this.isUsualBlockNext) {
      this.transfer.run(() => {
        this.markCompared();
        if (this.stack.length === 0) this.complete();
        else if (this.isFetchNext) this.fetch();
        else if (this.isUsualBlockNext) this.compare();
        else this.compareCrowded();
      });
    } else {
      this.compare();
    }
  }

  private get isFetchNext(): boolean {
    return this.stack.at(-1)?.recordsToFetch !== undefined;
  }

  /** Whether the top block is compared by `sync-blocks`. */
  private get isUsualBlockNext(): boolean {
    const top = this.stack.at(-1);
    return top !== undefined && top.recordsToFetch === undefined && top.isCrowded !== true;
  }

  /** Compares the top block by its segments. It stays on the stack meanwhile, so its partition is not in sync yet. */
  private compareCrowded(): void {
    const { placement, block, wasFetched } = this.stack.at(-1) as PendingBlock;
    const mayFetch = wasFetched !== true && this.mayFetch(block);
    new CrowdedBlock(this.deps, boundsOf(placement, block), {
      blocks: this.blocks,
      transfer: this.transfer,
      scope: this.scope,
      call: (request, onReply) => this.call(request, onReply),
      treatmentOf: (ours, theirs) => (mayFetch ? this.treatmentOf(ours, theirs) : "compare"),
      compareRecords: (ours, theirs) => this.compareRecords({ placement, block }, ours, theirs),
      onNotSynced: () => this.markNotSynced(placement, block),
      onBroken: () => this.end("broken"),
      onCompared: () => {
        this.stack.pop();
        this.next();
      },
    }).next();
  }

  /** Fetches the topmost of the blocks that wait for it, and then compares them. They stay on the stack meanwhile. */
  private fetch(): void {
    const { syncBatchRowsMax: pageRecords } = this.deps.limits;
    const { placement } = this.stack.at(-1) as PendingBlock;
    const spanCount = isSlowLink(this.roundTripMs) ? WINDOW_PAGES_MAX : 1;
    const recordsMax = spanCount * FETCH_PAGES * pageRecords;

    const blocksByIndex = new Map<number, CountedBlock>();
    let records = 0;
    for (
      let index = this.stack.length - 1;
      this.stack[index]?.placement === placement && records < recordsMax;
      index--
    ) {
      const { block, recordsToFetch } = this.stack[index] as PendingBlock;
      if (recordsToFetch === undefined) continue;
      blocksByIndex.set(index, { from: block.from, bits: block.bits, records: recordsToFetch });
      records += recordsToFetch;
    }

    const spans = spansOf(placement, [...blocksByIndex.values()], Math.max(pageRecords, records / spanCount));
    this.transfer.fetch(spans, this.scope, () => {
      for (const [index, { from, bits }] of blocksByIndex) {
        const sum = this.blocks.sumOf(placement, { from, bits }) as BlockSum;
        this.stack[index] = { placement, block: { from, bits, ...sum }, wasFetched: true };
      }
      this.compare();
    });
  }

  /** Compares the topmost blocks of the stack, as far as they are of one placement. */
  private compare(): void {
    const top = this.stack.at(-1) as PendingBlock;
    const sent: PendingBlock[] = [];
    while (
      sent.length < this.deps.limits.syncBlocksMax &&
      this.stack.at(-1)?.placement === top.placement &&
      this.isUsualBlockNext
    ) {
      sent.push(this.stack.pop() as PendingBlock);
    }
    const large = sent.filter((pending) => this.mayGuess(pending)).map(({ block }) => block);
    if (large.length > 0) return this.compareRecent(top.placement, sent, large);
    const blocks = sent.map(({ block }) => block);
    this.call({ kind: "sync-blocks", placement: top.placement, blocks, scope: this.scope }, ({ responses }) => {
      if (responses.length === 0 || responses.length > sent.length) return this.end("broken");
      // Blocks without a response are sent again.
      append(this.stack, sent.splice(responses.length).reverse());
      this.handleResponses(sent, responses, 0, []);
    });
  }

  /** Only routine sessions guess. The others count each difference once, or are not about missed writes. */
  private mayGuess({ placement, block, wasGuessed }: PendingBlock): boolean {
    if (wasGuessed === true || this.order.isRoutine !== true) return false;
    return isWorthGuessing(this.deps, placement, block);
  }

  /** Compares the last keys of the large ones among some blocks, and puts all that still differ back on the stack. */
  private compareRecent(placement: number, taken: PendingBlock[], large: readonly SummedBlock[]): void {
    new RecentSync(this.deps, placement, large, {
      blocks: this.blocks,
      transfer: this.transfer,
      scope: this.scope,
      call: (request, onReply) => this.call(request, onReply),
      compareRecords: (block, ours, theirs) => this.compareRecords({ placement, block }, ours, theirs),
      onBroken: () => this.end("broken"),
      onEnd: (equal) => {
        for (const pending of taken.reverse()) {
          if (equal.has(pending.block)) continue;
          const block = { ...pending.block, ...this.blocks.sumOf(placement, pending.block) };
          this.stack.push({ ...pending, block, wasGuessed: true });
        }
        this.next();
      },
    }).ask();
  }

  /** Handles the responses from `index` on. `differing` collects the blocks that are to be compared next. */
  private handleResponses(
    sent: readonly PendingBlock[],
    responses: readonly BlockResponse[],
    index: number,
    differing: PendingBlock[],
  ): void {
    const pending = sent[index];
    if (pending === undefined) {
      append(this.stack, differing.reverse());
      return this.next();
    }
    this.handleResponse(pending, responses[index] as BlockResponse, (parts) => {
      differing.push(...parts);
      this.steps.run(() => this.handleResponses(sent, responses, index + 1, differing));
    });
  }

  /** `onDone` gets the parts of the block that differ, the lowest first. */
  private handleResponse(
    pending: PendingBlock,
    response: BlockResponse,
    onDone: (differing: readonly PendingBlock[]) => void,
  ): void {
    const { placement, block } = pending;
    switch (response.kind) {
      case "same":
        return onDone([]);
      case "damaged":
        this.markNotSynced(placement, block);
        return onDone([]);
      case "records":
      case "first-records":
        return this.blocks.list(restOf(placement, block), (ours) => {
          const rest = this.compareRecords(pending, ours, response);
          onDone(rest === undefined ? [] : [{ ...pending, block: { ...block, rest } }]);
        });
      case "crowded":
        return onDone([{ ...pending, isCrowded: true }]);
      case "split":
        return this.compareParts(pending, response.parts, onDone);
    }
  }

  private compareParts(
    whole: PendingBlock,
    theirs: readonly BlockSum[],
    onDone: (differing: readonly PendingBlock[]) => void,
  ): void {
    const { placement, block, wasFetched = false } = whole;
    const parts = subBlocksOf(block);
    if (theirs.length !== parts.length) return this.end("broken");
    const known = parts.flatMap((part) => this.blocks.sumOf(placement, part) ?? []);
    const mayFetch = known.length === parts.length && !wasFetched && this.mayFetch(parts[0] as TokenBlock);
    const fetchesAll = mayFetch && this.fetchesAllParts(known, theirs);
    const differing = (ours: readonly BlockSum[]) =>
      onDone(
        parts.flatMap((part, index): PendingBlock[] => {
          const sum = ours[index] as BlockSum;
          const peerSum = theirs[index] as BlockSum;
          if (isSame(sum, peerSum)) return [];
          const pending = { placement, block: { ...part, ...sum }, wasFetched };
          const treatment = mayFetch ? this.treatmentOf(sum, peerSum) : "compare";
          if (treatment === "fetch" || fetchesAll) return [{ ...pending, recordsToFetch: peerSum.count }];
          if (treatment === "compare") return [pending];
          this.markNotSynced(placement, part);
          return [];
        }),
      );
    if (known.length === parts.length) return differing(known);
    // The peer's leaves are smaller than this node's, which would have to read a wide row in each session.
    if (isCrowded(block.count, this.deps.limits)) {
      return onDone([{ ...whole, isCrowded: true }]);
    }
    this.blocks.read(placement, block, 0, (ours) => {
      // The sums lack the records that could not be read, so they may be equal by mistake.
      if (ours.isDamaged && !this.isHandOver) this.markNotSynced(placement, block);
      differing(ours.parts.map(blockSum));
    });
  }

  /**
   * Only blocks that lie within one partition are fetched, because their counts are of shared records alone.
   * `murmur repair` counts each difference, so it fetches nothing.
   */
  private mayFetch(block: TokenBlock): boolean {
    const { isRoutine, move } = this.order;
    if (block.bits < Math.max(1, Math.log2(this.deps.ring.partitions))) return false;
    return isRoutine === true || move?.kind === "copy";
  }

  /**
   * A fetch also brings the records that this node has. If these are more than a page, as after a broken fetch, the
   * block is split first, and only the parts that are still missing are fetched.
   */
  private treatmentOf(ours: Counted, theirs: Counted): Treatment {
    if (this.lacksMost(ours, theirs)) return ours.count <= this.deps.limits.syncBatchRowsMax ? "fetch" : "compare";
    // The peer fetches such a block in a session of its own, which is far quicker than to push it.
    const mayLeave = this.order.isRoutine === true && this.deps.readiness.rebuilding === 0;
    return mayLeave && this.lacksMost(theirs, ours) ? "leave" : "compare";
  }

  /**
   * The parts of a small store's block are each too small for a fetch. Comparing them takes one round trip after the
   * other, so on a slow link they are judged together.
   */
  private fetchesAllParts(ours: readonly BlockSum[], theirs: readonly BlockSum[]): boolean {
    if (!isSlowLink(this.roundTripMs)) return false;
    const differs = (_: BlockSum, index: number) => !isSame(ours[index] as BlockSum, theirs[index] as BlockSum);
    const totalOf = (sums: readonly BlockSum[]) => ({
      count: sums.filter(differs).reduce((total, { count }) => total + count, 0),
    });
    return this.treatmentOf(totalOf(ours), totalOf(theirs)) === "fetch";
  }

  private lacksMost(few: Counted, many: Counted): boolean {
    return many.count >= this.deps.limits.syncFetchRowsMin && 2 * few.count < many.count;
  }

  /**
   * Queues the records that differ between two listings. Returns the position from which the rest is not compared yet.
   */
  private compareRecords(
    { placement, block }: PendingBlock,
    ours: BlockListing,
    theirs: Listing,
  ): Uint8Array | undefined {
    if (this.isHandOver) return this.handOverRecords(ours, theirs);
    if (ours.isDamaged) this.markNotSynced(placement, block);
    const difference = differenceOf(ours, theirs);
    const { isWhole = false, movesYoung = false } = this.order;
    for (const { storageKey, young } of difference.theirs) {
      // A rebuilding node takes young records too: it must not become ready while a write is still on its way to it.
      const isWanted = !young || this.deps.readiness.rebuilding > 0 || isWhole || movesYoung;
      if (isWanted) this.onDiffering(storageKey, "pull");
    }
    for (const { storageKey, young } of difference.ours) if (!young || movesYoung) this.onDiffering(storageKey, "push");
    return difference.next;
  }

  /** Sends every record that the peer lacks or has in another state. What cannot be read is given up. */
  private handOverRecords(ours: Listing, theirs: Listing): Uint8Array | undefined {
    const { theirs: differing, next } = differenceOf(theirs, ours);
    for (const { storageKey } of differing) this.onDiffering(storageKey, "push");
    return next;
  }

  private get isHandOver(): boolean {
    return this.order.move?.kind === "hand-over";
  }

  private onDiffering(storageKey: Uint8Array, direction: "pull" | "push"): void {
    // Each replica purges a dropped bucket at its own pace.
    if (this.deps.replica.isForgotten(storageKey)) return;
    const { bucket, isCheck } = this.order;
    if (bucket !== undefined && bucketIn(storageKey) !== bucket)
      return void this.leftOut.add(nameOf(placementIn(storageKey), this.partitionOf(storageKey)));
    this.differing++;
    if (isCheck) this.markRecordNotSynced(storageKey);
    else this.transfer[direction](storageKey);
  }

  private markRecordNotSynced(storageKey: Uint8Array): void {
    this.notSynced.add(nameOf(placementIn(storageKey), this.partitionOf(storageKey)));
  }

  private markNotSynced(placement: number, { from, bits }: TokenBlock): void {
    const partitionBits = Math.log2(this.deps.ring.partitions);
    const first = Number(from >> BigInt(TOKEN_BITS - partitionBits));
    const end = first + 2 ** Math.max(0, partitionBits - bits);
    for (let partition = first; partition < end; partition++) this.notSynced.add(nameOf(placement, partition));
  }

  /** Marks the partitions before the top block of the stack as compared. */
  private markCompared(): void {
    const top = this.stack.at(-1);
    if (top === undefined && this.deps.readiness.rebuilding === 0 && this.order.move === undefined) {
      // The usual case: a node that is ready everywhere does not have to record its syncs.
      this.compared = this.partitions.all.length;
      return;
    }
    const topPartition = top === undefined ? 0 : this.partitionAt(top.block.from);
    for (const [placement, partition] of this.partitions.all.slice(this.compared)) {
      const isBelow =
        top === undefined || placement < top.placement || (placement === top.placement && partition < topPartition);
      if (!isBelow) return;
      this.compared++;
      const name = nameOf(placement, partition);
      if (!this.notSynced.has(name) && !this.leftOut.has(name)) this.markSynced(placement, partition);
    }
  }

  private complete(): void {
    this.markCompared();
    this.end(this.order.isWhole === true && this.notSynced.size > 0 ? "broken" : "complete");
  }

  private end(end: SessionEnd): void {
    this.hasEnded = true;
    this.host.onEnd(end, this.report());
  }

  private markSynced(placement: number, partition: number): void {
    if (this.deps.incarnationsWith(this.order.peer) !== this.incarnations) return;
    if (this.deps.ring.topologyVersion !== this.topologyVersion) return;
    const isReady = isReadyIn(this.peerReadyPartitions, placement, partition);
    if (this.order.move !== undefined) return this.order.move.onSynced(placement, partition, isReady);
    this.deps.readiness.markSynced(placement, partition, this.order.peer, isReady, this.isPeerEmpty);
  }

  private partitionOf(storageKey: Uint8Array): number {
    return partitionIn(storageKey, this.deps.ring.partitions);
  }

  private partitionAt(token: bigint): number {
    return Number(token >> BigInt(TOKEN_BITS - Math.log2(this.deps.ring.partitions)));
  }

  private call<Kind extends Request["kind"]>(
    request: RequestOf<Kind>,
    onReply: (reply: ReplyTo[Kind]) => void,
    timeoutMs = this.deps.limits.syncDeadlineMs,
  ): void {
    if (this.hasEnded) return;
    const { clock, rpc } = this.deps;
    const sentMs = clock.nowMs();
    rpc.call<Kind>(this.order.peer, request, timeoutMs, (reply) => {
      if (this.hasEnded) return;
      this.roundTripMs = Math.min(this.roundTripMs, clock.nowMs() - sentMs);
      if (reply === undefined) this.end("broken");
      else if (this.deps.ring.topologyVersion !== this.topologyVersion) this.end("busy");
      else if (reply.kind === "refused") this.end(reply.reason === "busy" ? "busy" : "broken");
      else onReply(reply as ReplyTo[Kind]);
    });
  }
}

function nameOf(placement: number, partition: number): string {
  return `${placement}/${partition}`;
}
