/**
 * Explains a race in which hedging can gain nothing, because a read at QUORUM needs all the replicas that are well.
 */
import { list } from "../../util/words.js";
import type { NodeShown } from "../lessons/shown.js";

/** Undefined if each key has a spare replica, or if the count of `replicas` is not known yet. */
export function whyNoSpare(nodes: readonly Pick<NodeShown, "id" | "state">[], replicas: number): string | undefined {
  const quorum = Math.floor(replicas / 2) + 1;
  const unwell = nodes.filter(({ state }) => state !== "up").map(({ id }) => id);
  if (replicas === 0 || replicas - unwell.length > quorum) return undefined;

  const need = `A read at QUORUM needs ${quorum} of N = ${replicas} replicas`;
  if (replicas === quorum) return `${need}, so there is no spare replica to ask, and hedging gains nothing.`;
  const keys = nodes.length > replicas ? " for some keys" : "";
  const away = `${list(unwell)} ${unwell.length === 1 ? "was" : "were"} not healthy`;
  return `${need}, and ${away}. So no spare replica was left to ask${keys}, and hedging gains nothing without one. Heal the nodes, and race again.`;
}
