/**
 * The messages with which anti-entropy compares and fetches records; see core/repair/exchange.ts.
 *
 * Single records that differ travel in the ordinary `read` and `merge` of messages.ts.
 */

import { digest, readyPartitions } from "./codec-fields.js";
import { message } from "./declaration.js";
import {
  added,
  bool,
  byHand,
  bytes,
  bytesOrNone,
  checked,
  fixed,
  list,
  omissible,
  optional,
  struct,
  type TypeOf,
  u8,
  u32,
  u53,
  u64,
  variant,
} from "./fields.js";

/** How many bytes of a sum of digests over many records are sent; see core/replica/merkle/leaves.ts. */
export const SUM_DIGEST_BYTES = 8;
const sumDigest = fixed(SUM_DIGEST_BYTES);

/** What a node knows of empty and replaced disks; see core/repair/disk-news.ts. */
const diskNews = struct({
  /** Whether the sender started with an empty disk and has not been ready since. */
  isEmpty: bool,
  /** The earliest incarnation of the receiver's store that the sender remembers, or 0n if it remembers none. */
  earliest: u64,
  /** Data that may be lost, as far as the sender knows: an encoded table of core/replica/lost-data.ts. */
  lost: bytes,
});

/** The records that one replica has in a block. */
const blockSum = {
  /** The sum of the digests of the records that both nodes own. */
  digest: sumDigest,
  /** The number of all records in the block, shared with the peer or not: the cost of reading it. */
  count: u32,
};

/** The flag in the byte of a block's `bits` that says that the block has a `rest`. */
const HAS_REST = 0x80;

const summedBlock = byHand(
  struct({
    /** The block has all tokens that begin with the first `bits` bits of `from`, whose other bits are zero. */
    from: u64,
    bits: checked(u8, "too many bits", (bits) => bits < HAS_REST),
    /**
     * The position before which the records are compared already. The later records are listed even if the sums agree.
     * It is absent while none are compared.
     */
    rest: omissible(optional(bytes)),
    ...blockSum,
  }),
  {
    write(writer, { from, bits, rest, digest, count }) {
      if (rest === undefined) writer.u64(from).u8(bits);
      else bytes.write(writer.u64(from).u8(bits | HAS_REST), rest);
      writer.raw(digest).u32(count);
    },
    read(reader) {
      const from = reader.u64();
      const bits = reader.u8();
      const rest = bits < HAS_REST ? {} : { rest: reader.long() };
      return { from, bits: bits & ~HAS_REST, ...rest, digest: sumDigest.read(reader), count: reader.u32() };
    },
  },
);

/** A record of the replying node. */
const listedRecord = struct({
  storageKey: bytes,
  digest,
  /**
   * Whether the record was written a moment ago. It is then probably still on its way to the peer, and not worth a
   * repair.
   */
  young: bool,
});

const blockResponse = variant("kind", {
  /** The sums agree. */
  same: {},
  /** The sums of the replying node for each part of the block. */
  split: { parts: list(struct(blockSum)) },
  /** All records that the replying node has in the block. */
  records: { records: list(listedRecord) },
  /** The replying node cannot read all its records, and so cannot say what it has. */
  damaged: {},
  /** As many records as fit into one message, and the position where more follow. */
  "first-records": { records: list(listedRecord), next: bytes },
  /**
   * The block has too many records to list, and is to be compared by `sync-span`.
   */
  crowded: {},
});

/** A part of a span, which ends where the next one begins, and the records that the replying node shares in it. */
const spanPart = struct({ from: bytes, ...blockSum });

const spanResponse = variant("kind", {
  split: { parts: list(spanPart) },
  /** The first records of the span, and the position where more follow. */
  records: { records: list(listedRecord), next: bytesOrNone },
  /** The replying node cannot read all its records in the span. */
  damaged: {},
  /** The replying node is still reading its records to sum them up. It goes on when it is asked again. */
  reading: {},
});

/** What a sync compares, in a cluster whose layout has changed or is changing. */
const syncScope = struct({
  /** The sender's topology version. A node at another version refuses the request as `busy`. */
  step: u32,
  /**
   * One bitmap for each placement, with a bit for each partition to compare. An empty list means all that both nodes
   * own.
   */
  partitions: list(bytes),
});

export const REPAIRS = { lane: "bulk", work: "repair" } as const;

export const SYNC_MESSAGES = {
  /**
   * The first step of a sync: one digest over all placements and partitions that both nodes own. If it differs,
   * `sync-blocks` compares ever smaller blocks of tokens, and in the end records.
   */
  "sync-shared": message({ code: 6, ...REPAIRS, reply: "sync-shared-reply" }).of({
    digest: sumDigest,
    disk: added(diskNews),
    scope: added(syncScope),
  }),
  "sync-shared-reply": message({ code: 7, lane: "bulk" }).of({
    same: bool,
    readyPartitions,
    disk: added(diskNews),
    /** The horizon of the feeds (core/replica/horizon.ts), in a cluster that has had one. */
    horizonUs: added(u53),
  }),

  /** Compares blocks of tokens. Tokens are unsigned here, in the order of records. */
  "sync-blocks": message({ code: 8, ...REPAIRS, reply: "sync-blocks-reply" }).of({
    placement: u8,
    blocks: list(summedBlock),
    scope: added(syncScope),
  }),
  /** The responses are in the order of the blocks. The last ones may be missing: these blocks are sent again. */
  "sync-blocks-reply": message({ code: 9, lane: "bulk" }).of({ responses: list(blockResponse) }),

  /** Asks for the first records from `from` up to `to`, of which the sender lacks most; see core/repair/transfer.ts. */
  "sync-fetch": message({ code: 70, ...REPAIRS, reply: "sync-fetch-reply" }).of({
    from: bytes,
    to: bytes,
    scope: optional(syncScope),
  }),
  "sync-fetch-reply": message({ code: 71, lane: "bulk" }).of({
    records: list(struct({ storageKey: bytes, state: bytes, isReady: bool })),
    /** Where the next page begins, or undefined if there are no more records. */
    next: bytesOrNone,
  }),

  /** Compares the records from `from` up to `to`, which lie in a crowded block; see core/repair/crowded-block.ts. */
  "sync-span": message({ code: 78, ...REPAIRS, reply: "sync-span-reply" }).of({
    from: bytes,
    to: bytes,
    /** Whether the records are to be listed, however many they are. Otherwise a large span is split. */
    wantsRecords: bool,
    scope: optional(syncScope),
  }),
  "sync-span-reply": message({ code: 79, lane: "bulk" }).of({ response: spanResponse }),

  /** Asks for the last `depth` keys that were written in each leaf of some blocks; see core/repair/recent-sync.ts. */
  "sync-recent": message({ code: 126, ...REPAIRS, reply: "sync-recent-reply" }).of({
    placement: u8,
    blocks: list(summedBlock),
    depth: u8,
    scope: optional(syncScope),
  }),
  /** For each block: its sum, unless it is less than a leaf, and the first 32 bits of the tokens of these keys. */
  "sync-recent-reply": message({ code: 127, lane: "bulk" }).of({
    responses: list(struct({ sum: optional(struct(blockSum)), words: list(u32) })),
  }),
};

export type DiskNews = TypeOf<typeof diskNews>;
export type SyncScope = TypeOf<typeof syncScope>;
export type SummedBlock = TypeOf<typeof summedBlock>;
export type TokenBlock = Pick<SummedBlock, "from" | "bits">;
export type BlockSum = Pick<SummedBlock, "digest" | "count">;
export type BlockResponse = TypeOf<typeof blockResponse>;
export type ListedRecord = TypeOf<typeof listedRecord>;
export type SpanPart = TypeOf<typeof spanPart>;
