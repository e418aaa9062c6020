/**
 * The options of the process of a merge function, and the messages between it and its node.
 */
import type { Content } from "../../core/crdt/lattice.js";
import { hasTag, type IsOwn } from "../../machine/system/own-messages.js";
import type { MergedKey } from "./contract.js";

export interface MergeProcessOptions {
  /** The user's file. */
  readonly url: string;
  readonly heapBytesMax: number;
}

/** A request to merge these siblings. */
export interface MergeRequest extends MergedKey {
  readonly contents: readonly Content[];
}

/** One reply comes after the start, then one for each request. `sentence` begins with file and line. */
export type MergeReply =
  | { readonly kind: "ready" }
  | { readonly kind: "merged"; readonly content: Content }
  | { readonly kind: "failed"; readonly sentence: string };

/** A request, and for how long the function may work on it. */
export interface TimedRequest {
  readonly request: MergeRequest;
  readonly msMax: number;
}

/** What the node tells the thread that talks with the process. */
export type RelayOrder = TimedRequest | "stop";

/** How a merge has spent its time. The process adds the first number, and the relay the second. */
interface MergeTimes {
  readonly workMs?: number;
  readonly transitMs?: number;
}

/** The function's reply, or the process's word that there was none in time. */
export type TimedReply = (MergeReply | { readonly kind: "late" }) & MergeTimes;

/** A process that ends itself says why. */
export type ProcessMessage = TimedReply | { readonly kind: "ended"; readonly reason: string };

export const isMergeReply: IsOwn = hasTag("kind", ["ready", "merged", "failed"]);
export const isProcessMessage: IsOwn = hasTag("kind", ["ready", "merged", "failed", "late", "ended"]);
