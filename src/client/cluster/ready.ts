/**
 * `db.ready()`: waits until the cluster serves this client.
 */
import { checkFields } from "../checks/arguments.js";
import { badRequest, MurmurError, promised } from "../errors.js";
import { BULK_CALL, type ClientCall } from "../requests/client-call.js";
import { countdown, learnNow, parsedResponse } from "../requests/cluster-call.js";
import { begin, type CallBounds } from "../requests/operation.js";
import { isTransient } from "../requests/retry.js";
import type { ClientDeps } from "../shared.js";
import { outageMs, pause } from "../time/waiting.js";
import type { ReadyOptions } from "../types/options.js";

const TIMEOUT_MS = 60_000;

export async function awaitReady(shared: ClientDeps, options: ReadyOptions): Promise<void> {
  checkFields("ready", options, ["timeoutMs", "signal"], "option");
  const { timeoutMs = TIMEOUT_MS, signal } = options;
  const leftMs = countdown(shared, timeoutMs);
  // A long wait must not use up the retries of the calls that follow it.
  const deps = { ...shared, ...shared.feedAdmission };
  const bounds = (): CallBounds => ({ timeoutMs: Math.min(leftMs(), shared.timeoutMs), signal, isPatient: false });

  for (let tries = 0; ; tries++) {
    try {
      await askHealth(deps, bounds());
      // Unlike the health of a node, this needs a valid token.
      await learnNow(deps, bounds());
      const { datacenterProblem } = shared.knownNodes;
      if (datacenterProblem !== undefined) throw badRequest(datacenterProblem);
      return;
    } catch (error) {
      if (!(error instanceof MurmurError) || error === signal?.reason || !isTransient(error)) throw error;
      await pause(shared.world, Math.min(leftMs(), outageMs(tries, shared.world)), signal);
      if (leftMs() <= shared.limits.answerMarginMs) throw error;
    }
  }
}

/** Resolves when a node says that it serves. */
function askHealth(deps: ClientDeps, bounds: CallBounds): Promise<void> {
  return promised<void>((resolve, onFailed) => {
    const request: ClientCall["request"] = () => ({
      method: "GET",
      path: "/health/serving",
      headers: [],
      body: undefined,
    });
    const take: ClientCall["take"] = ({ status, body }, { url: node }) => {
      const health: Record<string, unknown> = { ...parsedResponse(body) };
      if (health.serving === false) {
        const detail = `${node} does not serve: ${health.waitsFor}`;
        return { code: "unavailable", detail, status, node, mayHaveApplied: false, retryAfterMs: 0 };
      }
      if (health.serving !== true) return false;
      resolve();
      return true;
    };
    const subject = { operation: "ready", bucket: undefined, keys: [] };
    begin(deps, { ...BULK_CALL, isWrite: false, subject, request, take, onFailed }, bounds);
  });
}
