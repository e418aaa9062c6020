/**
 * The requests of commands that go through a whole bucket. One that the cluster cannot serve at present is repeated for
 * some seconds, and one that has more items than a node takes is sent again with fewer.
 */

import { setTimeout as sleep } from "node:timers/promises";
import type { KeyPageResponse } from "../../api/responses.js";
import { equalJitterMs } from "../../util/backoff.js";
import { isOutage } from "../exit.js";
import { type Cluster, type ClusterRequest, type ClusterResponse, successOf } from "./cluster.js";
import { SizedRequests } from "./sized-requests.js";

const ATTEMPTS_MAX = 8;
const BACKOFF = { backoffMs: 100, backoffMsMax: Number.POSITIVE_INFINITY };

export class PatientRequests {
  private readonly sized: SizedRequests;

  /** `onOutage` is awaited before each retry, and may change what the request asks for. */
  constructor(
    cluster: Cluster,
    private readonly onOutage?: () => Promise<void>,
  ) {
    this.sized = new SizedRequests(cluster);
  }

  /** Like `SizedRequests.ask`, but returns the JSON of the response. */
  async ask<Body>(
    request: (items: number) => ClusterRequest,
    limitName: string,
    onResponse?: (response: ClusterResponse) => void,
  ): Promise<Body> {
    for (let attempt = 1; ; attempt++) {
      try {
        const response = await this.sized.ask(request, limitName);
        onResponse?.(response);
        return successOf<Body>(response);
      } catch (error) {
        if (!isOutage(error) || attempt >= ATTEMPTS_MAX) throw error;
        await this.onOutage?.();
        await backOff(attempt);
      }
    }
  }

  keys(
    bucket: string,
    after: string | undefined,
    level: string | undefined,
    prefix?: string,
  ): Promise<KeyPageResponse> {
    const path = `/v1/buckets/${bucket}/keys`;
    return this.ask(
      (items) => ({ method: "GET", path, query: { limit: String(items), after, prefix, r: level } }),
      "listKeysMax",
    );
  }
}

/** Waits before the next attempt, the longer the more attempts have failed. */
function backOff(failedAttempts: number): Promise<void> {
  return sleep(equalJitterMs(failedAttempts, BACKOFF, Math.random()));
}
