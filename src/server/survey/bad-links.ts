/**
 * Which node to name for links that do not work. The verdict and the status of a change share the rule and its words.
 */
import { list } from "../../util/words.js";

export interface BadLinks {
  readonly id: string;
  readonly peers: readonly string[];
}

const PEERS_NAMED_MAX = 6;

export const FLAPPING_REMEDY =
  "check the network between their peer ports for lost packets and a wrong MTU, and their logs for crashes and pauses";

/**
 * The one of `nodes` with the most bad links to the others, or undefined if there are none. The word of one side is
 * enough, since the other may not have been asked.
 */
export function worstLinked(
  nodes: readonly string[],
  badPeersOf: (id: string) => readonly string[],
): BadLinks | undefined {
  const bad = new Map(nodes.map((id) => [id, new Set<string>()]));
  for (const id of nodes) {
    for (const peer of badPeersOf(id).filter((each) => bad.has(each))) {
      bad.get(id)?.add(peer);
      bad.get(peer)?.add(id);
    }
  }
  const [id, peers] = [...bad].sort(([, a], [, b]) => b.size - a.size)[0] ?? [];
  if (id === undefined || !peers?.size) return undefined;
  return { id, peers: nodes.filter((each) => peers.has(each)) };
}

export function flappingText({ id, peers }: BadLinks): string {
  const links = peers.length === 1 ? "link keeps" : "links keep";
  return `${id} counts as cut off from ${list(peers, PEERS_NAMED_MAX)}, because their ${links} breaking`;
}
