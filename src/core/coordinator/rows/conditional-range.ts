/**
 * Conditional ranges, which are Cassandra's digest reads. A coordinator that is a replica reads its own page first, and
 * sends its peers the digest. A peer with the same cells replies without a page, and any other sends its own.
 *
 * The rest of the range sees an ordinary reply with the coordinator's page, so all its rules apply: a peer that differs
 * is merged and repaired, and a late one is hedged. Every cell that the client gets has passed its checksum here.
 */

import type { NodeId } from "../../ports.js";
import type { OnReply, Range, RangeReply } from "../../rpc/messages.js";
import { isOwnPage, type OwnPage } from "../../rpc/own-replies.js";
import type { CancelRequest, RpcCall } from "../../rpc/rpc.js";
import type { CoordinatorDeps } from "../deps.js";

type OnPage = OnReply<Range["kind"]>;

/** The dependencies for reading the one page that `question` asks for. */
export function withConditionalRanges(deps: CoordinatorDeps, question: Range): CoordinatorDeps {
  let ownPage: OwnPage | undefined;

  const askSelf = (timeoutMs: number, onPage: OnPage): CancelRequest =>
    deps.call<Range["kind"]>(deps.self, question, timeoutMs, (reply) => {
      if (reply?.kind === "range-reply" && isOwnPage(reply.pages[0])) ownPage = reply.pages[0];
      onPage(reply);
    });

  const askPeerNow = (peer: NodeId, timeoutMs: number, onPage: OnPage): CancelRequest => {
    if (ownPage === undefined) return deps.call<Range["kind"]>(peer, question, timeoutMs, onPage);
    const same: RangeReply = { kind: "range-reply", pages: [ownPage] };
    return deps.call<Range["kind"]>(peer, { ...question, digest: ownPage.digest }, timeoutMs, (reply) =>
      onPage(reply?.kind === "range-reply" && reply.pages.length === 0 ? same : reply),
    );
  };

  /**
   * The call to the own replica takes one step of this turn, and its reply another. Messages leave at the turn's end, so
   * the peer is asked no later for that. If the own replica has to wait for its disk, the peer is asked for a whole page.
   */
  const askPeer = (peer: NodeId, timeoutMs: number, onPage: OnPage): CancelRequest => {
    let cancel: CancelRequest | undefined;
    let isCancelled = false;
    const ask = () => {
      if (isCancelled) onPage(undefined);
      else cancel = askPeerNow(peer, timeoutMs, onPage);
    };
    deps.later(() => deps.later(ask));
    return () => {
      isCancelled = true;
      cancel?.();
    };
  };

  const call: RpcCall = (to, request, timeoutMs, onReply) => {
    const isQuestion = (request as unknown) === question;
    if (isQuestion && to === deps.self) return askSelf(timeoutMs, onReply as OnPage);
    if (isQuestion) return askPeer(to, timeoutMs, onReply as OnPage);
    return deps.call(to, request, timeoutMs, onReply);
  };
  return { ...deps, call };
}
