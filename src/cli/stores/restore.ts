/**
 * `murmur restore`: writes the data directories of stopped nodes again from a backup.
 *
 * Everything is checked before the first byte is written, and the new stores change places with the old ones when all
 * of them are complete.
 */
import { resolve } from "node:path";
import type { CopyCounts } from "../../backup/backup-entries.js";
import { type Backup, backupAt } from "../../backup/backup-folder.js";
import type { Part } from "../../backup/backup-parts.js";
import { restoreAll } from "../../backup/backup-threads.js";
import { RestoredStore } from "../../backup/restored-store.js";
import type { RestoredBackup } from "../../core/membership/restored-backup.js";
import { StorageOpenError } from "../../machine/storage/errors.js";
import { configPath } from "../connection/cluster.js";
import { EXIT, type ExitCode, failure, usage } from "../exit.js";
import { grouped, print, printJson, say, table } from "../output/terminal.js";
import type { AsOfOptions } from "./as-of.js";
import { nodesNamed, type StoreOptions, sayDamage } from "./backup.js";
import { coversAllMembers, nodesIn, partsAt, restoredMembers, timeOf } from "./backup-fit.js";
import type { InconsistentOptions } from "./inconsistent.js";
import { backupsInFolders, foldersAndNodes } from "./named-folders.js";
import { openPointInTime, type PointInTime } from "./point-in-time.js";
import { checkBackups, checkPoint, type Flaws, type Named, notesOfDatacenter } from "./restore-checks.js";
import { type ChosenParts, shelveLoneWrites } from "./restore-conversions.js";
import { type BackupOfNode, checkClusterFile, sourceFor } from "./restore-file.js";
import { keepRevocations, type RestoredTokens, sayTokens, type TokenSources } from "./restore-tokens.js";

export interface RestoreOptions extends StoreOptions, AsOfOptions, InconsistentOptions {
  readonly at?: string;
  readonly replace?: boolean;
  readonly force?: boolean;
}

/** A node, its backup, and the place for its new store. */
interface Plan {
  readonly node: string;
  readonly time: string;
  readonly files: readonly string[];
  readonly dataDir: string;
  readonly store: RestoredStore;
  readonly note: RestoredBackup | undefined;
}

/** What is to be restored, and what may be wrong with it. */
interface Choice extends Flaws {
  readonly sources: readonly Pick<Plan, "node" | "time" | "files">[];
  readonly parts: readonly Part[];
  readonly ofAllNodes: ChosenParts;
  /** How the cluster file differs from the restored time. */
  readonly differences: readonly string[];
}

export async function restore(words: readonly string[], options: RestoreOptions): Promise<ExitCode> {
  const at = timeOf(options.at);
  const [dirs, ids] = foldersAndNodes(words, { mayBeLeftOut: options.asOf !== undefined }, options);
  const named = { ...nodesNamed(ids, options), path: configPath(options.config) };
  const given = backupsInFolders(dirs);
  const backups = given?.backups ?? [];
  const point = await openPointInTime(given, { ...options, restored: named.nodes });
  const dir = given?.dir ?? point?.clusterFolder;
  if (dir === undefined) throw usage("name the folder of the backups, or a time in the archive with --as-of");
  try {
    const choice =
      point === undefined
        ? await chooseBackups(dir, backups, named, at, options)
        : await choosePoint(dir, point, named, options);
    return await writeStores(
      choice,
      { config: named.config, data: options.data, dir, backups, nodeFolders: point?.nodeFolders ?? [] },
      options,
    );
  } finally {
    point?.close();
  }
}

async function choosePoint(dir: string, point: PointInTime, named: Named, options: RestoreOptions): Promise<Choice> {
  const { backups } = point;
  const { nodes } = named;
  const { members, differences } = checkClusterFile(dir, backupsOf(nodesIn(backups), backups), named);
  // A member whose archive is left out may be named alone: each host restores its own node, and its old data must go.
  if (!nodes.some((node) => members.includes(node))) {
    const cause = `no member would get any data: those of that time were ${members.join(", ")}`;
    throw failure(`nothing was restored, because ${cause}. ${staysOffText(nodes)}`);
  }

  const sources = nodes.map((node) => {
    const backup = backupAt(backups, node, undefined);
    if (backup !== undefined) return sourceFor(dir, { node, backup });
    say(`${node} gets an empty store, and fetches its records from the others`);
    return { node, time: "none", files: [] };
  });
  const flaws = await checkPoint(point, members, named, options);
  const ofAllNodes = { dir, backups, parts: partsAt(dir, backups, nodesIn(backups)) };
  const parts = ofAllNodes.parts.filter(({ node }) => nodes.includes(node));
  const notes = notesOfDatacenter(point.isOfSomeDatacenters && !options.allowInconsistent ? parts : []);
  return { sources, parts, ofAllNodes, ...flaws, notes, differences };
}

async function chooseBackups(
  dir: string,
  backups: readonly Backup[],
  named: Named,
  at: string | undefined,
  options: RestoreOptions,
): Promise<Choice> {
  const { nodes } = named;
  const own = backupsOf(nodes, backups, at);
  const compared = own.length > 0 ? own : backupsOf(nodesIn(backups), backups, at);
  const { differences } = checkClusterFile(dir, compared, named);
  const sources = nodes.map((node) => sourceFor(dir, { node, backup: chosenBackup(backups, node, nodes, at, dir) }));
  const parts = partsAt(dir, backups, nodes, at);
  // Members that are not restored here may be restored on their own hosts, so their parts count too.
  const others = coversAllMembers(parts) ? [] : nodesIn(backups).filter((id) => !nodes.includes(id));
  const ofAllNodes = { dir, backups, parts: [...parts, ...partsAt(dir, backups, others, at)] };
  const flaws = await checkBackups({ ...ofAllNodes, at }, named, options);
  return { sources, parts, ofAllNodes, ...flaws, differences };
}

/** The newest backup up to `at` of each of these nodes that has one. */
function backupsOf(nodes: readonly string[], backups: readonly Backup[], at?: string): BackupOfNode[] {
  return nodes.flatMap((node) => {
    const backup = backupAt(backups, node, at);
    return backup === undefined ? [] : { node, backup };
  });
}

async function writeStores(
  { sources, parts, ofAllNodes, missing, risk, notes, differences }: Choice,
  found: TokenSources,
  options: RestoreOptions,
): Promise<ExitCode> {
  const { config, backups } = found;
  const plans: Plan[] = [];
  try {
    for (const source of sources) {
      const dataDir = resolve(options.data ?? config.data, source.node);
      plans.push({ ...source, dataDir, store: lockedStore(dataDir), note: notes?.get(source.node) });
    }
    const full = plans.filter(({ store }) => store.hasData);
    if (full.length > 0 && !options.replace) {
      const places = full.map(({ dataDir }) => dataDir).join(", ");
      throw failure(`there are data in ${places}: --replace moves them aside, or name another folder with --data`);
    }
    const mounted = full.find(({ store }) => store.isMountPoint);
    if (mounted !== undefined) {
      throw failure(`${mounted.dataDir} is a mount point and cannot be renamed: move the files in it elsewhere first`);
    }
    const results = await restoreAll(plans.map(({ files, store }) => ({ files, target: store.target })));
    const copied = results.map((result, index) => {
      if (!("error" in result)) return result;
      throw failure(`${plans[index]?.node} cannot be restored, and nothing was changed: ${result.error}`);
    });
    shelveLoneWrites(plans, ofAllNodes);
    const tokens = keepRevocations(plans, found);
    const fit = { missing, differences, wholeTransactions: risk === undefined };
    const exitCode = finish(plans, copied, tokens, fit, options);
    if (config.archive?.hasOwnBackups === false)
      say("make a backup when the nodes are ready: until then, their archive cannot restore any new time");
    sayWhoStaysOff(parts, [...config.nodes.map(({ id }) => id), ...nodesIn(backups)]);
    return exitCode;
  } catch (error) {
    for (const { store } of plans) store.cancel();
    throw error;
  }
}

/** A node that joined after the backup has the later layout, and records that the restored cluster must not get. */
function sayWhoStaysOff(parts: readonly Part[], known: readonly string[]): void {
  const members = restoredMembers(parts);
  const others = [...new Set(known)].filter((id) => !members.includes(id));
  if (!coversAllMembers(parts) || others.length === 0) return;
  say(`the restored cluster has the members ${members.join(", ")}. ${staysOffText(others)}`);
  const alternative = "do not start what was restored: a node with an empty folder fetches its records from the others";
  say(`if ${others.join(", ")} still run, and you only want to replace a lost disk, ${alternative}`);
}

function staysOffText(nodes: readonly string[]): string {
  const remedy = "take the lines out of the cluster file, or move the data directories away";
  return `${nodes.join(", ")} must stay off, because a folder of another time can bring back its layout: ${remedy}`;
}

/** Puts the new stores in place, and says what became of the old ones. */
function finish(
  plans: readonly Plan[],
  results: readonly CopyCounts[],
  tokens: RestoredTokens,
  fit: Pick<Choice, "missing" | "differences"> & { readonly wholeTransactions: boolean },
  options: RestoreOptions,
): ExitCode {
  const suffix = `.replaced-${new Date().toISOString().replaceAll(":", "-")}`;
  const nodes = plans.map(({ node, time, dataDir, store, note }, index) => {
    const { rows, damaged, gaps } = results[index] as CopyCounts;
    const aside = dataDir + suffix;
    store.finish(aside, note);
    return {
      node,
      time,
      rows: rows - damaged,
      damaged,
      gaps,
      data: dataDir,
      ...(store.hasData && { replaced: aside }),
    };
  });
  for (const [index, { node }] of plans.entries()) sayDamage(node, results[index] as CopyCounts);
  const isComplete = nodes.every(({ damaged, gaps }) => damaged + gaps === 0);
  if (options.json) printJson({ ok: isComplete, nodes, tokens, ...fit });
  else {
    const lines = nodes.map(({ node, time, rows, data }) => [node, time, grouped(rows), data]);
    print(table([["NODE", "BACKUP", "RECORDS", "DATA"], ...lines], [2]));
    for (const { node, replaced } of nodes)
      if (replaced !== undefined) say(`the old data of ${node} are in ${replaced}`);
    sayTokens(tokens);
    say("start the nodes together: each is ready when it has compared its records with the others");
    if (plans.some(({ note }) => note !== undefined))
      say("restore any further nodes to the same time: nodes whose backups do not fit together refuse each other");
  }
  return isComplete ? EXIT.ok : EXIT.failure;
}

function lockedStore(dataDir: string): RestoredStore {
  try {
    const store = new RestoredStore(dataDir);
    if (store.warning !== undefined) say(`warning: ${store.warning}`);
    return store;
  } catch (error) {
    if (error instanceof StorageOpenError) throw failure(error.message);
    throw error;
  }
}

/** The backup from which a node is restored. `named` has all nodes that are to be restored. */
function chosenBackup(
  backups: readonly Backup[],
  node: string,
  named: readonly string[],
  at: string | undefined,
  dir: string,
): Backup {
  const chosen = backupAt(backups, node, at);
  if (chosen !== undefined) return chosen;
  const until = at === undefined ? "" : ` until ${at}`;
  const remedy = `murmur backup DIR --list shows them all; to read further folders, or to restore only some nodes, name them`;
  const members = restoredMembers(partsAt(dir, backups, nodesIn(backups), at));
  const isLater = members.length > 0 && !members.includes(node);
  const later = `. The members of that time were ${members.join(", ")}. ${staysOffText(named.filter((id) => !members.includes(id)))}`;
  throw failure(`${dir} has no backup of ${node}${until}: ${remedy}${isLater ? later : ""}`);
}
