/**
 * The commands of operators, with their arguments, options and help texts.
 */

import { Argument, type Command } from "commander";
import { LOG_LEVELS } from "../core/ports.js";
import { CONFIG, DATA, declare, JSON_OUT, KEY, NODE, type OnExit } from "./options.js";

export function addHealthCommands(program: Command, onExit: OnExit): void {
  declare(program, "health", "ask each node whether it is ready: exit code 0 (all are), 1 (some) or 5 (none answers)", [
    "murmur health",
    "murmur health --node http://127.0.0.1:8103",
    "until murmur health; do sleep 1; done",
  ])
    .addOption(CONFIG())
    .addOption(NODE())
    .addOption(JSON_OUT())
    .action(async (options) => onExit(await (await import("./commands/health-info.js")).health(options)));
  declare(program, "info", "show version, uptime, process, memory and data folder of each node, or of one", [
    "murmur info",
    "murmur info n2",
    "murmur info --json | jq '.[].pid'",
  ])
    .argument("[node]", "the id of a node (default: all nodes)")
    .addOption(CONFIG())
    .addOption(NODE())
    .addOption(JSON_OUT())
    .action(async (node, options) => onExit(await (await import("./commands/health-info.js")).info(node, options)));
  declare(program, "status", "say whether all is well, and show the nodes: exit code 1 unless all are up and ready", [
    "murmur status",
    "murmur status --node http://127.0.0.1:8103",
  ])
    .addOption(CONFIG())
    .addOption(NODE())
    .addOption(JSON_OUT())
    .action(async (options) => onExit(await (await import("./commands/status.js")).status(options)));
}

export function addClusterCommands(program: Command, onExit: OnExit): void {
  declare(program, "watch", "show load, latency and events of all nodes live, one line a second", [
    "murmur watch",
    "murmur watch --node http://127.0.0.1:8103",
    "murmur watch --json --count 10",
  ])
    .option("--count <lines>", "stop after this many lines of figures (default: at Ctrl-C)")
    .addOption(CONFIG())
    .addOption(NODE())
    .addOption(JSON_OUT())
    .action(async (options) => onExit(await (await import("./commands/watch.js")).watch(options)));
  declare(program, "latency", "show how long each node waits for reads from each other node", [
    "murmur latency",
    "murmur latency --node http://127.0.0.1:8103 --json",
  ])
    .addOption(CONFIG())
    .addOption(NODE())
    .addOption(JSON_OUT())
    .action(async (options) => onExit(await (await import("./commands/latency.js")).latency(options)));
  declare(program, "top", "show the keys with the most requests, live", [
    "murmur top",
    "murmur top --once --limit 5",
    "murmur top --json | jq -c '.keys[0]'",
  ])
    .option("--once", "print one table and stop (default: a new one every two seconds until Ctrl-C)")
    .option("--limit <count>", "show at most this many keys (default: 20)")
    .addOption(CONFIG())
    .addOption(NODE())
    .addOption(JSON_OUT())
    .action(async (options) => onExit(await (await import("./commands/top.js")).top(options)));
  declare(program, "conflicts", "list lost updates: values that a writer replaced without having read them", [
    "murmur conflicts",
    "murmur conflicts --bucket users --limit 100",
    "murmur conflicts --json | jq '.conflicts[].key'",
  ])
    .option("--bucket <bucket>", "only those in this bucket")
    .option("--limit <count>", "show at most this many (default: 20)")
    .addOption(CONFIG())
    .addOption(NODE())
    .addOption(JSON_OUT())
    .action(async (options) => onExit(await (await import("./commands/conflicts.js")).conflicts(options)));
  addDiskCommands(program, onExit);
  addUpkeepCommands(program, onExit);
  declare(program, "ring", "show how the partitions are spread over the nodes", [
    "murmur ring",
    "murmur ring --partition 17",
  ])
    .option("--partition <number>", "show the owners of this partition only")
    .addOption(CONFIG())
    .addOption(NODE())
    .addOption(JSON_OUT())
    .action(async (options) => onExit(await (await import("./commands/status.js")).ring(options)));
  declare(program, "owners", "show which nodes store a key", ["murmur owners users ada"])
    .argument("<bucket>")
    .addArgument(KEY())
    .addOption(CONFIG())
    .addOption(NODE())
    .addOption(JSON_OUT())
    .action(async (bucket, key, options) =>
      onExit(await (await import("./commands/status.js")).owners(bucket, key, options)),
    );
}

function addDiskCommands(program: Command, onExit: OnExit): void {
  declare(program, "drain", "stop a node in order: it finishes its requests, and refuses new ones", [
    "murmur drain n2",
    "murmur ok-to-stop n2 && murmur drain n2",
  ])
    .argument("<node>", "the id of a node")
    .addOption(CONFIG())
    .addOption(NODE())
    .addOption(JSON_OUT())
    .action(async (node, options) => onExit(await (await import("./commands/stopping.js")).drain(node, options)));
  declare(program, "ok-to-stop", "check whether nodes can be stopped now: exit code 0 (yes) or 1 (no)", [
    "murmur ok-to-stop n2 && systemctl restart murmur@n2",
    "murmur ok-to-stop n2 --disk",
  ])
    .argument("<node...>", "ids of nodes, to be stopped at the same time")
    .option("--disk", "check that no data are lost with their disks (default: that QUORUM requests go on)")
    .addOption(CONFIG())
    .addOption(NODE())
    .addOption(JSON_OUT())
    .action(async (nodes, options) => onExit(await (await import("./commands/stopping.js")).okToStop(nodes, options)));
  declare(
    program,
    "accept-data-loss",
    'accept the data loss of replaced disks, so that missing keys are "not found" again',
    ["murmur accept-data-loss"],
  )
    .addOption(CONFIG())
    .addOption(NODE())
    .addOption(JSON_OUT())
    .action(async (options) => onExit(await (await import("./commands/accept-data-loss.js")).acceptDataLoss(options)));
}

function addUpkeepCommands(program: Command, onExit: OnExit): void {
  declare(program, "log-level", "show or set what nodes log, while they run", [
    "murmur log-level",
    "murmur log-level debug",
    "murmur log-level info n2",
  ])
    .addArgument(new Argument("[level]", "from the most lines to none").choices(LOG_LEVELS))
    .argument("[node...]", "ids of nodes (default: all)")
    .addOption(CONFIG())
    .addOption(NODE())
    .addOption(JSON_OUT())
    .action(async (level, nodes, options) =>
      onExit(await (await import("./commands/health-info.js")).logLevel(level, nodes, options)),
    );
  declare(program, "hints", "list hints: writes that nodes keep for a replica that missed them", [
    "murmur hints",
    "murmur hints --wait --timeout 10s",
    "murmur hints --json",
  ])
    .option("--wait", "wait until all hints kept now are delivered")
    .option(
      "--timeout <duration>",
      "wait at most this long (default: 30s); beyond requestDeadlineMsMax it waits for newer hints too",
    )
    .addOption(CONFIG())
    .addOption(NODE())
    .addOption(JSON_OUT())
    .action(async (options) => onExit(await (await import("./commands/hints.js")).hints(options)));
  declare(program, "repair", "check and repair all replicas now, and wait for the result", [
    "murmur repair",
    "murmur repair --check",
    "murmur repair --node http://127.0.0.1:8103 --bucket users",
  ])
    .option("--check", "only report what differs or is damaged, and repair nothing")
    .option("--bucket <bucket>", "only the rows in this bucket")
    .addOption(CONFIG())
    .addOption(NODE())
    .addOption(JSON_OUT())
    .action(async (options) => onExit(await (await import("./commands/repair.js")).repair(options)));
}

export function addBackupCommands(program: Command, onExit: OnExit): void {
  declare(program, "backup", "back up the nodes on this machine, while they run; later backups store only changes", [
    "murmur backup /backup/shop",
    "murmur backup /backup/shop --list",
  ])
    .argument("<dir>", "the folder of all backups of this cluster")
    .argument("[node...]", "ids of nodes (default: those of this machine)")
    .option("--list", "list the backups in the folder, and make none")
    .option("--timeout <duration>", "wait at most this long for other backups into the folder (default: 6h)")
    .addOption(CONFIG())
    .addOption(DATA())
    .addOption(JSON_OUT())
    .action(async (dir, nodes, options) =>
      onExit(await (await import("./commands/backup.js")).backup(dir, nodes, options)),
    );
  declare(program, "buckets", "show the rows and the size of each bucket on this machine", [
    "murmur buckets",
    "murmur buckets n1 --json",
  ])
    .argument("[node...]", "ids of nodes (default: those of this machine)")
    .addOption(CONFIG())
    .addOption(DATA())
    .addOption(JSON_OUT())
    .action(async (nodes, options) => onExit((await import("./commands/buckets.js")).buckets(nodes, options)));
  declare(program, "restore", "write the data of stopped nodes anew from a backup", [
    "murmur restore /backup/shop",
    "murmur restore /backup/shop --at 2026-12-20T13:57 --replace",
  ])
    .argument("<dir>", "the folder of the backups")
    .argument("[node...]", "ids of nodes (default: all of the cluster file)")
    .option("--at <time>", "the last backup until this time in UTC (default: the newest)")
    .option("--replace", "move data that are there aside, and say where (default: refuse)")
    .option("--force", "restore although the layout changed between the nodes' backups, and rows may be missing")
    .addOption(CONFIG())
    .addOption(DATA())
    .addOption(JSON_OUT())
    .action(async (dir, nodes, options) =>
      onExit(await (await import("./commands/restore.js")).restore(dir, nodes, options)),
    );
  declare(program, "upgrade-store", "copy the data of stopped nodes into the newest storage format", [
    "murmur upgrade-store n1",
    "murmur upgrade-store n1 --data /var/lib/murmur",
  ])
    .argument("[node...]", "ids of nodes (default: those of this machine)")
    .addOption(CONFIG())
    .addOption(DATA())
    .addOption(JSON_OUT())
    .action(async (nodes, options) =>
      onExit((await import("./commands/upgrade-store.js")).upgradeStores(nodes, options)),
    );
}
