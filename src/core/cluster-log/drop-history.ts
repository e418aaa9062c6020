/**
 * Tells from the history of the cluster log whether a drop has ended a generation.
 *
 * The state has only the present generation of each name, so all others look dropped. But a creation also ends the
 * generation without a number, and a recovered log may never have had a generation of which a returning node has
 * records.
 */
import { firstVersionOfGeneration, publicNameOf } from "../ring/generations.js";
import { isFirstLog } from "./founding.js";
import type { ClusterState, Command } from "./state.js";

/** `stored` is the stored name of a generation that is over. */
export function isEndedByDrop({ topology, history, logId }: ClusterState, stored: string): boolean {
  const name = publicNameOf(stored);
  const beganAt = firstVersionOfGeneration(stored);
  if (beganAt === undefined) {
    const present = topology.drops?.generations.get(name);
    return present !== undefined && !present.isDisposable;
  }

  let { step: topologyVersion } = topology;
  let hasLaterDrop = false;
  for (const entry of history.toReversed()) {
    if (!("decision" in entry) || stepsOf(entry.decision) === 0) continue;
    const { decision } = entry;
    const isDrop = decision.kind === "drop-bucket" && decision.name === name;
    const isCreation = decision.kind === "bucket" && decision.name === name && decision.isDisposable === true;
    if (topologyVersion <= beganAt) return topologyVersion === beganAt && (isDrop || isCreation) && hasLaterDrop;
    hasLaterDrop ||= isDrop;
    topologyVersion -= stepsOf(decision);
  }
  // The history does not reach back to the beginning of the generation.
  return hasLaterDrop || isFirstLog(logId);
}

/** By how much `apply` raises the topology version. */
export function stepsOf(command: Command): number {
  if (command.kind === "drop-bucket" || command.kind === "add-placement") return 2;
  if (command.kind === "bucket") return command.placementInFile === undefined ? 2 : 0;
  if (command.kind === "convert") return command.to === "switch" ? 2 : 1;
  return ["plan", "next", "cancel", "alter", "override"].includes(command.kind) ? 1 : 0;
}
