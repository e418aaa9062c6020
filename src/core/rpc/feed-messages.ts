/**
 * The messages by which a coordinator reads the journals of a feed (core/feed/feed.ts). They are sent only in a
 * cluster that has a feed, where all nodes understand them.
 */
import { recordResponse } from "./codec-fields.js";
import { message } from "./declaration.js";
import { omits, omitted } from "./far-fields.js";
import {
  added,
  bool,
  bytes,
  checked,
  list,
  milliseconds,
  optional,
  struct,
  type TypeOf,
  u32,
  u53,
  u64,
  variant,
} from "./fields.js";

/** The length of a key is stored in two bytes. */
export const keyBytes = checked(bytes, "a key that is too long", ({ length }) => length <= 0xffff);

/** The sort keys with `from` <= sort key < `to`. */
export const sortRange = struct({ from: bytes, to: bytes });

/** The keys that a reader wants: those that begin with `prefix`, or with `isWholeKey` only that one. */
const keyFilter = struct({ prefix: bytes, isWholeKey: bool });

/** A Bloom filter (util/bloom-filter.ts) of the keys that a reader wants, among those that its `filter` passes. */
const wantedKeys = added(bytes);

const journalItem = struct({
  position: u53,
  /** The position of the entry before this one. A reader that cannot deliver this one stays there. */
  before: u53,
  key: keyBytes,
  sort: bytes,
  /** The cells that were cleared, if the entry is about the key's mark of cleared ranges. */
  cleared: optional(sortRange),
  /** The record as the node has it now. Of several items of one record only the first has it. */
  present: optional(recordResponse),
});

const journalPage = {
  incarnation: u64,
  /** The position of the journal's last entry. */
  head: u53,
  /** The position of the last entry that was looked at, wanted or not. */
  reached: u53,
  horizonUs: u53,
  /** Whether the node is ready in all its partitions. */
  isReady: bool,
  items: list(journalItem),
  omitted,
};

export const FEED_MESSAGES = {
  /** Asks for the next entries of a journal. An overloaded node refuses this first, so readers never hold up writes. */
  "journal-read": message({ code: 88, lane: "small", work: "scan", reply: "journal-reply" }).of({
    /** The number of the feed. */
    feed: u32,
    /** How far the reader has come in the journal. It counts only if the store is still in this incarnation. */
    place: optional(struct({ incarnation: u64, position: u53 })),
    /** The reader's mark, from which a journal without a place is read. */
    markUs: u53,
    filter: keyFilter,
    /** The most items in the reply. With 0 the reply only tells where the journal ends. */
    itemsMax: u32,
    wantedKeys,
    omits,
  }),
  "journal-reply": message({ code: 89, lane: "small" }).as(
    variant("status", {
      read: journalPage,
      /** The node has not begun the journal of this feed yet, or has heard that it is switched off. */
      "no-feed": {},
      /** Entries that the reader needs are missing. */
      gap: {},
    }),
  ),

  /** Asks a node to reply when its journal has a wanted entry behind `position`, or else after `holdMs`. */
  "journal-wait": message({
    code: 90,
    lane: "small",
    work: "scan",
    isForAnyLayout: true,
    reply: "journal-wait-reply",
  }).of({
    feed: u32,
    position: u53,
    filter: keyFilter,
    /** The number of the reader at its coordinator. The request ends an earlier one with the same number. */
    reader: u32,
    holdMs: milliseconds,
    wantedKeys,
  }),
  "journal-wait-reply": message({ code: 91, lane: "small" }).of({ hasEntries: bool }),
};

export type KeyFilter = TypeOf<typeof keyFilter>;
export type JournalItem = TypeOf<typeof journalItem>;
export type JournalPage = TypeOf<ReturnType<typeof struct<typeof journalPage>>>;

/** The longest time for which a `journal-wait` is held. */
export const HOLD_MS_MAX = 1000;
