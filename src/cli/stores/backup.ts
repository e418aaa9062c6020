/**
 * `murmur backup`: backs up the nodes of the cluster file that are on this machine, while
 * they run or stopped. It reads their files, and sends requests only to hold transactions (backup-hold.ts).
 */

import { isUtf8 } from "node:buffer";
import { existsSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type BackupNote, noteBackup } from "../../backup/archive/backup-notes.js";
import type { CopyCounts } from "../../backup/backup-entries.js";
import { type Backup, BackupError, backedUpFile, NewBackup } from "../../backup/backup-folder.js";
import { backupFormatOf, missingRecordsOf, type Part, readPart } from "../../backup/backup-parts.js";
import { type JobResult, Snapshots } from "../../backup/backup-threads.js";
import { stoppedPeriodOf } from "../../backup/stopped-period.js";
import { archiveRootsOf } from "../../core/config/archive.js";
import type { ClusterConfig } from "../../core/config/cluster.js";
import type { StoppedPeriod } from "../../core/membership/restored-backup.js";
import { publicNameOf } from "../../core/ring/generations.js";
import { errorCode } from "../../machine/storage/errors.js";
import { checkNodeIds, timeoutMsIn } from "../arguments.js";
import { configPath, loadConfig, sourceOf } from "../connection/cluster.js";
import { EXIT, type ExitCode, failure, usage } from "../exit.js";
import { inOneLine } from "../output/one-line.js";
import { commandLine, counted, grouped, print, printJson, say, sayFailure, span, table } from "../output/terminal.js";
import { missingRecordsText, partsAt, restoredMembers } from "./backup-fit.js";
import { openWithinHold, riskOfNewBackup, type StoresHere, type TakenHold, withoutSuperseded } from "./backup-hold.js";

/** The options of every command that works on the stores of this machine. */
export interface StoreOptions {
  readonly config?: string;
  readonly data?: string;
  readonly json?: boolean;
}

export interface BackupOptions extends StoreOptions {
  readonly list?: boolean;
  readonly archive?: readonly string[];
  readonly source?: string;
  readonly together?: boolean;
  readonly timeout?: string;
}

const MIB = 1024 * 1024;
/** How long a backup waits for others in its folder. There is a limit, so that cron jobs do not pile up for ever. */
const WAIT = "6h";
const RETRY_MS = 250;
const HOLD_REMEDY =
  "back up again while all members are up, and on several hosts at the same time with --together; with tokens, the command needs one with the role backup (docs/backup.md#transactions)";

// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: This function is older than the limit.
export async function backup(
  dir: string | undefined,
  ids: readonly string[],
  options: BackupOptions,
): Promise<ExitCode> {
  if (dir === undefined) throw usage("name the folder of the backups, as in murmur backup /backup/shop");
  if (options.archive !== undefined) throw usage("--archive goes with --list");
  if (options.source !== undefined) throw usage("--source goes with --list");
  const startedMs = performance.now();
  const beganAtMs = Date.now();
  const { config, nodes } = nodesHere(ids, options);
  const storeOf = (node: string) => join(options.data ?? config.data, node, "store.db");
  const { fresh, hold, copies } = await copyStores(dir, { config, nodes, stores: nodes.map(storeOf) }, options);
  let isComplete = true;
  const ownParts: Part[] = [];
  for (const { node, chain, earlier, target, result, stopped } of copies) {
    if ("error" in result) {
      sayFailure(`${node} was not backed up: ${result.error}`);
      isComplete = false;
      continue;
    }
    const { rows, written, gone, damaged, gaps, bytes, incarnation } = result;
    const mark = config.archive && result.mark;
    fresh.add(node, { rows, written, gone, damaged, bytes, chain, incarnation, stopped, mark });
    ownParts.push(readPart(node, fresh.time, [...earlier, target]));
    if (damaged + gaps === 0 && result.logFault === undefined) continue;
    if (result.logFault !== undefined)
      sayFailure(`${node}: its redo log ${result.logFault}, so its last writes may be missing`);
    sayDamage(node, result);
    say(`other replicas have what ${node} lacks: ${commandLine("repair", [], { config: options.config })} fetches it`);
    isComplete = false;
  }
  const done = withRemedy(dir, () =>
    fresh.finish(backupFormatOf(ownParts), hold.record, backedUpFile(config), archiveRootsOf(config.archive)),
  );
  // A restore would take the newest part of each node, so those of members on other hosts count too.
  const members = restoredMembers(ownParts);
  const others = members.filter((node) => done.nodes[node] === undefined);
  const parts = [...ownParts, ...partsAt(dir, fresh.earlier, others)];
  const missing = missingRecordsOf(withoutSuperseded(parts, hold, beganAtMs - config.limits.backupHoldMsMax));
  if (missing.length > 0) {
    const remedy = `back up ${missing.map(({ node }) => node).join(", ")} again; until then a restore needs an earlier backup`;
    sayFailure(`the backup is kept, but it is not complete: ${missingRecordsText(parts, missing)}\n${remedy}`);
    isComplete = false;
  }
  const unlisted = ids.length > 0 ? [] : members.filter((id) => !config.nodes.some((node) => node.id === id));
  for (const node of unlisted) {
    const leftOut = `${node} is a member, but has no line in the cluster file, so it was not backed up`;
    if (existsSync(storeOf(node))) {
      sayFailure(`${leftOut}: give it one, and run this again`);
      isComplete = false;
    } else say(`${leftOut}: run this command on its host too`);
  }
  const risk = riskOfNewBackup(done, parts, fresh.earlier, hold);
  if (risk !== undefined) {
    sayFailure(`the backup is kept, but a restore may have half a transaction: ${risk}\n${HOLD_REMEDY}`);
    isComplete = false;
  }
  tellNodes(done, { folder: resolve(dir), hasFailed: !isComplete }, config, (node) => dirname(storeOf(node)));
  if (config.archive?.hasOwnBackups) {
    const room = `which takes up to three times the size of each store in ${archiveRootsOf(config.archive).join(" or ")}`;
    say(`the nodes also back themselves up, ${room}; \`backups: false\` in \`archive\` turns that off`);
  }
  if (options.json) printJson({ ok: isComplete, ...reported(done), missing });
  else if (Object.keys(done.nodes).length > 0) {
    print(backupsTable([done]));
    const saved = Object.keys(done.nodes);
    const isWholeCluster = saved.length === config.nodes.length;
    const words = isWholeCluster ? [dir] : [dir, ...saved];
    const command = commandLine("restore", words, { at: done.time, config: options.config, data: options.data });
    // Other hosts' backups have other times, so this command is right only for these nodes.
    const remedy = isWholeCluster
      ? `to restore it: ${command}`
      : `to restore only ${saved.join(", ")}: ${command}; for the whole cluster see docs/backup.md#several-hosts`;
    const next = missing.length === 0 && risk === undefined ? `; ${remedy}` : "";
    say(`backed up in ${span(performance.now() - startedMs)}${next}`);
  }
  return isComplete ? EXIT.ok : EXIT.failure;
}

function tellNodes(
  done: Backup,
  note: Pick<BackupNote, "folder" | "hasFailed">,
  config: ClusterConfig,
  dataDirOf: (node: string) => string,
): void {
  for (const [node, { mark }] of Object.entries(done.nodes)) {
    try {
      noteBackup(dataDirOf(node), { ...note, endedMs: Date.now(), mark }, config.archive?.keepMs ?? 0);
    } catch (error) {
      say(`warning: the metrics and the archive of ${node} will not know of this backup: ${(error as Error).message}`);
    }
  }
}

interface CopiedStores {
  readonly fresh: NewBackup;
  readonly hold: TakenHold;
  readonly copies: readonly CopiedStore[];
}

interface CopiedStore extends ReturnType<NewBackup["plan"]> {
  readonly node: string;
  readonly stopped: StoppedPeriod | null;
  readonly result: JobResult;
}

async function copyStores(dir: string, here: StoresHere, options: BackupOptions): Promise<CopiedStores> {
  const { config, nodes, stores } = here;
  const { timeout = WAIT, together } = options;
  const timeoutMs = timeoutMsIn(timeout, "30m");
  // An open snapshot lets its node's write-ahead log grow. So a host first waits until the folder is free, unless
  // it shares a hold with other hosts.
  const early = together ? undefined : await backupWhenFree(dir, config.cluster, { timeout, timeoutMs });
  await using snapshots = await Snapshots.prepare(stores);
  const openedMs = Date.now();
  const hold = await openWithinHold(here, snapshots, options);
  const periods = stores.map((store) => stoppedPeriodOf(store, openedMs));
  const fresh =
    early ?? (await backupWhenFree(dir, config.cluster, { timeout, timeoutMs }, ownSecondMs(here, openedMs)));
  const plans = nodes.map((node, index) => ({ node, stopped: periods[index] ?? null, ...fresh.plan(node) }));
  const results = await snapshots.copy(plans.map(({ earlier, target }) => ({ files: earlier, target })));
  return { fresh, hold, copies: plans.map((plan, index) => ({ ...plan, result: results[index] as JobResult })) };
}

/**
 * The time after which this host names its share of a common backup. Each host has seconds of its own, so that hosts with
 * separate folders never use the same name, and no manifest is lost where a job mirrors those folders into one.
 */
function ownSecondMs({ config, nodes }: StoresHere, openedMs: number): number {
  const count = config.nodes.length;
  if (nodes.length === count) return openedMs;
  const index = config.nodes.findIndex(({ id }) => nodes.includes(id));
  const second = Math.floor(openedMs / 1000);
  return 1000 * (second + ((index + count - (second % count)) % count));
}

/**
 * Begins a backup when no other is written into the folder: the hosts of a cluster may share it. `nameMs` is the time
 * for the name, if the snapshots are open already.
 */
async function backupWhenFree(
  dir: string,
  cluster: string,
  { timeout, timeoutMs }: { readonly timeout: string; readonly timeoutMs: number },
  nameMs?: number,
): Promise<NewBackup> {
  const untilMs = performance.now() + timeoutMs;
  for (let isFirst = true; ; isFirst = false) {
    const fresh = withRemedy(dir, () => NewBackup.ifFree(dir, cluster, nameMs ?? Date.now()));
    if (fresh !== undefined) return fresh;
    if (performance.now() >= untilMs) {
      throw failure(`another backup into ${dir} is running: wait for its end, or give a longer --timeout`);
    }
    if (isFirst) say(`another backup into ${dir} is running: waiting for its end, for at most ${timeout}`);
    // Two that try at the same moment can both fail, so their pauses differ.
    await sleep(RETRY_MS * (1 + Math.random()));
  }
}

/** A backup as `--json` shows it. Its notes of the cluster file have the form of the code, which is no promise to users. */
export function reported({ file: _, ...backup }: Backup): Omit<Backup, "file"> {
  const nodes = Object.entries(backup.nodes).map(([node, { files: _, ...stored }]) => [node, stored]);
  return { ...backup, nodes: Object.fromEntries(nodes) };
}

const HEAD = ["TIME", "NODE", "RECORDS", "STORED", "GONE", "MIB"];
const NUMBERS = [2, 3, 4, 5];

export function backupsTable(backups: readonly Backup[]): string {
  return table([HEAD, ...backups.flatMap(linesOf)], NUMBERS);
}

function linesOf({ time, nodes }: Backup): string[][] {
  return Object.entries(nodes).map(([node, { rows, written, gone, bytes }]) => {
    return [time, node, grouped(rows), grouped(written), grouped(gone), (bytes / MIB).toFixed(1)];
  });
}

/** The nodes that a command names, or all of the cluster file. */
export function nodesNamed(
  ids: readonly string[],
  options: { readonly config?: string },
): { readonly config: ClusterConfig; readonly nodes: readonly string[] } {
  const path = configPath(options.config);
  const config = loadConfig(path);
  const known = config.nodes.map(({ id }) => id);
  checkNodeIds(ids, known, sourceOf(path));
  return { config, nodes: ids.length === 0 ? known : [...new Set(ids)] };
}

/** The nodes that a command names, or those of this machine: all but the ones on hosts of which no store is here. */
export function nodesHere(ids: readonly string[], options: StoreOptions): ReturnType<typeof nodesNamed> {
  const named = nodesNamed(ids, options);
  const { config } = named;
  const stored = config.nodes.filter(({ id }) => existsSync(join(options.data ?? config.data, id)));
  if (ids.length > 0 || stored.length === 0) return named;
  const others = config.nodes.filter(({ host }) => !stored.some((node) => node.host === host)).map(({ id }) => id);
  if (others.length > 0)
    say(`left out, because they are on other hosts: ${others.join(", ")}; run this command there too`);
  return { config, nodes: named.nodes.filter((id) => !others.includes(id)) };
}

/** Tells which records were left out. Other replicas have them. */
export function sayDamage(node: string, { damaged, firstDamaged, gaps }: CopyCounts): void {
  for (const { bucket, key } of firstDamaged) {
    const bytes = Buffer.from(key, "base64");
    const name = isUtf8(bytes) ? inOneLine(bytes.toString()) : `base64:${key}`;
    sayFailure(`${node}: a damaged record was left out: bucket ${inOneLine(publicNameOf(bucket))}, key ${name}`);
  }
  const unnamed = damaged - firstDamaged.length;
  if (unnamed > 0) sayFailure(`${node}: ${counted(unnamed, "more damaged record")} left out`);
  if (gaps > 0) sayFailure(`${node}: ${counted(gaps, "part")} of the file cannot be read, and may have had records`);
}

/** Runs `use` on the folder of backups. An error that an operator can do something about ends the command. */
export function withRemedy<Result>(dir: string, use: () => Result): Result {
  try {
    return use();
  } catch (error) {
    const code = errorCode(error);
    if (error instanceof BackupError) throw failure(error.message);
    if (code === "") throw error;
    throw failure(`the folder ${dir} cannot be used for backups: ${(error as Error).message}`);
  }
}
