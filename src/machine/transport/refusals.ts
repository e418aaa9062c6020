/**
 * Why two nodes refuse each other in a handshake, and how that is told to the operator.
 */
import { PREVIOUS_VERSION } from "../../core/membership/cluster-version.js";
import { RESTORED_BACKUP } from "../../core/membership/restored-backup.js";
import type { NodeId } from "../../core/ports.js";
import { PREVIOUS_RELEASE } from "../../core/previous-release.js";

/** The first field in which two nodes differ. An operator can act on it; "handshake failed" would not help. */
export interface Difference {
  readonly field: string;
  readonly ours: string;
  readonly theirs: string;
}

/** A peer that refused, or was refused, and the reason. */
export interface Refusal extends Difference {
  readonly peer: NodeId;
}

/** How a member refuses a node that was removed. Nodes of all releases know this refusal by its words. */
export const REMOVED: Difference = {
  field: "data folder",
  ours: "expected to be new",
  theirs: "from before the node was removed",
};

const RELEASE = "release";
const TOO_OLD = "an earlier one";

/** Whether a refusal comes from the cluster log, which has removed one of the two nodes. */
export function isAboutRemoval({ field }: Difference): boolean {
  return field === REMOVED.field;
}

/** How a node refuses a peer for its version. The peer shows these words as they are, so they have the remedy. */
export function tooOld(version: number): Difference {
  const ours =
    version < PREVIOUS_VERSION
      ? `one that runs beside ${PREVIOUS_RELEASE} or later only: upgrade all nodes to ${PREVIOUS_RELEASE} first, or stop them all and start them with the new release`
      : `later than ${PREVIOUS_RELEASE}, and has stored data that ${PREVIOUS_RELEASE} cannot read: upgrade the node that runs ${PREVIOUS_RELEASE}`;
  return { field: RELEASE, ours, theirs: TOO_OLD };
}

/** Whether this node has refused a peer for its release, which says nothing against this node. */
export function isPeerTooOld({ field, theirs }: Difference): boolean {
  return field === RELEASE && theirs === TOO_OLD;
}

/** The refusal as a sentence for the log. */
export function refusalSentence({ peer, field, ours, theirs }: Refusal, isMember?: (node: NodeId) => boolean): string {
  if (field === REMOVED.field) {
    const removed = ours === REMOVED.ours ? "it" : "this node";
    return `no connection with ${peer}: ${removed} was removed from the cluster, and runs with its data from before that`;
  }
  // Only ids have no spaces: the other refusals of this field are about strangers, and about two processes with one id.
  if (field === "node id" && !`${ours}${theirs}`.includes(" ")) {
    const [sought, found] = ours === peer ? [ours, theirs] : [theirs, ours];
    // A member takes the place of no other. It gets another one's address when pods are restarted, for example.
    const remedy = isMember?.(found)
      ? "that ends by itself if DNS still has an old address; otherwise correct the addresses in the cluster file"
      : `that ends with \`murmur layout replace ${sought} ${found}\` if it is to take its place; otherwise correct the addresses in the cluster file`;
    return `no connection with ${peer}: the node id at the address of ${sought} is ${found}; ${remedy}`;
  }
  if (isPeerTooOld({ field, ours, theirs }))
    return `no connection with ${peer}: its release is too old, since this node's is ${ours}`;
  const remedy = REMEDIES[field];
  const sentence = `no connection with ${peer}: ${field} is "${ours}" here and "${theirs}" there`;
  return remedy === undefined ? sentence : `${sentence}; ${remedy}`;
}

/**
 * What to do about a field that is not the same on both sides. Fields without a line here are settings of the cluster
 * file.
 */
const REMEDIES: Readonly<Record<string, string>> = {
  certificate:
    "`murmur certs` makes certificates that fit together, with `--new-ca` if the certificate authority has expired: copy its folders to all hosts",
  "node id": "start each node once, at the address that the cluster file has for it",
  [RESTORED_BACKUP]:
    "these backups do not fit together, so stop all nodes, and run `murmur restore --replace` on each host with the folders or archives of all hosts, or with an --at for which all hosts have a backup; its option --allow-inconsistent accepts the risk instead. If other nodes have kept their data, leave those alone, and restore only this node again with that option",
};

export function remedyOf({ field }: Refusal): string {
  if (field === RELEASE) return "upgrade this node";
  return REMEDIES[field] ?? "make the cluster files agree";
}
