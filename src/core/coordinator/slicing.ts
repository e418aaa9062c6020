/**
 * What a coordinator knows of the request queue (core/queue/): the unit of work, and how a batch, a range or a listing
 * divides itself into slices.
 */

import type { ReadRequest, WriteRequest } from "./requests.js";

/** The most weight of a slice of background work. The read or write of a small value weighs 1. */
export const SLICE_WEIGHT = 16;
/** The most records of a listing or a range in a slice. To scan a record costs less than to read it by its key. */
export const SLICE_RECORDS = 64;
export const BYTES_PER_WEIGHT = 4096;

export function weightOf(valueBytes: number): number {
  return 1 + Math.floor(valueBytes / BYTES_PER_WEIGHT);
}

/** Begins a piece, which calls `onEnd` once when its replicas have responded. */
export type BeginPiece = (onEnd: () => void) => void;

/** The queue as one request sees it. */
export interface Slicing {
  readonly clientRoundTripMs: number;
  /** The most weight of the next slice of a batch. Without it, slices have `SLICE_WEIGHT`, and grow with distance. */
  readonly sliceWeight?: number | undefined;
  readonly weightOfItem?: ((item: ReadRequest | WriteRequest) => number) | undefined;
  /** Whether the next piece must be small, and go through `add`. Otherwise it runs as that of a normal request. */
  mustYield(): boolean;
  /**
   * Calls `begin` now or later, unless the request is refused. If the time of a batch runs out after its first slice, it
   * calls `refuseRest` instead.
   */
  add(weight: number, begin: BeginPiece, refuseRest?: () => void): void;
}
