/**
 * The requests of commands that go through a whole bucket. One that the cluster cannot serve at present is repeated for
 * some seconds, and one that has more items than a node takes is sent again with fewer.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { equalJitterMs } from "../../util/backoff.js";
import { CommandFailure, EXIT } from "../exit.js";
import { type Cluster, type ClusterRequest, jsonOf, limitFromRefusal, problemFailure } from "./cluster.js";

const PAGE_ITEMS = 1000;
const ATTEMPTS_MAX = 8;
const BACKOFF = { backoffMs: 100, backoffMsMax: Number.POSITIVE_INFINITY };

/** A page of `GET /v1/buckets/{bucket}/keys`. */
export interface KeyPage {
  readonly keys: readonly string[];
  /** The keys that are not text, in base64url. */
  readonly keys64?: readonly string[];
  readonly next: string | null;
}

export class PatientRequests {
  private itemsMax = PAGE_ITEMS;

  constructor(private readonly cluster: Cluster) {}

  /**
   * Sends a request, and returns the JSON of its answer. `request` gets the number of items to ask for, which becomes
   * lower when a node refuses so many because of its limit `limitName`.
   */
  async ask<Body>(request: (limit: string) => ClusterRequest, limitName: string): Promise<Body> {
    for (let attempt = 1; ; attempt++) {
      try {
        const asked = this.itemsMax;
        const answer = await this.cluster.ask(request(String(asked)));
        const nodeLimit = answer.status === 200 ? undefined : limitFromRefusal(answer, limitName);
        if (nodeLimit !== undefined && nodeLimit < asked) {
          this.itemsMax = Math.min(this.itemsMax, nodeLimit);
          continue;
        }
        if (answer.status !== 200) throw problemFailure(answer);
        return jsonOf(answer) as Body;
      } catch (error) {
        const isTransient =
          error instanceof CommandFailure &&
          (error.exitCode === EXIT.levelNotMet || error.exitCode === EXIT.unreachable);
        if (!isTransient || attempt >= ATTEMPTS_MAX) throw error;
        await backOff(attempt);
      }
    }
  }

  keys(bucket: string, after: string | undefined, level: string | undefined): Promise<KeyPage> {
    const path = `/v1/buckets/${bucket}/keys`;
    return this.ask((limit) => ({ method: "GET", path, query: { limit, after, r: level } }), "listKeysMax");
  }
}

/** Waits before the next attempt, the longer the more attempts have failed. */
export function backOff(failedAttempts: number): Promise<void> {
  return sleep(equalJitterMs(failedAttempts, BACKOFF, Math.random()));
}
