/**
 * The wiring of the parts that spare the links between datacenters (core/coordinator/far/).
 */

import type { CoordinatorDeps } from "../coordinator/deps.js";
import { findNearStates, type NearStatesDeps } from "../coordinator/far/near-states.js";
import { withOmittedStates } from "../coordinator/far/omitted-states.js";
import { PatchExpansion } from "../coordinator/far/patch-expansion.js";
import { Patches } from "../coordinator/far/patches.js";
import { takeOfferedHints } from "../repair/far-hints.js";
import type { Replica } from "../replica/replica.js";
import type { MessageOf, Reply } from "../rpc/messages.js";
import type { RpcCall } from "../rpc/rpc.js";

/** A smaller state is sent whole, because naming it would save too little. */
export const LARGE_BYTES_MIN = 1000;

type FarLinkDeps = NearStatesDeps &
  Pick<CoordinatorDeps, "meter" | "clusterVersion" | "roundTripMsTo" | "largeBytesMin">;

export function openFarLink(deps: FarLinkDeps, replica: Replica) {
  const patches = new Patches(deps);
  return {
    /** The layers around a call that send less to another datacenter. */
    sparing: (call: RpcCall): RpcCall => withOmittedStates({ ...deps, call: patches.around(call) }),
    expansion: new PatchExpansion(replica),
    onOfferedHints: (request: MessageOf<"offer-hints">, reply: (reply: Reply) => void): void =>
      findNearStates(deps, request.offers, deps.limits.hintRetryMs, (states) =>
        takeOfferedHints(replica, request, states, reply),
      ),
  };
}
