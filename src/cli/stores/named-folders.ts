/**
 * The folders of backups that a command names. Each host may have its own, and a cluster may begin new ones each month.
 *
 * They are read where they lie, as one series. Backups of different folders may have the same name, so a name tells a
 * backup only together with a node.
 */
import { dirname, resolve } from "node:path";
import type { Series } from "../../backup/archive/series.js";
import { type Backup, backupsIn, filesOf, type NodeBackup } from "../../backup/backup-folder.js";
import type { Part } from "../../backup/backup-parts.js";
import { NAME } from "../../cluster-file/schema.js";
import { clusterIdOf } from "../../core/cluster-log/founding.js";
import { failure } from "../exit.js";
import { shown } from "../output/terminal.js";
import { nodesNamed, type StoreOptions, withRemedy } from "./backup.js";
import { backupOfPart } from "./backup-fit.js";

/** Each backup of the result has the paths of its files, and `dir` only names the folders in messages. */
export function backupsInFolders(dirs: readonly string[] = []): Series | undefined {
  const distinct = [...new Map(dirs.map((dir) => [resolve(dir), dir])).values()];
  const folders = distinct.map((dir) => ({ dir, backups: withRemedy(dir, () => backupsIn(dir)) }));
  const [first] = folders;
  if (first === undefined) return undefined;
  if (folders.length > 1) for (const folder of folders) checkFits(folder, first);

  const backups = folders.flatMap(({ dir, backups }) => backups.map((backup) => withFiles(dir, backup)));
  const dir = folders.length === 1 ? first.dir : `the set of folders ${distinct.join(", ")}`;
  return { dir, backups: backups.sort((a, b) => a.time.localeCompare(b.time)) };
}

/** A mistyped name, or a volume that is not mounted, must not pass for a host that has no backups. */
function checkFits({ dir, backups }: Series, first: Series): void {
  const [cluster, expected] = [backups, first.backups].map((each) => each.at(-1)?.cluster);
  if (cluster === undefined) throw failure(`${dir} has no backup: name only folders that murmur backup has written`);
  if (expected === undefined || cluster === expected) return;
  const clusters = `${first.dir} has backups of the cluster ${shown(expected)}, and ${dir} of ${shown(cluster)}`;
  throw failure(`${clusters}: name the folders of one cluster`);
}

function withFiles(dir: string, backup: Backup): Backup {
  const nodes = Object.entries(backup.nodes).map(([node, each]) => [
    node,
    { ...each, files: filesOf(dir, node, each) },
  ]);
  return { ...backup, nodes: Object.fromEntries(nodes) };
}

/**
 * Says so if parts of different folders are of different clusters with one name. Within a folder that is no flaw, because
 * the nodes of a new cluster may differ in its id for a moment.
 */
export function otherClustersIn(parts: readonly Part[], backups: readonly Backup[]): string[] {
  const found = parts.flatMap((part) => {
    const [file] = (backupOfPart(backups, part).nodes[part.node] as NodeBackup).files ?? [];
    if (file === undefined || part.record === undefined) return [];
    return { folder: dirname(dirname(file)), id: clusterIdOf(part.record.state) };
  });
  const [first] = found;
  const other = found.find(({ folder, id }) => folder !== first?.folder && id !== first?.id);
  if (first === undefined || other === undefined) return [];
  return [`the backups in ${first.folder} and ${other.folder} are of different clusters with the same name`];
}

/**
 * Divides the words of a command into folders and nodes. A word is a folder if it is a path, or if backups lie there. But
 * after the first word, the id of a node means that node. The first word is a folder anyway, unless that `mayBeLeftOut`.
 */
export function foldersAndNodes(
  words: readonly string[],
  { mayBeLeftOut }: { readonly mayBeLeftOut: boolean },
  options: StoreOptions,
): [dirs: string[], ids: string[]] {
  const isNode = (word: string) => nodesNamed([], options).nodes.includes(word);
  const hasBackups = (word: string) => withRemedy(word, () => backupsIn(word)).length > 0;
  const isFolder = (word: string, index: number) => {
    if (!NAME.test(word)) return true;
    return index === 0 ? !mayBeLeftOut || !isNode(word) || hasBackups(word) : hasBackups(word) && !isNode(word);
  };
  return [words.filter(isFolder), words.filter((word, index) => !isFolder(word, index))];
}
