/**
 * Divides the blocks of a fetch into spans. Each page tells where the next one of its span begins, so only pages of
 * different spans can be in flight together.
 */

import { recordBounds, TOKEN_BITS } from "../replica/storage-keys.js";
import type { Span, TokenBlock } from "../rpc/messages.js";

export interface CountedBlock extends TokenBlock {
  readonly records: number;
}

/** Neighbouring blocks, with the tokens from `from` up to `to`. */
interface Run {
  readonly from: bigint;
  to: bigint;
  records: number;
}

/** Spans of up to about `recordsPerSpan` records that cover exactly these blocks, which are in ascending order. */
export function spansOf(placement: number, blocks: readonly CountedBlock[], recordsPerSpan: number): Span[] {
  return runsOf(blocks).flatMap(({ from, to, records }) => {
    // Keys are spread evenly over the tokens, so equal ranges have about as many.
    const count = Math.min(Math.ceil(records / recordsPerSpan), Number(to - from));
    const startOf = (index: number) => from + ((to - from) * BigInt(index)) / BigInt(count);
    return Array.from({ length: count }, (_, index) =>
      recordBounds(placement, startOf(index), startOf(index + 1) - 1n),
    );
  });
}

function runsOf(blocks: readonly CountedBlock[]): Run[] {
  const runs: Run[] = [];
  for (const { from, bits, records } of blocks) {
    const to = from + (1n << BigInt(TOKEN_BITS - bits));
    const last = runs.at(-1);
    if (last?.to === from) {
      last.to = to;
      last.records += records;
    } else runs.push({ from, to, records });
  }
  return runs;
}
