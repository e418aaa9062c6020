/**
 * Batches whose items a node has refused one by one as `overloaded`.
 *
 * If it has refused all of them, the batch waits as any refused call does (refused-calls.ts). Otherwise the refused items
 * form a smaller batch. So each such batch follows a result, and no item that was done is sent again.
 */

import type { BatchResponse } from "../../api/responses.js";
import { MurmurError } from "../errors.js";
import { abortable } from "../time/waiting.js";
import { inMs } from "../values/temporal.js";
import type { AttemptFailure } from "./attempt-failure.js";
import { askAny, type JsonCall, type JsonResponse } from "./cluster-call.js";
import type { RequestDeps } from "./deps.js";
import type { CallBounds } from "./operation.js";
import { lastPartMs } from "./refused-calls.js";
import { backoffMs, isOverload, isTransient } from "./retry.js";

/** Like `askAny`, but goes on while nodes refuse every item. If they never stop, it returns the last such response. */
export async function askUntilAccepted(shared: RequestDeps, call: JsonCall, bounds: CallBounds): Promise<JsonResponse> {
  if (shared.refusedCalls === undefined) return askAny(shared, call, bounds);
  let refused: JsonResponse | undefined;
  const refusalIn = (response: JsonResponse) => {
    const refusal = refusalOfAll(response);
    if (refusal !== undefined) refused = response;
    return refusal;
  };

  try {
    return await askAny(shared, { ...call, refusalIn }, bounds);
  } catch (error) {
    if (refused === undefined || !(error instanceof MurmurError) || error === bounds.signal?.reason) throw error;
    const saysNoMore = error.code === "overloaded" || (isTransient(error) && !error.mayHaveApplied);
    if (!saysNoMore) throw error;
    return { ...refused, isUnknown: error.mayHaveApplied };
  }
}

function refusalOfAll({ json, from }: JsonResponse): AttemptFailure | undefined {
  const { results } = json as Partial<BatchResponse>;
  if (!Array.isArray(results) || results[0] === undefined || !results.every(isOverload)) return undefined;
  const { status, required, detail = "" } = results[0];
  const facts = { code: "overloaded", detail, status, required, node: from.url };
  return { ...facts, mayHaveApplied: false, retryAfterMs: undefined };
}

/** Waits before refused items are sent again. Returns false if they are not to be sent. */
export async function backOffItems(
  shared: RequestDeps,
  retries: number,
  leftMs: number,
  { timeoutMs = shared.timeoutMs, signal }: Pick<CallBounds, "timeoutMs" | "signal">,
): Promise<boolean> {
  const { limits, refusedCalls, underWay, world } = shared;
  const delayMs = backoffMs(retries, limits, world.random);
  if (refusedCalls === undefined || leftMs - delayMs <= lastPartMs(inMs(timeoutMs, "timeoutMs"))) return false;

  await abortable(signal, (end) => {
    const cancel = () => {
      cancelTimer();
      underWay.delete(wait);
    };
    // After `close`, the next request fails by itself.
    const wait = {
      close() {
        cancel();
        end();
      },
    };
    const cancelTimer = world.after(delayMs, wait.close);
    underWay.add(wait);
    return cancel;
  });
  return true;
}
