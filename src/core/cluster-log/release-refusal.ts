/**
 * The commands that must wait for the end of a rolling upgrade. A node of an earlier release would stop at them, or
 * would not obey them. After the first command of a kind, handshakes keep such nodes out.
 */
import { INDEX_KINDS, indexKindsIn } from "../config/bucket-features.js";
import type { MemberAbilities } from "../membership/member-abilities.js";
import type { Ability, NodeId, World } from "../ports.js";
import type { Topology } from "../ring/topology.js";
import type { FeatureChange } from "./alter.js";
import { livingNodesOf } from "./next-command.js";
import type { Command } from "./state.js";

interface Nodes {
  readonly self: NodeId;
  readonly world: Pick<World, "transport">;
  readonly memberAbilities: Pick<MemberAbilities, "lacking">;
  readonly topology: Topology;
  /** The nodes that are up and run the cluster log, also those that wait to be added. */
  readonly up: readonly NodeId[];
}

/** Why a command must not be proposed now, or undefined if it may be. */
export function releaseRefusal(nodes: Nodes, command: Command): string | undefined {
  const { topology, memberAbilities } = nodes;
  if (command.kind === "override" && !topology.hasHadOverrides) {
    // Levels are lowered when nodes are down, so it is enough that a member has been seen with the ability.
    const needed = "changing a bucket's settings needs release 0.4.0 or later on all nodes";
    return refusalWithout(nodes, ["bucket-overrides"], needed, memberAbilities.lacking("bucket-overrides"));
  }
  if (command.kind === "convert" && !topology.hasHadConversions)
    return refusalWithout(nodes, ["conversion"], "making a bucket agreed needs release 0.11.0 or later on all nodes");
  const numbers = command.kind === "drop-bucket" || (command.kind === "bucket" && command.isDisposable);
  if (numbers && topology.drops === undefined) {
    const needed = `${command.kind === "bucket" ? "a table" : "dropping a bucket"} needs release 0.4.0 or later on all nodes`;
    return refusalWithout(nodes, ["drop"], needed, memberAbilities.lacking("drop"));
  }
  // With the first drop or table, handshakes admit only releases that know all of these features. So the indexes of a
  // table, whose definition is stored by now, are never refused because a node is down.
  if (command.kind !== "alter" || topology.drops !== undefined) return undefined;
  const ofKind = indexKindRefusal(nodes, command.changes);
  if (ofKind !== undefined || topology.features !== undefined) return ofKind;
  return refusalWithout(nodes, ["feed", "indexes"], "feeds and indexes need release 0.3.0 or later on all nodes");
}

/** An index that all files declare needs no such check, because earlier releases refuse the file. */
function indexKindRefusal(nodes: Nodes, changes: readonly FeatureChange[]): string | undefined {
  const present = indexKindsIn(nodes.topology.features);
  const created = changes.filter((change) => change.kind === "create-index");
  return INDEX_KINDS.filter((kind) => !present.includes(kind) && created.some(kind.includes))
    .map(({ ability, name }) => refusalWithout(nodes, [ability], `${name} needs release 0.4.0 or later on all nodes`))
    .find(Boolean);
}

/** All nodes that are up must have the abilities, and so must the `members`. */
function refusalWithout(
  { self, world, topology, up }: Nodes,
  abilities: readonly Ability[],
  needed: string,
  members: readonly NodeId[] = livingNodesOf(topology),
): string | undefined {
  const can = (node: NodeId) => abilities.every((ability) => world.transport.can?.(node, ability));
  const unable = [...new Set([...members, ...up])].filter((it) => it !== self && !can(it));
  const earlier = unable.filter((node) => up.includes(node));
  if (earlier.length > 0) return `${needed}, and an earlier release runs on ${earlier.join(", ")}: upgrade it first`;
  if (unable.length === 0) return undefined;
  return `${needed}, and only a node that answers can show that: start or upgrade ${unable.join(", ")}`;
}
