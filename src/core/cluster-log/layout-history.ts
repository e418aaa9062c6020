/**
 * Tells from the history of the cluster log whether a change of the layout has begun since some moment.
 *
 * The layout's version does not tell, because a cancelled change leaves it as it was. Nor does the topology version
 * alone, which also rises with each new bucket, feed and index.
 */

import type { LayoutHistory } from "../ring/topology.js";
import type { ClusterState } from "./state.js";

/** `state` returns undefined while the node has no cluster log. */
export function layoutHistoryOf(
  ring: { readonly topologyVersion: number },
  state: () => Pick<ClusterState, "logId" | "history"> | undefined,
): LayoutHistory {
  return {
    now: () => ({
      step: ring.topologyVersion,
      logId: state()?.logId ?? "",
      logIndex: state()?.history.at(-1)?.index ?? 0,
    }),
    isUnchangedSince({ step: topologyVersion, logId, logIndex }) {
      const { logId: presentId, history } = state() ?? { logId: "", history: [] };
      if (logId !== presentId) return false;
      if (topologyVersion === ring.topologyVersion) return true;
      const reachesBack = history[0] !== undefined && history[0].index <= logIndex + 1;
      const later = history.filter(({ index }) => index > logIndex);
      return reachesBack && !later.some((entry) => "decision" in entry && entry.decision.kind === "plan");
    },
  };
}
