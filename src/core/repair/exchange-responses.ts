/**
 * The responding side of a sync: compares the peer's blocks of tokens with its own records.
 *
 * Blocks that have a sum in memory get their response at once. Smaller ones are read from the store, in throttled
 * turns. The reply must leave in time, so it may end before the last block; the peer sends the others again.
 */

import { equalBytes } from "../../util/bytes.js";
import { Trampoline } from "../../util/trampoline.js";
import type { NodeId } from "../ports.js";
import { TOKEN_BITS } from "../replica/storage-keys.js";
import type { BlockResponse, BlockSum, Refused, SummedBlock, SyncBlocks, SyncBlocksReply } from "../rpc/messages.js";
import type { SyncDeps } from "./blocks.js";
import {
  type BlockRead,
  Blocks,
  blockSum,
  bytesOfListed,
  isBlock,
  isCrowded,
  responseDueMs,
  restOf,
  subBlocksOf,
} from "./blocks.js";
import { partitionsIn } from "./sync-scope.js";

const MALFORMED: Refused = { kind: "refused", reason: "malformed" };
/**
 * A block with more records than this many scans is listed, if large segments keep it from counting as crowded.
 * Splitting it would read all cells of a wide row a dozen times, and never part them.
 */
const CROWD_SCANS = 4;

export class BlockResponses {
  private readonly blocks: Blocks;
  private readonly responses: BlockResponse[] = [];
  private readonly steps = new Trampoline();
  private readonly untilMs: number;
  private listedBytes = 0;

  constructor(
    private readonly deps: SyncDeps,
    peer: NodeId,
    private readonly request: SyncBlocks,
    private readonly reply: (reply: SyncBlocksReply | Refused) => void,
  ) {
    this.untilMs = responseDueMs(deps);
    this.blocks = new Blocks(deps, partitionsIn(deps.ring, peer, request.scope), this.untilMs);
  }

  start(): void {
    const { placement, blocks } = this.request;
    const isValid =
      placement < this.deps.ring.placements && blocks.length > 0 && blocks.every((each) => isBlock(placement, each));
    if (isValid && blocks.length <= this.deps.limits.syncBlocksMax) this.next();
    else this.reply(MALFORMED);
  }

  private next(): void {
    const block = this.request.blocks[this.responses.length];
    const isLate = this.responses.length > 0 && this.deps.clock.nowMs() > this.untilMs;
    const isFull = this.listedBytes >= this.deps.limits.syncBatchBytesMax;
    if (block === undefined || isLate || isFull)
      return this.reply({ kind: "sync-blocks-reply", responses: this.responses });
    this.respond(block, (response) => {
      this.responses.push(response);
      if ("records" in response)
        for (const { storageKey } of response.records) this.listedBytes += bytesOfListed(storageKey);
      this.steps.run(() => this.next());
    });
  }

  private respond(theirs: SummedBlock, onResponse: (response: BlockResponse) => void): void {
    const { placement } = this.request;
    const { syncBlockRowsMax: rowsMax, scanRowsMax } = this.deps.limits;
    if (theirs.rest !== undefined) return this.list(theirs, onResponse);
    const ours = this.blocks.sumOf(placement, theirs);
    if (ours !== undefined && equalBytes(ours.digest, theirs.digest)) return onResponse({ kind: "same" });
    const isSmall = theirs.count <= rowsMax && (ours === undefined || ours.count <= rowsMax);
    const known = isSmall ? [] : subBlocksOf(theirs).flatMap((part) => this.blocks.sumOf(placement, part) ?? []);
    if (known.length > 1) return onResponse({ kind: "split", parts: known });
    const records = Math.max(theirs.count, ours?.count ?? 0);
    if (isCrowded(records, this.deps.limits)) return onResponse({ kind: "crowded" });
    if (records > CROWD_SCANS * scanRowsMax || theirs.bits === TOKEN_BITS) return this.list(theirs, onResponse);
    this.blocks.read(placement, theirs, isSmall ? rowsMax : 0, (read) => onResponse(responseOf(theirs, read)));
  }

  private list(theirs: SummedBlock, onResponse: (response: BlockResponse) => void): void {
    this.blocks.list(restOf(this.request.placement, theirs), ({ records, next, isDamaged }) => {
      if (isDamaged) onResponse({ kind: "damaged" });
      else onResponse(next === undefined ? { kind: "records", records } : { kind: "first-records", records, next });
    });
  }
}

function responseOf(theirs: BlockSum, read: BlockRead): BlockResponse {
  if (read.isDamaged) return { kind: "damaged" };
  const ours = blockSum(read.sum);
  if (equalBytes(ours.digest, theirs.digest)) return { kind: "same" };
  if (read.records !== undefined) return { kind: "records", records: read.records };
  return { kind: "split", parts: read.parts.map(blockSum) };
}
