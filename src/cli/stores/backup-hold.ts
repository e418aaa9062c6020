/**
 * The hold on transactions (core/agreement/transactions/backup-hold.ts) as the commands see it: `murmur backup` takes it and records
 * whether it was unbroken, and `murmur restore` compares these records.
 */

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { HoldReport } from "../../api/reports/backup-reports.js";
import { DRAIN_MS_MAX } from "../../core/agreement/transactions/backup-hold.js";
import type { ClusterConfig } from "../../core/config/cluster.js";
import { hasNote } from "../../core/replica/store-notes.js";
import { withBackup } from "../../server/storage/backup-entries.js";
import type { Backup, HoldRecord } from "../../server/storage/backup-folder.js";
import type { Part } from "../../server/storage/backup-parts.js";
import type { Snapshots } from "../../server/storage/backup-threads.js";
import {
  Cluster,
  type ClusterRequest,
  jsonOf,
  NoResponse,
  openCluster,
  problemFailure,
  urlOf,
} from "../connection/cluster.js";
import { CommandFailure } from "../exit.js";
import { say } from "../output/terminal.js";
import { restoredMembers } from "./backup-fit.js";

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

type Ask = (method: "PUT" | "DELETE", query?: ClusterRequest["query"]) => Promise<HoldReport>;

const POLL_MS = 100;
/** How much longer the command waits for a node than that node waits for the others. */
const MARGIN_MS = 1000;

/** Opens the snapshots, within a hold if one is needed and can be had. A backup without a hold is better than none. */
export async function openWithinHold(
  here: StoresHere,
  snapshots: Snapshots,
  options: HoldOptions,
): Promise<HoldRecord> {
  if (!options.together && !here.stores.some(needsHold)) {
    await snapshots.open();
    return { id: null, reason: "its nodes had seen no transaction yet" };
  }
  const ask = await askerFor(here, options);
  const before = await ask("PUT", { together: String(options.together === true) });
  await snapshots.open();
  // A request without a response may have taken the hold too.
  const after = await ask("DELETE", { opened: here.nodes.join(",") });
  if (options.together) await awaitOtherHosts(ask, after, here.config);
  const failures = before.failures.length > 0 ? before.failures : after.failures;
  if (failures.length > 0) return { id: null, reason: failures.join(", ") };
  if (before.id === after.id) return { id: after.id };
  return { id: null, reason: "the hold ran out (backupHoldMsMax), a node restarted, or the members changed" };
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
      return failed(error instanceof NoResponse && !error.isUp ? "no node answered" : error.message);
    }
  };
}

function failed(reason: string): HoldReport {
  return { id: "", failures: [reason], held: false, awaited: [] };
}

/** Waits for the snapshots of the other hosts, so that the operator hears of a late one now, and not at a restore. */
async function awaitOtherHosts(ask: Ask, first: HoldReport, { limits }: ClusterConfig): Promise<void> {
  const untilMs = performance.now() + limits.backupHoldMsMax;
  let report = first;
  while (report.held && report.awaited.length > 0 && performance.now() < untilMs) {
    await sleep(POLL_MS);
    report = await ask("DELETE");
  }
  if (report.awaited.length === 0) return;
  const remedy = "start the command on all hosts at the same time, or raise backupHoldMsMax";
  say(`warning: the hold has ended without a backup of ${report.awaited.join(", ")}: ${remedy}`);
}

/** Warns of a new backup whose restore may have half a transaction. `parts` are its own. */
export function sayHoldRisk(parts: readonly Part[], backup: Backup, isTogether: boolean): void {
  // The other hosts of a common hold may still be copying.
  if (isTogether && backup.hold?.id !== null) return;
  const risk = halfTransactionRisk(parts, [backup]);
  if (risk !== undefined) say(`warning: a restore may have half a transaction: ${risk}`);
}

/**
 * Why a cluster that is restored from these parts may have half a transaction, or undefined if it cannot. The snapshot of
 * a single member has one moment, and needs no hold.
 */
export function halfTransactionRisk(parts: readonly Part[], backups: readonly Backup[]): string | undefined {
  const members = restoredMembers(parts);
  if (members.length === 1 || !parts.some(({ hasHadTransactions }) => hasHadTransactions)) return undefined;
  const used = parts.filter(({ node }) => members.length === 0 || members.includes(node));
  const ids = new Set<string>();
  for (const { time, hold } of backups.filter((backup) => used.some((part) => part.time === backup.time))) {
    if (hold === undefined) return `the backup ${time} is of an earlier release, which took no hold`;
    if (hold.id === null)
      return `the backup ${time} had no hold (${hold.reason}), which is harmless only if no transaction was running`;
    ids.add(hold.id);
  }
  if (ids.size > 1) return "the backups of the nodes had no hold in common, as `murmur backup --together` takes it";
  const absent = members.filter((id) => !used.some(({ node }) => node === id));
  if (absent.length === 0) return undefined;
  return `the backups of ${absent.join(", ")} must have the same hold (${[...ids].join("")}), as \`murmur backup --together\` takes it`;
}
