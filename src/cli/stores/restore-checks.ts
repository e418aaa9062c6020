/**
 * Ends `murmur restore` if the chosen backups would not give one whole state of the cluster.
 *
 * A single node that is restored beside running members only gets warnings, because it fetches from them what it lacks.
 * Its command is the same as that of a host which takes part in the restore of a whole cluster. So the other nodes are
 * asked whether they run.
 *
 * A member of which the named folders have no backup at all is taken to have its backups on its own host. What cannot be
 * compared here is compared by the nodes, when they start (core/membership/restored-backup.ts).
 */

import { lackingReplicas } from "../../backup/archive/reach.js";
import { type Backup, isUpTo } from "../../backup/backup-folder.js";
import {
  type MissingRecords,
  missingRecordsOf,
  newestPart,
  type Part,
  partialSwitchesIn,
} from "../../backup/backup-parts.js";
import type { ClusterConfig } from "../../core/config/cluster.js";
import type { RestoredBackup } from "../../core/membership/restored-backup.js";
import { Cluster, expectedOf, RESPONSE_TIMEOUT_MS, urlOf } from "../connection/cluster.js";
import { CommandFailure, EXIT } from "../exit.js";
import { say } from "../output/terminal.js";
import { missingRecordsText, nodesIn, partsAt, restoredMembers } from "./backup-fit.js";
import { momentOf, riskBesideOtherHosts } from "./half-transactions.js";
import { type InconsistentOptions, refuseInconsistent, tooFewReplicasText } from "./inconsistent.js";
import { otherClustersIn } from "./named-folders.js";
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
  /** What the restored nodes must still compare with their peers. */
  readonly notes?: ReadonlyMap<string, RestoredBackup>;
}

/** A node that is live but not ready may have kept its data, or may have been restored itself. */
const NONE_READY_TEXT =
  "but no other node is ready, so this one will refuse a restored peer whose backup does not fit its own; --allow-inconsistent prevents that";

type CheckOptions = InconsistentOptions & { readonly force?: boolean };

export async function checkBackups(chosen: ChosenBackups, named: Named, options: CheckOptions): Promise<Flaws> {
  const { dir, backups, parts } = chosen;
  const members = restoredMembers(parts);
  checkOnlyMember(members, named, options);
  const absent = absentFrom(parts);
  const elsewhere = absent.filter((id) => !nodesIn(backups).includes(id));
  if (absent.length > 0) {
    const condition = "their records are missing unless they keep their data, or are restored from their own folders";
    say(`${dir} has no backup of that time of these members: ${absent.join(", ")}; ${condition}`);
  }

  const missing = missingRecordsOf(parts);
  const gaps = missing.length === 0 ? [] : [missingRecordsText(parts, missing)];
  const risk = riskBesideOtherHosts(parts, backups, elsewhere);
  const reasons = [
    ...otherClustersIn(parts, backups),
    ...tooFewReplicasIn(parts, elsewhere),
    ...halfTransactionIn(risk),
  ];
  const withNotes = async () => ({ missing, risk, notes: await notesFor(chosen, named, options) });
  if (await warnBesideRunningMembers([...gaps, ...reasons], named)) {
    const flaws = await withNotes();
    if (flaws.notes.size > 0) say(NONE_READY_TEXT);
    return flaws;
  }

  for (const gap of gaps) {
    if (options.force) say(`warning: ${gap}`);
    else {
      const sentence = `nothing was restored: ${gap}\n${earlierText(chosen)}; --force restores this one anyway`;
      throw new CommandFailure(EXIT.failure, sentence, { ok: false, missing });
    }
  }
  const more = absent.length > 0 ? "; if other hosts have folders of their own, name those too" : "";
  refuseInconsistent(reasons, () => earlierText(chosen) + more, options);
  return withNotes();
}

/** The members that have no part among these. */
function absentFrom(parts: readonly Part[]): string[] {
  return restoredMembers(parts).filter((id) => !parts.some(({ node }) => node === id));
}

/**
 * There is nothing to compare if this command restores all members. Nor is there if another node is ready, because the
 * restored nodes then join a cluster that runs.
 */
async function notesFor(
  { parts, backups }: ChosenBackups,
  named: Named,
  { allowInconsistent, force }: CheckOptions,
): Promise<Map<string, RestoredBackup>> {
  const restoresAll = restoredMembers(parts).every((id) => named.nodes.includes(id));
  if (restoresAll || allowInconsistent || (await isAnotherNode("ready", named))) return new Map();
  const hasSeenAll = absentFrom(parts).length === 0;
  const noteOf = (part: Part) => ({
    ...momentOf(part, backups),
    layoutVersion: hasSeenAll || force ? undefined : part.layout?.version,
    ...(hasSeenAll ? { lastSwitch: undefined, skippedSwitch: undefined } : switchesOf(part)),
  });
  return new Map(parts.map((part) => [part.node, noteOf(part)]));
}

function switchesOf({ record, passedSwitches }: Part): Pick<RestoredBackup, "lastSwitch" | "skippedSwitch"> {
  const lastSwitch = Math.max(0, ...passedSwitches.values().map(({ step }) => step));
  const skipped = partialSwitchesIn(record).flatMap(([bucket, { step }]) =>
    step < lastSwitch && !passedSwitches.has(bucket) ? step : [],
  );
  return { lastSwitch, skippedSwitch: skipped.length === 0 ? 0 : Math.min(...skipped) };
}

/**
 * The notes of a datacenter that is restored by itself from its archives. It may have been cut off while the others converted
 * a bucket, and its lone writes cannot be shelved without their archives. Transactions and layouts fit, because all
 * datacenters go back to one cut.
 */
export function notesOfDatacenter(parts: readonly Part[]): Map<string, RestoredBackup> {
  const uncompared = { hasHadTransactions: false, hold: undefined, stopped: undefined, layoutVersion: undefined };
  return new Map(parts.map((part) => [part.node, { ...uncompared, time: part.time, ...switchesOf(part) }]));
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

function tooFewReplicasIn(parts: readonly Part[], elsewhere: readonly string[]): string[] {
  const present = [...parts.map(({ node }) => node), ...elsewhere];
  const replicaSets = (newestPart(parts) ?? parts[0])?.layout?.owners.flat() ?? [];
  const lacking = new Set(replicaSets.flatMap((replicas) => lackingReplicas(replicas, present, present)));
  return lacking.size === 0 ? [] : [tooFewReplicasText(lacking)];
}

/** Turns these flaws into warnings if one node is restored into a running cluster. Returns whether it has done so. */
async function warnBesideRunningMembers(flaws: readonly string[], named: Named): Promise<boolean> {
  if (flaws.length === 0 || named.nodes.length > 1 || !(await isAnotherNode("live", named))) return false;
  for (const flaw of flaws) say(`warning: if the other nodes are restored too, ${flaw}`);
  say("beside nodes that keep their data, nothing is missing");
  return true;
}

async function isAnotherNode(state: "live" | "ready", { nodes, config, path }: Named): Promise<boolean> {
  const expected = expectedOf(config, path);
  const responses = await Promise.allSettled(
    config.nodes
      .filter(({ id }) => !nodes.includes(id))
      .map((node) => new Cluster([urlOf(node)], RESPONSE_TIMEOUT_MS, expected))
      .map((cluster) => cluster.ask({ method: "GET", path: `/health/${state}` })),
  );
  return responses.some((response) => response.status === "fulfilled" && response.value.status === 200);
}

/** Names the last time up to `at` at which all members had a part, here or on their own hosts, and these fit together. */
function earlierText({ dir, backups, at }: ChosenBackups): string {
  const nodes = nodesIn(backups);
  const fitting = backups.findLast((backup) => {
    if (!isUpTo(backup, at)) return false;
    const parts = partsAt(dir, backups, nodes, backup.time);
    const absent = absentFrom(parts);
    const hasAllMembers = restoredMembers(parts).length > 0 && !absent.some((id) => nodes.includes(id));
    const isOneState = missingRecordsOf(parts).length === 0 && otherClustersIn(parts, backups).length === 0;
    return hasAllMembers && isOneState && riskBesideOtherHosts(parts, backups, absent) === undefined;
  });
  if (fitting === undefined) return "no earlier backup in this folder is complete";
  const isHostByHost = absentFrom(partsAt(dir, backups, nodes, fitting.time)).length > 0;
  const others = isHostByHost ? ", and the other hosts need their backups of the same hour" : "";
  return `--at ${fitting.time} takes the last complete backup${others}`;
}
