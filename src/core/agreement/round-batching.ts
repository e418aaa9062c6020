/**
 * Lets the rounds of many cells share their messages: one `prepare` and one `accept` for each replica and pass of the
 * event loop. An acceptor responds to each item by itself, so to Paxos this is no more than a delay.
 */

import { DIGEST_BYTES } from "../../util/hash.js";
import type { Limits } from "../config/limits.js";
import type { CoordinatorDeps } from "../coordinator/deps.js";
import type { Clock, NodeId } from "../ports.js";
import type { Accept, AgreementReply, Prepare, PreparedRecord, Proposal } from "../rpc/agreement-messages.js";
import type { Refused, Request } from "../rpc/messages.js";
import type { RpcCall } from "../rpc/rpc.js";

/** With so many bytes of storage keys and states, a message still takes the lane of small ones (rpc/lanes.ts). */
const MESSAGE_BYTES_MAX = 56 * 1024;
const NO_DIGEST = new Uint8Array(DIGEST_BYTES);
const WRONG_LAYOUT: Refused = { kind: "refused", reason: "wrong-layout" };

interface RoundBatcherDeps extends Pick<CoordinatorDeps, "call" | "topologyVersionOf"> {
  readonly clock: Pick<Clock, "after">;
  readonly limits: Pick<Limits, "peerBatchItemsMax">;
  readonly ring: { readonly topologyVersion: number };
}

/** The call of one round, which is about one cell. */
interface Item {
  readonly request: Prepare | Accept;
  readonly timeoutMs: number;
  readonly onReply: (reply: AgreementReply | Refused | undefined) => void;
}

interface Batched {
  readonly to: NodeId;
  /** Reads have messages of their own, so that they never wait for a sync. */
  readonly purpose: "read" | "promise" | "accept";
  /** The topology version in which the replica was chosen. */
  readonly topologyVersion: number;
  readonly items: Item[];
  bytes: number;
}

/** Its `call` and `topologyVersionOf` take the place of those in its parts. */
export class RoundBatcher {
  private readonly waiting: Batched[] = [];
  private isRefusing = false;

  constructor(private readonly deps: RoundBatcherDeps) {}

  readonly call: RpcCall = (to, request, timeoutMs, onReply) => {
    const asked: Request = request;
    if (asked.kind !== "accept" && asked.kind !== "prepare") return this.deps.call(to, request, timeoutMs, onReply);
    this.add(to, { request: asked, timeoutMs, onReply: onReply as Item["onReply"] });
    return ignore;
  };

  /** A refusal from here counts as a reply from this node's new topology version, so that its caller begins again. */
  readonly topologyVersionOf = (node: NodeId): number =>
    this.isRefusing ? this.deps.ring.topologyVersion : this.deps.topologyVersionOf(node);

  private add(to: NodeId, item: Item): void {
    const { clock, limits, ring } = this.deps;
    if (this.waiting.length === 0) clock.after(0, () => this.sendAll());
    const cell = cellOf(item);
    const purpose = "state" in cell ? "accept" : cell.ballot === undefined ? "read" : "promise";
    const bytes = cell.storageKey.length + ("state" in cell ? cell.state.length : 0);
    const last = this.waiting.findLast((each) => each.to === to && each.purpose === purpose);
    if (
      last?.topologyVersion === ring.topologyVersion &&
      last.items.length < limits.peerBatchItemsMax &&
      last.bytes + bytes <= MESSAGE_BYTES_MAX
    ) {
      last.items.push(item);
      last.bytes += bytes;
    } else this.waiting.push({ to, purpose, topologyVersion: ring.topologyVersion, items: [item], bytes });
  }

  private sendAll(): void {
    for (const { to, topologyVersion, items } of this.waiting.splice(0)) this.send(to, topologyVersion, items);
  }

  private send(to: NodeId, topologyVersion: number, items: readonly Item[]): void {
    const { call, ring } = this.deps;
    // A frame carries the topology version in which it leaves, so the replica could not tell that these rounds are
    // outdated.
    if (topologyVersion !== ring.topologyVersion) return this.refuse(items);
    const first = items[0] as Item;
    if (items.length === 1) {
      call<"prepare" | "accept">(to, first.request, first.timeoutMs, first.onReply);
      return;
    }
    const cells = items.map(cellOf);
    const request: Prepare | Accept =
      first.request.kind === "prepare"
        ? { kind: "prepare", records: cells as PreparedRecord[], known: knownOf(items) }
        : { kind: "accept", proposals: cells as Proposal[], bases: basesOf(items) };
    // Each round watches its own deadline.
    const timeoutMs = items.reduce((longestMs, item) => Math.max(longestMs, item.timeoutMs), 0);
    call<"prepare" | "accept">(to, request, timeoutMs, (reply) => {
      for (const [index, item] of items.entries()) {
        if (reply?.kind !== "agreement-reply") item.onReply(reply);
        else if (index >= reply.responses.length) this.send(to, topologyVersion, [item]);
        else item.onReply({ kind: reply.kind, responses: reply.responses.slice(index, index + 1) });
      }
    });
  }

  private refuse(items: readonly Item[]): void {
    this.isRefusing = true;
    for (const { onReply } of items) onReply(WRONG_LAYOUT);
    this.isRefusing = false;
  }
}

function cellOf({ request }: Item): PreparedRecord | Proposal {
  return (request.kind === "prepare" ? request.records[0] : request.proposals[0]) as PreparedRecord | Proposal;
}

function knownOf(items: readonly Item[]): Prepare["known"] {
  const digests = items.map(({ request }) => (request as Prepare).known ?? NO_DIGEST);
  return digests.some((digest) => digest !== NO_DIGEST) ? Buffer.concat(digests) : undefined;
}

function basesOf(items: readonly Item[]): Accept["bases"] {
  const bases = items.map(({ request }) => (request as Accept).bases?.[0]);
  return bases.some((base) => base !== undefined) ? bases : undefined;
}

function ignore(): void {}
