/**
 * Ends `murmur restore` if the chosen backups would not give one whole state of the cluster.
 *
 * A single node that is restored beside running members only gets warnings, because it fetches from them what it lacks.
 * Its command is the same as that of a host which takes part in the restore of a whole cluster. So the other nodes are
 * asked whether they run.
 */

import { lackingReplicas } from "../../backup/archive/reach.js";
import { type Backup, isUpTo } from "../../backup/backup-folder.js";
import { type MissingRecords, missingRecordsOf, newestPart, type Part } from "../../backup/backup-parts.js";
import type { ClusterConfig } from "../../core/config/cluster.js";
import { Cluster, expectedOf, RESPONSE_TIMEOUT_MS, urlOf } from "../connection/cluster.js";
import { CommandFailure, EXIT } from "../exit.js";
import { say } from "../output/terminal.js";
import { coversAllMembers, missingRecordsText, nodesIn, partsAt, restoredMembers } from "./backup-fit.js";
import { halfTransactionRisk } from "./half-transactions.js";
import { type InconsistentOptions, refuseInconsistent, tooFewReplicasText } from "./inconsistent.js";
import type { PointInTime } from "./point-in-time.js";

/** The nodes that are restored here, and their cluster file. */
export interface Named {
  readonly nodes: readonly string[];
  readonly config: ClusterConfig;
  readonly path: string | undefined;
}

interface ChosenBackups {
  readonly dir: string;
  readonly backups: readonly Backup[];
  readonly at: string | undefined;
  /** These include the parts of members that may be restored on their own hosts. */
  readonly parts: readonly Part[];
}

/** What is wrong with a restore that goes ahead. */
export interface Flaws {
  readonly missing: readonly MissingRecords[];
  /** Why the cluster may have half a transaction. */
  readonly risk: string | undefined;
}

export async function checkBackups(
  chosen: ChosenBackups,
  named: Named,
  options: InconsistentOptions & { readonly force?: boolean },
): Promise<Flaws> {
  const { dir, backups, parts } = chosen;
  const members = restoredMembers(parts);
  checkOnlyMember(members, named, options);
  const absent = members.filter((id) => !parts.some(({ node }) => node === id));
  if (absent.length > 0) {
    const condition = "their records are missing unless they keep their data, or are restored from another folder";
    say(`${dir} has no backup of that time of these members: ${absent.join(", ")}; ${condition}`);
  }

  const missing = missingRecordsOf(parts);
  const gaps = missing.length === 0 ? [] : [missingRecordsText(parts, missing)];
  const risk = halfTransactionRisk(parts, backups);
  const reasons = [...tooFewReplicasIn(parts), ...halfTransactionIn(risk)];
  if (await warnBesideRunningMembers([...gaps, ...reasons], named)) return { missing, risk };

  for (const gap of gaps) {
    if (options.force) say(`warning: ${gap}`);
    else {
      const sentence = `nothing was restored: ${gap}\n${earlierText(chosen)}; --force restores this one anyway`;
      throw new CommandFailure(EXIT.failure, sentence, { ok: false, missing });
    }
  }
  const remedy = () => (absent.length > 0 ? `copy the backups of all hosts into ${dir}` : earlierText(chosen));
  refuseInconsistent(reasons, remedy, options);
  return { missing, risk };
}

export async function checkPoint(
  point: PointInTime,
  members: readonly string[],
  named: Named,
  options: InconsistentOptions,
): Promise<Flaws> {
  checkOnlyMember(members, named, options);
  const risk = point.transactionRisk?.reason;
  if (!(await warnBesideRunningMembers(halfTransactionIn(risk), named)))
    point.checkTransactions("the cluster", options);
  return { missing: [], risk };
}

/** Such a node founds a cluster log of its own, and the members of the larger cluster exit when they meet it. */
function checkOnlyMember(members: readonly string[], { nodes, config }: Named, options: InconsistentOptions): void {
  const others = config.nodes.flatMap(({ id }) => (nodes.includes(id) || members.includes(id) ? [] : id)).join(", ");
  if (members.length !== 1 || !nodes.includes(members[0] as string) || others === "") return;
  const reason = `${members[0]} was the only member at that time, so it would serve its old records alone, and ${others} would exit when they meet it`;
  const remedy = () =>
    `to replace a lost disk, start ${members[0]} with an empty data directory; to set the whole cluster back, stop ${others} and take their lines out of the cluster file`;
  refuseInconsistent([reason], remedy, options);
}

function halfTransactionIn(risk: string | undefined): string[] {
  return risk === undefined ? [] : [`the cluster may have half a transaction: ${risk}`];
}

function tooFewReplicasIn(parts: readonly Part[]): string[] {
  const present = parts.map(({ node }) => node);
  const replicaSets = (newestPart(parts) ?? parts[0])?.layout?.owners.flat() ?? [];
  const lacking = new Set(replicaSets.flatMap((replicas) => lackingReplicas(replicas, present, present)));
  return lacking.size === 0 ? [] : [tooFewReplicasText(lacking)];
}

/** Turns these flaws into warnings if one node is restored into a running cluster. Returns whether it has done so. */
async function warnBesideRunningMembers(flaws: readonly string[], named: Named): Promise<boolean> {
  if (flaws.length === 0 || named.nodes.length > 1 || !(await isAnotherNodeRunning(named))) return false;
  for (const flaw of flaws) say(`warning: if the other nodes are restored too, ${flaw}`);
  say("beside nodes that keep their data, nothing is missing");
  return true;
}

async function isAnotherNodeRunning({ nodes, config, path }: Named): Promise<boolean> {
  const expected = expectedOf(config, path);
  const responses = await Promise.allSettled(
    config.nodes
      .filter(({ id }) => !nodes.includes(id))
      .map((node) => new Cluster([urlOf(node)], RESPONSE_TIMEOUT_MS, expected))
      .map((cluster) => cluster.ask({ method: "GET", path: "/health/live" })),
  );
  return responses.some((response) => response.status === "fulfilled" && response.value.status === 200);
}

/** Names the last time up to `at` at which all members had a part, and these fit together. */
function earlierText({ dir, backups, at }: ChosenBackups): string {
  const nodes = nodesIn(backups);
  const fitting = backups.findLast((backup) => {
    if (!isUpTo(backup, at)) return false;
    const parts = partsAt(dir, backups, nodes, backup.time);
    const hasAllRecords = coversAllMembers(parts) && missingRecordsOf(parts).length === 0;
    return hasAllRecords && halfTransactionRisk(parts, backups) === undefined;
  });
  return fitting === undefined
    ? "no earlier backup in this folder is complete"
    : `--at ${fitting.time} takes the last complete backup`;
}
