/**
 * Keeps the plain records of a member that a conversion does without from reaching the other replicas, and from counting
 * in a read or a vote (core/cluster-log/conversion.ts).
 *
 * While the conversion runs, the other nodes bar that member, since it may be alive and know nothing. After the switch
 * the topology versions keep them apart until it knows. From then on it bars itself, until it has compared its records
 * (core/repair/buckets/missed-conversions.ts). Requests that name only other buckets pass, but no sync does.
 */
import type { NodeId } from "../ports.js";
import type { MissedConversions } from "../repair/buckets/missed-conversions.js";
import { bucketIn } from "../replica/storage-keys.js";
import type { Ring } from "../ring/ring.js";
import { type Request, traitsOf } from "../rpc/messages.js";
import type { Direction } from "../rpc/rpc.js";

/** These take none of their sender's records anywhere. */
const QUESTIONS: ReadonlySet<Request["kind"]> = new Set(["read", "conditional-read", "prepare", "accept"]);

export class Quarantine {
  constructor(
    private readonly ring: Pick<Ring, "self" | "topology" | "features">,
    private readonly unfinished: () => MissedConversions["unfinished"],
  ) {}

  /** Whether this node's own records of a bucket must not be used. */
  isClosed(bucket: string): boolean {
    const { self, topology } = this.ring;
    const isLeftOut = topology.conversion?.absent?.includes(self) === true && topology.conversion.bucket === bucket;
    return isLeftOut || this.stageOf(bucket) === "comparing";
  }

  /** See `RpcHost.bars`. */
  bars(peer: NodeId, request: Request, direction: Direction): boolean {
    const { self, topology } = this.ring;
    const { conversion, partialSwitches } = topology;
    const isApart = conversion?.absent?.some((node) => node === peer || node === self);
    if (conversion !== undefined && isApart && this.mayConcern(request, conversion.bucket)) return true;
    if (partialSwitches === undefined) return false;

    for (const [bucket, { stage }] of this.unfinished()) {
      const isBarred =
        stage === "comparing"
          ? direction === "in" || !QUESTIONS.has(request.kind)
          : direction === "in" && bringsHints(request);
      if (isBarred && this.mayConcern(request, bucket)) return true;
    }
    return false;
  }

  private stageOf(bucket: string): string | undefined {
    return this.ring.topology.partialSwitches && this.unfinished().get(bucket)?.stage;
  }

  private mayConcern(request: Request, bucket: string): boolean {
    const isAnyOf = (items: readonly { readonly storageKey: Uint8Array }[]) =>
      items.some(({ storageKey }) => bucketIn(storageKey) === bucket);
    switch (request.kind) {
      case "read":
        return request.storageKeys.some((storageKey) => bucketIn(storageKey) === bucket);
      case "conditional-read":
      case "prepare":
      case "tombstone-vote":
      case "collect-tombstones":
        return isAnyOf(request.records);
      case "merge":
      case "keep-hint":
        return isAnyOf(request.entries);
      case "offer-hints":
        return isAnyOf(request.offers);
      case "update":
        return isAnyOf(request.changes);
      case "accept":
        return isAnyOf(request.proposals);
      case "held":
      case "before-clear":
        return isAnyOf([request]);
      case "range":
      case "reverse-range":
        return request.spans.some(({ from }) => bucketIn(from) === bucket);
      case "scan":
      case "find":
        return request.bucket === bucket;
      case "journal-read":
        return request.feed === this.ring.features.get(bucket)?.feed?.number;
      case "raise-clock":
      case "agreement-records":
        return false;
      default:
        return traitsOf(request).isForAnyLayout !== true;
    }
  }
}

function bringsHints(request: Request): boolean {
  return request.kind === "offer-hints" || (request.kind === "merge" && request.cause === "hint");
}
