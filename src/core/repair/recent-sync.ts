/**
 * The repair of large leaves by their last writes, on both sides of a sync.
 *
 * A leaf of a large store has thousands of records, and both replicas would read them all to find the one that differs.
 * But what a replica has missed is nearly always what the other has written last (core/replica/merkle/recent-keys.ts).
 * So they compare the last key of each, then the last two, four and so on, until the sums of the leaf agree.
 *
 * This only saves work. A block whose sums still differ is compared like any other.
 */

import { Trampoline } from "../../util/trampoline.js";
import type { NodeId } from "../ports.js";
import { isLargeLeaf, RECENT_PER_LEAF_MAX } from "../replica/merkle/recent-keys.js";
import type {
  BlockResponse,
  BlockSum,
  MessageOf,
  Refused,
  SummedBlock,
  SyncScope,
  TokenBlock,
} from "../rpc/messages.js";
import {
  type BlockListing,
  Blocks,
  boundsOf,
  differenceOf,
  isBlock,
  isSame,
  type Listing,
  PARTS,
  type SyncDeps,
} from "./blocks.js";
import { partitionsIn } from "./sync-scope.js";
import type { Transfer, TransferHost } from "./transfer.js";

const WORD_BITS = 32;
/** To look up one key costs about as much as to read so many records in their order. */
const KEY_COST_RECORDS = 8;

type RecentReply = MessageOf<"sync-recent-reply">;

/** What the repair needs from its `SyncSession` (exchange.ts). */
export interface RecentSyncHost {
  readonly blocks: Blocks;
  readonly transfer: Transfer;
  readonly scope: SyncScope | undefined;
  readonly call: TransferHost["call"];
  /** Queues the records that differ between two listings. */
  compareRecords(block: SummedBlock, ours: BlockListing, theirs: Listing): void;
  /** The peer's response makes no sense, so the session ends. */
  onBroken(): void;
  /** Called at the end with the blocks whose sums agree. */
  onEnd(equal: ReadonlySet<SummedBlock>): void;
}

/** A block that still differs. */
interface OpenBlock {
  readonly block: SummedBlock;
  /** The words of the keys that have been compared. */
  readonly tried: Set<number>;
  /** A young record differs. A sync leaves it alone, so no further key would make the sums agree. */
  hasYoung: boolean;
}

/** The tokens that begin with one word, as a block that the peer lists whatever its sum. */
interface Guess {
  readonly within: OpenBlock;
  readonly block: SummedBlock;
}

/** Whether a block has many records, which would have to be read because its parts have no sums in memory. */
export function isWorthGuessing({ merkle, limits }: SyncDeps, placement: number, block: SummedBlock): boolean {
  const stretch = merkle.leaves.stretchOf(placement, block);
  if (stretch === undefined || stretch.end - stretch.first >= PARTS) return false;
  return block.rest === undefined && isLargeLeaf(block.count / (stretch.end - stretch.first), limits);
}

export function serveRecent(deps: SyncDeps, from: NodeId, request: MessageOf<"sync-recent">): RecentReply | Refused {
  const { placement, blocks, depth, scope } = request;
  const isValid = placement < deps.ring.placements && blocks.every((block) => isBlock(placement, block));
  if (!isValid || blocks.length > deps.limits.syncBlocksMax) return { kind: "refused", reason: "malformed" };
  const own = new Blocks(deps, partitionsIn(deps.ring, from, scope));
  const responses = blocks.map((block) => ({
    sum: own.sumOf(placement, block),
    words: lastWordsIn(deps, placement, block, depth),
  }));
  return { kind: "sync-recent-reply", responses };
}

function lastWordsIn({ merkle }: SyncDeps, placement: number, block: TokenBlock, depth: number): number[] {
  const stretch = merkle.leaves.stretchOf(placement, block);
  return stretch === undefined || stretch.end - stretch.first > PARTS ? [] : merkle.recentKeys.lastIn(stretch, depth);
}

export class RecentSync {
  private open: OpenBlock[];
  private readonly equal = new Set<SummedBlock>();
  private readonly guesses: Guess[] = [];
  private readonly steps = new Trampoline();
  private depth = 1;

  constructor(
    private readonly deps: SyncDeps,
    private readonly placement: number,
    blocks: readonly SummedBlock[],
    private readonly host: RecentSyncHost,
  ) {
    this.open = blocks.map((block) => ({ block, tried: new Set(), hasYoung: false }));
  }

  /** Asks for the sums of the open blocks, and for their last keys. */
  ask(): void {
    const { placement, depth, host } = this;
    if (this.open.length === 0) return host.onEnd(this.equal);
    const blocks = this.open.map(({ block }) => block);
    host.call({ kind: "sync-recent", placement, blocks, depth, scope: host.scope }, ({ responses }) => {
      if (responses.length !== blocks.length) return host.onBroken();
      this.open = this.open.filter((open, index) => this.guess(open, responses[index] as (typeof responses)[number]));
      this.depth *= 2;
      this.compareGuesses();
    });
  }

  /** Queues the keys of a block that have not been tried. Returns false if the block is equal, or is given up. */
  private guess(open: OpenBlock, { sum: theirs, words }: RecentReply["responses"][number]): boolean {
    const { deps, placement, depth } = this;
    const { block, tried } = open;
    if (theirs === undefined) return false;
    const ours = this.host.blocks.sumOf(placement, block) as BlockSum;
    if (isSame(ours, theirs)) {
      this.equal.add(block);
      return false;
    }
    const keysNeeded = tried.size + Math.abs(ours.count - theirs.count);
    if (open.hasYoung || depth > RECENT_PER_LEAF_MAX || keysNeeded * KEY_COST_RECORDS > ours.count) return false;
    const all = [...words, ...lastWordsIn(deps, placement, block, depth)];
    for (const word of all) {
      if (tried.has(word)) continue;
      tried.add(word);
      const tokens = { from: BigInt(word) << BigInt(WORD_BITS), bits: WORD_BITS };
      this.guesses.push({ within: open, block: { ...ours, ...tokens, rest: boundsOf(placement, tokens).from } });
    }
    return all.length > 0;
  }

  private compareGuesses(): void {
    const { placement, host, guesses } = this;
    const { syncBatchRowsMax, syncBlocksMax } = this.deps.limits;
    if (guesses.length === 0) return host.transfer.run(() => this.ask());
    if (host.transfer.waiting >= syncBatchRowsMax) return host.transfer.run(() => this.compareGuesses());
    const blocks = guesses.slice(0, syncBlocksMax).map(({ block }) => block);
    host.call({ kind: "sync-blocks", placement, blocks, scope: host.scope }, ({ responses }) => {
      if (responses.length === 0 || responses.length > blocks.length) host.onBroken();
      else this.takeResponses(responses, 0);
    });
  }

  /** Compares the responses from `index` on with this node's records. */
  private takeResponses(responses: readonly BlockResponse[], index: number): void {
    const theirs = responses[index];
    if (theirs === undefined) return this.compareGuesses();
    const { within, block } = this.guesses.shift() as Guess;
    const goOn = () => this.steps.run(() => this.takeResponses(responses, index + 1));
    if (theirs.kind !== "records") return goOn();
    this.host.blocks.list(boundsOf(this.placement, block), (ours) => {
      const difference = differenceOf(ours, theirs);
      within.hasYoung ||= [...difference.ours, ...difference.theirs].some(({ young }) => young);
      this.host.compareRecords(block, ours, theirs);
      goOn();
    });
  }
}
