/**
 * The conditional question for a page of a range, which near-copies.ts sends to far replicas.
 *
 * Its digest covers the page as it is sent. Unlike that of rows/conditional-range.ts, it saves the replica no work. But it
 * fits every page: of any type of cells, with a mark, or cut short by large values.
 */

import { equalBytes, lastingCopy, NO_BYTES } from "../../../util/bytes.js";
import { encodeCells } from "../../crdt/rows/row.js";
import { recordDigest } from "../../replica/storage-keys.js";
import type { Range, RangePage, RangeReply, Reply } from "../../rpc/messages.js";
import { bytesOfPage, isOwnPage } from "../../rpc/own-replies.js";
import type { CoordinatorDeps } from "../deps.js";
import type { Conditional } from "./near-copies.js";

export function rangeLike(deps: CoordinatorDeps, question: Range, nearReply: Reply): Conditional | undefined {
  const page = nearReply.kind === "range-reply" ? nearReply.pages[0] : undefined;
  if (!page?.isReady || bytesOfPage(page) < deps.largeBytesMin || !deps.clusterVersion.has(13)) return undefined;
  // Nothing has expired by the time 0. The fields behind `expiredByMs` cannot be sent without it.
  const { expiredByMs = 0 } = question;
  return {
    question: { ...question, expiredByMs, digest: digestOf(page), isOfSentPage: true },
    restore: (reply) =>
      reply.kind === "range-reply" && reply.pages.length === 0 ? { ...reply, pages: [page] } : reply,
  };
}

/** The replica's side. An equal page is left out, but its unsettled cells are still named. */
export function withoutEqualPage(request: Range, read: (request: Range) => RangeReply): RangeReply {
  const { digest = NO_BYTES, ...plain } = request;
  const reply = read(plain);
  const [page] = reply.pages;
  return page?.isReady && equalBytes(digestOf(page), digest) ? { ...reply, pages: [] } : reply;
}

function digestOf(page: RangePage): Uint8Array {
  const state = isOwnPage(page) ? encodeCells(page.cells) : page.state;
  return lastingCopy(recordDigest(page.next ?? NO_BYTES, state ?? NO_BYTES));
}
