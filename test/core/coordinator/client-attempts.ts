/** The requests that the edge makes of a client's put or delete of a register, for tests that call the core. */
import { callStampOf } from "../../../src/core/coordinator/call-stamp.js";
import type { Attempt } from "../../../src/core/coordinator/repeated-write.js";
import type { WriteOutcome, WriteRequest } from "../../../src/core/coordinator/requests.js";
import type { SimCluster } from "../../../src/sim/sim-cluster.js";

const ACTOR = 7n;

/** All attempts with one beginning have one stamp. `aboveUs` makes it that of a second round. */
export function stamped(request: WriteRequest, attempt: Attempt, aboveUs?: number): WriteRequest {
  return { ...request, attempt, callStamp: callStampOf(attempt.begunUs, ACTOR, aboveUs, request.context) };
}

/** Sends an attempt of a call that is still running, and then the second round if the node asks for one. */
export function finishCall(cluster: SimCluster, at: string, request: WriteRequest, attempt: Attempt): WriteOutcome {
  const first = cluster.write(at, stamped(request, attempt));
  if (first.ok || first.failure.aboveUs === undefined) return first;
  const second = { begunUs: Math.floor(cluster.clock.wallMs() * 1000), repeatedMs: undefined };
  return cluster.write(at, stamped(request, second, first.failure.aboveUs));
}
