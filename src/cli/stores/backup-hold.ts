/**
 * The hold on transactions (core/agreement/transactions/backup-hold.ts) as the commands see it: `murmur backup` takes it and records
 * whether it was unbroken. half-transactions.ts compares these records.
 */

import { randomUUID } from "node:crypto";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { HoldReport } from "../../api/reports/backup-reports.js";
import { withBackup } from "../../backup/backup-entries.js";
import { type Backup, type HoldRecord, msOfTime } from "../../backup/backup-folder.js";
import type { Part } from "../../backup/backup-parts.js";
import type { Snapshots } from "../../backup/backup-threads.js";
import { DRAIN_MS_MAX } from "../../core/agreement/transactions/backup-hold.js";
import type { ClusterConfig } from "../../core/config/cluster.js";
import { hasNote } from "../../core/replica/store-notes.js";
import {
  Cluster,
  type ClusterRequest,
  configPath,
  jsonOf,
  NoResponse,
  openCluster,
  problemFailure,
  urlOf,
} from "../connection/cluster.js";
import { BACKUP_TOKEN_FILE, useDefaultTokenFile } from "../connection/token.js";
import { CommandFailure } from "../exit.js";
import { say } from "../output/terminal.js";
import { restoredMembers } from "./backup-fit.js";
import { halfTransactionRisk, NO_NODE_ANSWERED } from "./half-transactions.js";

/** What one run of `murmur backup` copies. */
export interface StoresHere {
  readonly config: ClusterConfig;
  readonly nodes: readonly string[];
  readonly stores: readonly string[];
}

interface HoldOptions {
  readonly config?: string;
  readonly together?: boolean;
}

export interface TakenHold {
  readonly record: HoldRecord;
  /** With `--together`, these are the members whose snapshots were not opened within the hold. */
  readonly late?: readonly string[] | undefined;
}

type Ask = (method: "PUT" | "DELETE", query?: ClusterRequest["query"]) => Promise<HoldReport>;

const BROKEN = "the hold ran out (backupHoldMsMax), a node restarted or was down, or the members changed";
const POLL_MS = 100;
/** How much longer the command waits for a node than that node waits for the others. */
const MARGIN_MS = 1000;

/** Opens the snapshots, within a hold if one is needed and can be had. A backup without a hold is better than none. */
export async function openWithinHold(here: StoresHere, snapshots: Snapshots, options: HoldOptions): Promise<TakenHold> {
  if (!options.together && !here.stores.some(needsHold)) {
    await snapshots.open();
    return { record: { id: null, reason: "its nodes had seen no transaction yet" } };
  }
  const ask = await askerFor(here, options);
  const before = await ask("PUT", { together: String(options.together === true) });
  await snapshots.open();
  // A request without a response may have taken the hold too.
  const after = await ask("DELETE", { opened: here.nodes.join(",") });
  const failures = before.failures.length > 0 ? before.failures : after.failures;
  if (failures.length > 0) return { record: { id: null, reason: failures.join(", ") } };

  const late = options.together ? await awaitOtherHosts(ask, after, here.config) : undefined;
  if (before.id !== after.id) return { record: { id: null, reason: BROKEN }, late };
  const without = late ?? here.config.nodes.map(({ id }) => id).filter((id) => !here.nodes.includes(id));
  return { record: { id: after.id, ...(without.length > 0 && { without }) }, late };
}

function needsHold(store: string): boolean {
  try {
    return withBackup([store], (storage) => hasNote(storage, "transactions"));
  } catch {
    // The backup of this store fails too, and says why.
    return false;
  }
}

/** Returns a function that asks a node, first one of this machine. It reports a failed request as a failure of the hold. */
async function askerFor({ config, nodes }: StoresHere, options: HoldOptions): Promise<Ask> {
  const path = configPath(options.config);
  if (path !== undefined) useDefaultTokenFile(join(dirname(path), BACKUP_TOKEN_FILE));
  const { urls, expected } = await openCluster(options);
  const near = config.nodes.filter(({ id }) => nodes.includes(id)).map(urlOf);
  const timeoutMs = DRAIN_MS_MAX + config.limits.requestDeadlineMs + MARGIN_MS;
  let cluster = new Cluster([...new Set([...near, ...urls])], timeoutMs, expected);
  const holder = randomUUID();
  return async (method, query) => {
    try {
      const response = await cluster.ask({
        method,
        path: "/v1/backup-hold",
        query: { holder, ...query },
        isRepeatable: true,
      });
      // The release must not wait again for nodes that were silent.
      if (response.url !== cluster.urls[0]) cluster = new Cluster([response.url], timeoutMs, expected);
      if (response.status === 200) return jsonOf(response) as HoldReport;
      return failed(problemFailure(response).message);
    } catch (error) {
      if (!(error instanceof CommandFailure)) throw error;
      return failed(error instanceof NoResponse && !error.isUp ? NO_NODE_ANSWERED : error.message);
    }
  };
}

function failed(reason: string): HoldReport {
  return { id: "", failures: [reason], held: false, awaited: [] };
}

/**
 * Waits for the snapshots of the other hosts, so that the operator hears of a late one now, and not at a restore. Returns
 * the members whose snapshots have not been reported.
 */
async function awaitOtherHosts(ask: Ask, first: HoldReport, { limits }: ClusterConfig): Promise<readonly string[]> {
  const untilMs = performance.now() + limits.backupHoldMsMax;
  let report = first;
  while (report.held && report.awaited.length > 0 && performance.now() < untilMs) {
    await sleep(POLL_MS);
    const next = await ask("DELETE");
    // A request that has failed says nothing about the other hosts.
    if (next.id !== "") report = next;
  }
  if (report.awaited.length > 0) {
    const remedy = "start the command on all hosts at the same time, or raise backupHoldMsMax";
    const ended = `the hold has ended without a backup of ${report.awaited.join(", ")}`;
    say(`warning: ${ended}: ${report.failures.join(", ") || remedy}`);
  }
  return report.awaited;
}

/**
 * Leaves out the parts from before `sinceMs` of the members that have joined the hold. Their hosts may still be copying,
 * and each of them compares its new part with those that the folder has by then.
 */
export function withoutSuperseded(parts: readonly Part[], { late }: TakenHold, sinceMs: number): readonly Part[] {
  return parts.filter(({ node, time }) => late === undefined || late.includes(node) || msOfTime(time) >= sinceMs);
}

/**
 * Why a restore of the new backup `done` may have half a transaction, or undefined if it cannot. `parts` are the newest of
 * all members, and `earlier` are the other backups of the folder.
 */
export function riskOfNewBackup(
  done: Backup,
  parts: readonly Part[],
  earlier: readonly Backup[],
  { record, late }: TakenHold,
): string | undefined {
  const members = restoredMembers(parts);
  const own = parts.filter(({ time }) => time === done.time);
  const isClusterStopped =
    record.id === null &&
    record.reason === NO_NODE_ANSWERED &&
    Object.values(done.nodes).every(({ stopped }) => stopped);
  if (own.length === 0 || isClusterStopped) return undefined;

  // The other hosts of a common hold may still be copying, so the folder has only their earlier backups.
  const joined = late === undefined ? [] : members.filter((id) => !late.includes(id));
  const others = parts.filter((part) => !own.includes(part) && !joined.includes(part.node));
  return halfTransactionRisk([...own, ...others], [...earlier, done], joined);
}
