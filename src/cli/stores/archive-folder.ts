/**
 * Where the commands find the archive of a cluster, and which cluster they read if a folder has several.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { namesIn } from "../../backup/archive/files.js";
import { Reach } from "../../backup/archive/reach.js";
import { backupsFolderOf, type Series, seriesIn } from "../../backup/archive/series.js";
import type { Backup } from "../../backup/backup-folder.js";
import { archiveRootOf, archiveRootsOf } from "../../core/config/archive.js";
import type { NodeId } from "../../core/ports.js";
import { errorCode } from "../../machine/storage/errors.js";
import { configPath, loadConfig } from "../connection/cluster.js";
import { usage } from "../exit.js";
import { shown } from "../output/terminal.js";

export interface ArchiveOptions {
  readonly archive?: readonly string[] | undefined;
  /** The name of a cluster in the archive, or NAME/ID for one of several with that name. */
  readonly source?: string | undefined;
  readonly config?: string;
}

/**
 * The folders that have an archive for each node, which are several if each datacenter has its own. They are those of the
 * `named` backups, or without them those of the cluster file. `--archive` takes the place of the paths that these have.
 */
export function clusterFoldersOf(named: Series | undefined, options: ArchiveOptions): string[] {
  const { archive, config } = options;
  const { name } = sourceIn(options);
  if (named !== undefined) {
    const backup = named.backups.findLast((each) => rootsIn(each).length > 0) ?? named.backups.at(-1);
    if (backup !== undefined && name !== undefined && name !== backup.cluster)
      throw usage(`--source: the backups in ${named.dir} are of ${shown(backup.cluster)}, not of ${shown(name)}`);
    return backup === undefined ? [] : (archive ?? rootsIn(backup)).map((root) => join(root, backup.cluster));
  }

  const file = loadConfig(configPath(config));
  const roots = archive ?? archiveRootsOf(file.archive);
  const [root] = roots;
  if (root === undefined) return [];
  if (name !== undefined && !roots.some((each) => namesIn(each).includes(name)))
    throw usage(`--source: ${root} has no cluster ${shown(name)}; it has ${listed(clustersIn(root))}`);
  const cluster = name ?? (archive === undefined ? file.cluster : onlyClusterIn(root, file.cluster));
  return roots.map((each) => join(each, cluster));
}

function rootsIn({ archive, archives }: Backup): readonly string[] {
  return archives ?? (archive === undefined ? [] : [archive]);
}

/**
 * The nodes of the datacenters that have folders of their own, of which nothing is here. Those with one of the `wanted`
 * nodes are not among them, since their files are needed.
 */
export function nodesElsewhere(reach: Reach, { config }: ArchiveOptions, wanted: readonly NodeId[] = []): NodeId[] {
  const { archive, nodes } = loadConfig(configPath(config));
  if (typeof archive?.folder !== "object") return [];
  const here = nodes.filter(({ id }) => reach.nodeFolders.has(id) || wanted.includes(id));
  const roots = here.map(({ id }) => archiveRootOf(archive, nodes, id));
  return nodes.flatMap(({ id }) => (here.length === 0 || roots.includes(archiveRootOf(archive, nodes, id)) ? [] : id));
}

/** What the folders have of the cluster that the options name. */
export function reachIn(clusterFolders: readonly string[], named: Series | undefined, options: ArchiveOptions): Reach {
  const { id } = sourceIn(options);
  const reach = new Reach(clusterFolders, named, id);
  const ids = [...new Set(reach.clusterIds.values())];
  if (id === undefined || ids.includes(id)) return reach;
  throw usage(`--source: ${reach.clusterFolder} has no cluster with the id ${shown(id)}; it has ${listed(ids)}`);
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
