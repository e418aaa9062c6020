/**
 * What a replica adds to its replies to its own node. These are passed as objects and never encoded, so they can carry
 * what the coordinator would otherwise have to decode or compute again. A peer gets only the declared fields.
 */

import type { Row } from "../crdt/rows/row.js";
import type { RangePage, Updated } from "./messages.js";

/** A page of a ready replica that has its cells in place of `state`. */
export interface OwnPage extends RangePage {
  readonly cells: Row<Uint8Array>;
  /** The digest by which a peer can compare its page; see core/replica/listing/page-digest.ts. */
  readonly digest: Uint8Array;
  /** The size of the page's records. */
  readonly bytes: number;
}

export function isOwnPage(page: RangePage | undefined): page is OwnPage {
  return page !== undefined && "cells" in page;
}

export function bytesOfPage(page: RangePage): number {
  return isOwnPage(page) ? page.bytes : (page.state?.length ?? 0);
}

/** The result of an update, which has the further fields only if this node has made it. */
export type OwnUpdate = Updated & {
  /** The digest of the record from which the update has started, if there was one. */
  readonly base?: Uint8Array | undefined;
  /** The state of that record. */
  readonly before?: Uint8Array | undefined;
  /** `state`, decoded. */
  readonly decoded?: unknown;
};
