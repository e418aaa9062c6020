/**
 * Where the commands find the archive of a cluster, and which cluster they read if a folder has several.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { namesIn } from "../../backup/archive/files.js";
import { Reach } from "../../backup/archive/reach.js";
import { backupsFolderOf, type Series, seriesIn } from "../../backup/archive/series.js";
import { errorCode } from "../../machine/storage/errors.js";
import { configPath, loadConfig } from "../connection/cluster.js";
import { usage } from "../exit.js";
import { shown } from "../output/terminal.js";

export interface ArchiveOptions {
  readonly archive?: string | undefined;
  /** The name of a cluster in the archive, or NAME/ID for one of several with that name. */
  readonly source?: string | undefined;
  readonly config?: string;
}

/**
 * The folder that has an archive for each node, or undefined if nothing names one. It is that of the `named` backups, or
 * without them that of the cluster file. `--archive` takes the place of the path that these have.
 */
export function clusterFolderOf(named: Series | undefined, options: ArchiveOptions): string | undefined {
  const { archive, config } = options;
  const { name } = sourceIn(options);
  if (named !== undefined) {
    const backup = named.backups.findLast((each) => each.archive !== undefined) ?? named.backups.at(-1);
    if (backup !== undefined && name !== undefined && name !== backup.cluster)
      throw usage(`--source: the backups in ${named.dir} are of ${shown(backup.cluster)}, not of ${shown(name)}`);
    const root = archive ?? backup?.archive;
    return backup && root && join(root, backup.cluster);
  }

  const file = loadConfig(configPath(config));
  const root = archive ?? file.archive?.folder;
  if (root === undefined) return undefined;
  if (name === undefined) return join(root, archive === undefined ? file.cluster : onlyClusterIn(root, file.cluster));
  if (namesIn(root).includes(name)) return join(root, name);
  throw usage(`--source: ${root} has no cluster ${shown(name)}; it has ${listed(clustersIn(root))}`);
}

/** What the folder has of the cluster that the options name. */
export function reachIn(clusterFolder: string, named: Series | undefined, options: ArchiveOptions): Reach {
  const { id } = sourceIn(options);
  const reach = new Reach(clusterFolder, named, id);
  const ids = [...new Set(reach.clusterIds.values())];
  if (id === undefined || ids.includes(id)) return reach;
  throw usage(`--source: ${clusterFolder} has no cluster with the id ${shown(id)}; it has ${listed(ids)}`);
}

/** The setting `keep` of the cluster that writes this folder, if the cluster file is that cluster's. */
export function keepMsOf(cluster: string, { config }: ArchiveOptions): number | undefined {
  const file = loadConfig(configPath(config));
  return file.cluster === cluster ? file.archive?.keepMs : undefined;
}

function sourceIn({ source }: ArchiveOptions): {
  readonly name?: string | undefined;
  readonly id?: string | undefined;
} {
  if (source === undefined) return {};
  const [, name, id] = /^([^/]+)(?:\/([^/]+))?$/.exec(source) ?? [];
  if (name !== undefined) return { name, id };
  throw usage(`--source: expected the name of a cluster, or NAME/ID, found ${JSON.stringify(source)}`);
}

/** The cluster that `--archive` means without `--source`. `own` is the name in the cluster file. */
function onlyClusterIn(root: string, own: string): string {
  const remedy = "name the one to read with --source";
  const others = clustersIn(root).filter((name) => name !== own);
  if (!existsSync(join(root, own))) {
    // An export needs no cluster file, and a copy of a cluster has another name.
    if (others.length > 1) throw usage(`--archive: ${root} has the clusters ${listed(others)}; ${remedy}`);
    return others[0] ?? own;
  }

  // A restored copy keeps the id of its original, and its operator may mean either of the two.
  const ids = others.length === 0 ? [] : clusterIdsIn(join(root, own));
  const related = others.filter((name) => clusterIdsIn(join(root, name)).some((id) => ids.includes(id)));
  if (related.length === 0) return own;
  const clusters = listed([own, ...related]);
  throw usage(`--archive: ${root} has the clusters ${clusters}, of which one was restored from another; ${remedy}`);
}

function clustersIn(root: string): string[] {
  const hasOwnBackups = (folder: string) =>
    unlessForbidden(() => namesIn(folder)).some((node) => existsSync(backupsFolderOf(join(folder, node))));
  return unlessForbidden(() => namesIn(root)).filter((name) => hasOwnBackups(join(root, name)));
}

function clusterIdsIn(folder: string): string[] {
  const series = unlessForbidden(() => namesIn(folder).flatMap((node) => seriesIn(join(folder, node), () => {})));
  return series.flatMap(({ backups }) => backups.flatMap(({ own }) => own?.clusterId ?? []));
}

/** A shared volume has folders that only others may read, such as `lost+found` and their own clusters. */
function unlessForbidden<Item>(read: () => Item[]): Item[] {
  try {
    return read();
  } catch (error) {
    if (["EACCES", "EPERM"].includes(errorCode(error))) return [];
    throw error;
  }
}

function listed(names: readonly string[]): string {
  return names.toSorted().map(shown).join(", ") || "none that can be read";
}
