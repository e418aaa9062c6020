/**
 * Watches the responses to one read while their bytes arrive.
 *
 * On a narrow link a large response takes long, although its node is well. A copy of it would share that link, and both
 * might miss the deadline. So a read gets no hedge while a response arrives in time, and of several that arrive it keeps
 * one. A response that has stopped takes no bandwidth: it holds back no hedge, and is not given up.
 */

import type { InFlightRequest } from "../connection/endpoint.js";
import type { Download } from "../connection/messages.js";
import type { ClientWorld } from "../time/world.js";

/** The rate of a download is measured over this time. */
export const SAMPLE_MS = 100;

/** The bytes of a frame come even if its request is given up. So it is kept, unless it would take this many times as long. */
const FRAME_PREFERENCE = 2;

export interface Flow {
  readonly way: Download["way"];
  /** How long the rest will take at the present rate. */
  readonly restMs: number;
}

/** Of the downloads of one read, those that only slow down another one, and can be stopped. */
export function redundantFlows<Each extends Flow>(flows: readonly Each[]): Each[] {
  const costOf = ({ way, restMs }: Flow) => (way === "http" ? restMs : restMs / FRAME_PREFERENCE);
  const moving = flows.filter(({ restMs }) => Number.isFinite(restMs));
  const [, ...others] = moving.toSorted((a, b) => costOf(a) - costOf(b));
  return others.filter(({ way }) => way === "http");
}

interface Sample extends Flow {
  readonly flight: InFlightRequest;
  readonly receivedBytes: number;
  readonly atMs: number;
  /** A first sample has no rate. */
  readonly hasRate: boolean;
}

export class Downloads {
  private samples: readonly Sample[] = [];
  /** A response of this read was seen to arrive in parts, so those that wait behind another frame are large too. */
  private isLarge = false;
  private cancelTimer: (() => void) | undefined;

  /** `underWay` is the set of the read's pending requests, from which redundant ones are removed. */
  constructor(
    private readonly world: Pick<ClientWorld, "nowMs" | "afterIdle">,
    private readonly underWay: Set<InFlightRequest>,
  ) {
    this.sample();
  }

  /** Whether a response arrives, and is not known to miss this deadline. */
  arriveBy(deadlineMs: number): boolean {
    return [...this.underWay].some((flight) => {
      if (this.downloadOf(flight) === undefined) return false;
      const last = this.lastSampleOf(flight);
      return last === undefined || !last.hasRate || last.atMs + last.restMs < deadlineMs;
    });
  }

  /** The read has ended. Responses that are still arriving would only delay the next ones. */
  end(): void {
    this.cancelTimer?.();
    for (const flight of this.underWay) if (flight.download?.way === "http") this.giveUp(flight);
  }

  private sample(): void {
    const atMs = this.world.nowMs();
    this.isLarge ||= [...this.underWay].some(hasOwnDownload);
    this.samples = [...this.underWay].flatMap((flight) => {
      const download = this.downloadOf(flight);
      if (download === undefined) return [];
      const { way, receivedBytes, missingBytes } = download;
      const last = this.lastSampleOf(flight);
      const bytesPerMs = last === undefined ? 0 : (receivedBytes - last.receivedBytes) / (atMs - last.atMs);
      const restMs = bytesPerMs > 0 ? missingBytes / bytesPerMs : Number.POSITIVE_INFINITY;
      return { flight, way, receivedBytes, atMs, restMs, hasRate: last !== undefined };
    });

    for (const { flight } of redundantFlows(this.samples)) this.giveUp(flight);
    this.cancelTimer = this.world.afterIdle(SAMPLE_MS, () => this.sample());
  }

  private downloadOf({ download }: InFlightRequest): Download | undefined {
    return download?.way === "behind-frame" && !this.isLarge ? undefined : download;
  }

  private lastSampleOf(flight: InFlightRequest): Sample | undefined {
    return this.samples.find((sample) => sample.flight === flight);
  }

  private giveUp(flight: InFlightRequest): void {
    flight.drop();
    this.underWay.delete(flight);
  }
}

function hasOwnDownload({ download }: InFlightRequest): boolean {
  return download !== undefined && download.way !== "behind-frame";
}
