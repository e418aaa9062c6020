/**
 * The requests of one call that manages buckets or indexes. A change is never repeated after an unknown outcome.
 */

import { queryOf } from "../buckets/listing.js";
import { checkFields } from "../checks/arguments.js";
import type { HttpRequest } from "../connection/messages.js";
import { badRequest, promised } from "../errors.js";
import { BULK_CALL, type ClientCall } from "../requests/client-call.js";
import { countdown, learnNow, parsedResponse } from "../requests/cluster-call.js";
import { begin, isPatient } from "../requests/operation.js";
import type { ClientDeps } from "../shared.js";
import { pause } from "../time/waiting.js";
import { shown } from "../values/json.js";
import type { AdminOptions } from "./types.js";

export type Query = Parameters<typeof queryOf>[0];

const TIMEOUT_MS = 60_000;

export function checkFlag(place: string, value: unknown): void {
  if (value !== undefined && typeof value !== "boolean")
    throw badRequest(`${place} takes true or false, not ${shown(value)}`);
}

export class AdminCall {
  readonly leftMs: () => number;

  /** `names` are the options that the call takes beside those of all such calls. */
  constructor(
    private readonly deps: ClientDeps,
    readonly name: string,
    private readonly bucket: string | undefined,
    private readonly options: AdminOptions,
    names: readonly string[] = [],
    defaultMs = TIMEOUT_MS,
  ) {
    checkFields(name, options, [...names, "timeoutMs", "signal"], "option");
    this.leftMs = countdown(deps, options.timeoutMs ?? Math.max(defaultMs, deps.timeoutMs));
  }

  /** Resolves to the first response that has the field `expected`. */
  ask<Body>(method: HttpRequest["method"], path: string, expected: keyof Body, query: Query = {}): Promise<Body> {
    const isWrite = method !== "GET";
    const target = [path, queryOf(query)].filter(Boolean).join("?");
    const request: ClientCall["request"] = () => ({
      method,
      path: target,
      headers: isWrite ? ["Content-Length", "0"] : [],
      body: undefined,
    });
    return promised((resolve, onFailed) => {
      const take: ClientCall["take"] = (response) => {
        const json = response.status === 200 ? parsedResponse(response.body) : undefined;
        if (json === undefined || !(expected in json)) return false;
        resolve(json as Body);
        return true;
      };
      const subject = { operation: this.name, bucket: this.bucket, keys: [] };
      begin(
        this.deps,
        { ...BULK_CALL, isWrite, subject, request, take, onFailed },
        { timeoutMs: this.leftMs(), signal: this.options.signal, isPatient: isPatient(this.options) },
      );
    });
  }

  pause(delayMs: number): Promise<void> {
    return pause(this.deps.world, delayMs, this.options.signal);
  }

  /**
   * Learns the buckets again, because the client's next write depends on their types. A failure does not undo the
   * change.
   */
  async learn(): Promise<void> {
    const { deps, options } = this;
    const timeoutMs = Math.min(this.leftMs(), deps.timeoutMs);
    await learnNow(deps, { timeoutMs, signal: options.signal, isPatient: false }).catch(() =>
      deps.learner.refreshSoon(),
    );
  }
}
