/**
 * Counters, sets and maps expire only once all members run this release, because the previous one can neither read such
 * a change nor its state.
 */
import { expiryOf, NEVER_MS, type Op } from "../crdt/operation.js";
import { PREVIOUS_RELEASE } from "../previous-release.js";
import type { CoordinatorDeps } from "./deps.js";
import type { WriteRequest } from "./requests.js";

export const NOT_UPGRADED: string = `no key can be touched, and no counter, set or map can expire, while a member may run ${PREVIOUS_RELEASE}: upgrade all members first, and see in \`murmur status\` which are left`;

/** The request as all members can make it, or undefined if it has to be refused. */
export function throughExpiryGate(deps: CoordinatorDeps, request: WriteRequest): WriteRequest | undefined {
  const { op, further } = request;
  if ((expiryOf(op) === undefined && further === undefined) || deps.clusterVersion.isCurrent) return request;
  const ops = [op, ...(further ?? []).map((change) => change.op)];
  if (ops.some((each) => each.kind === "touch" || (expiryOf(each)?.atMs ?? NEVER_MS) !== NEVER_MS)) return undefined;
  // No key expires yet, so a change that makes its key permanent is one without an expiry.
  const plain = (each: Op) => ({ ...each, expiry: undefined }) as Op;
  return {
    ...request,
    op: plain(op),
    ...(further && { further: further.map((each) => ({ ...each, op: plain(each.op) })) }),
  };
}
