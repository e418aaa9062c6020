/**
 * What a reader of a feed asks a node for, and what it gets: one page of the changes of a bucket.
 */

import type { Hedge } from "../config/cluster.js";
import type { Allowance } from "../coordinator/allowance.js";
import type { Failed } from "../coordinator/requests.js";
import type { View } from "../crdt/lattice.js";

export interface ChangesRequest {
  readonly bucket: string;
  /** The `next` of the page before. Without a cursor the feed begins now, and the page has only its first cursor. */
  readonly after: string | undefined;
  /** Only the changes of keys that begin with these bytes are wanted. */
  readonly prefix?: Uint8Array | undefined;
  /** Only the changes of this key, or of its cells, are wanted. */
  readonly key?: Uint8Array | undefined;
  /** A Bloom filter (util/bloom-filter.ts). The changes of keys that it does not pass may be left out. */
  readonly wantedKeys?: Uint8Array | undefined;
  /** Whether the reader asks the nodes of any datacenter, so that its keys are read at QUORUM in every bucket. */
  readonly isRoaming?: boolean | undefined;
  /** The most changes on the page. It is at least 1. */
  readonly limit: number;
  /** How long to wait for a first change, in milliseconds. The outcome comes within this time plus `timeoutMs`. */
  readonly waitMs: number;
  readonly timeoutMs: number;
  readonly hedge: Hedge;
  readonly allowance?: Allowance | undefined;
}

export type FeedChange =
  /** A key or cell as a read at a quorum has found it. A view without contents means that it is deleted or has expired. */
  | { readonly kind: "state"; readonly key: Uint8Array; readonly sort: Uint8Array | undefined; readonly view: View }
  /**
   * The cells of a key with `from` <= sort key < `to` were cleared; without `to`, all from `from` on. The cells that are
   * there nevertheless follow, on this page or on the next ones.
   */
  | {
      readonly kind: "clear";
      readonly key: Uint8Array;
      readonly from: Uint8Array;
      readonly to: Uint8Array | undefined;
    };

export interface ChangesPage {
  readonly ok: true;
  readonly changes: readonly FeedChange[];
  /** The cursor with which to go on when all changes of this page are dealt with. It changes on empty pages too. */
  readonly next: string;
  /** All that was on any disk before this time has been delivered, in milliseconds since 1970. */
  readonly markMs: number;
  /** Whether more changes may be waiting already, also at a node that is up but could not be read. */
  readonly hasMore: boolean;
  /** The datacenters that are down and may have further writes, if the reader has all changes of the others. */
  readonly unreachable?: readonly string[];
}

/** Why there is no page. Unlike after a failure, it is of no use to ask again at once with the same cursor. */
export interface ChangesRefusal {
  readonly ok: false;
  readonly refusal: {
    readonly kind: "no-feed" | "bad-cursor" | "cursor-expired" | "too-many-readers";
    readonly detail: string;
  };
}

export type ChangesOutcome = ChangesPage | ChangesRefusal | Failed;
