/**
 * Declares the commands that work on the stores of this machine: `murmur backup`, `archive init`,
 * `buckets`, `restore` and `upgrade-store`.
 */
import type { Command } from "commander";
import {
  ALLOW_INCONSISTENT,
  ARCHIVE,
  AS_OF,
  CONFIG,
  DATA,
  declare,
  JSON_OUT,
  type OnExit,
  SOURCE,
  TOKEN_FILE,
} from "../options.js";

export function addStoreCommands(program: Command, onExit: OnExit): void {
  declare(program, "backup", "back up the nodes on this machine, while they run; later backups store only changes", [
    "murmur backup /backup/shop",
    "murmur backup /backup/shop --list",
    "murmur backup --list",
  ])
    .argument("[dir]", "the directory of all backups of this cluster; without it, --list shows the nodes' own backups")
    .argument("[node...]", "ids of nodes (default: those of this machine)")
    .option("--list", "only list the backups in one or more directories, and the periods that can be restored")
    .addOption(ARCHIVE())
    .addOption(SOURCE())
    .option("--timeout <duration>", "wait at most this long for other backups into the directory (default: 6h)")
    .option(
      "--together",
      "for a backup that all hosts start now: pause transactions until each host has opened its snapshots",
    )
    .addOption(TOKEN_FILE())
    .addOption(CONFIG())
    .addOption(DATA())
    .addOption(JSON_OUT())
    .action(async (dir, nodes, options) => {
      if (options.list) onExit((await import("./backup-list.js")).listBackups(wordsOf(dir, nodes), options));
      else onExit(await (await import("./backup.js")).backup(dir, nodes, options));
    });
  addArchiveCommand(program, onExit);
  declare(
    program,
    "buckets",
    "show the number of records and the size of each bucket on this machine (for settings, see bucket list)",
    ["murmur buckets", "murmur buckets n1 --json"],
  )
    .argument("[node...]", "ids of nodes (default: those of this machine)")
    .addOption(CONFIG())
    .addOption(DATA())
    .addOption(JSON_OUT())
    .action(async (nodes, options) => onExit((await import("./buckets.js")).buckets(nodes, options)));
  declare(program, "restore", "restore the data of stopped nodes from a backup", [
    "murmur restore /backup/shop",
    "murmur restore /backup/shop --at 2026-12-20T13:57 --replace",
    "murmur restore /mnt/a/shop /mnt/b/shop /mnt/c/shop n1",
    "murmur restore --as-of latest --replace",
  ])
    .argument(
      "[dir]",
      "one or more backup directories; with --as-of they are optional, and the nodes' own backups are used",
    )
    .argument("[node...]", "ids of nodes (default: all of the cluster file)")
    .option("--at <time>", "use the last backup up to this time in UTC (default: the newest)")
    .addOption(AS_OF())
    .addOption(ARCHIVE())
    .addOption(SOURCE())
    .option("--replace", "move existing data aside, and print where it is (default: fail if there is any)")
    .option("--force", "restore even if records may be missing because the layout has changed or the archive has gaps")
    .addOption(ALLOW_INCONSISTENT())
    .addOption(CONFIG())
    .addOption(DATA())
    .addOption(JSON_OUT())
    .action(async (dir, nodes, options) =>
      onExit(await (await import("./restore.js")).restore(wordsOf(dir, nodes), options)),
    );
  declare(
    program,
    "upgrade-store",
    "fold the redo logs of stopped nodes, and copy older stores into the newest format",
    ["murmur upgrade-store n1", "murmur upgrade-store n1 --data /var/lib/murmur"],
  )
    .argument("[node...]", "ids of nodes (default: those of this machine)")
    .addOption(CONFIG())
    .addOption(DATA())
    .addOption(JSON_OUT())
    .action(async (nodes, options) => onExit((await import("./upgrade-store.js")).upgradeStores(nodes, options)));
}

/** Further directories may stand among the nodes, so the commands divide these words themselves. */
function wordsOf(dir: string | undefined, nodes: readonly string[]): string[] {
  return dir === undefined ? [] : [dir, ...nodes];
}

function addArchiveCommand(program: Command, onExit: OnExit): void {
  const archive = declare(program, "archive", "set up the archive for restores to a point in time", [
    "murmur archive init",
  ]).helpCommand(false);
  declare(archive, "init", "create the archive's directory on its mounted volume, so that the nodes write there", [
    "murmur archive init",
    "murmur archive init --if-new --data /data",
  ])
    .option("--datacenter <name>", "the datacenter of this machine, if each has its own directory")
    .option("--if-new", "for start scripts: do nothing if a node has data on this machine, or if there is no archive")
    .addOption(CONFIG())
    .addOption(DATA())
    .addOption(JSON_OUT())
    .action(async (options) => onExit((await import("./archive-init.js")).initArchive(options)));
}
