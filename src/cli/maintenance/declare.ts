/**
 * Declares the commands with which operators stop nodes and keep replicas in sync.
 */
import { Argument, type Command } from "commander";
import { LOG_LEVELS } from "../../core/ports.js";
import { CONFIG, declare, NODE, type OnExit, withClusterOptions } from "../options.js";

export function addMaintenanceCommands(program: Command, onExit: OnExit): void {
  addStoppingCommands(program, onExit);
  addUpkeepCommands(program, onExit);
  addShelfCommands(program, onExit);
}

function addStoppingCommands(program: Command, onExit: OnExit): void {
  const drain = declare(program, "drain", "stop a node gracefully: it finishes its requests, and rejects new ones", [
    "murmur drain n2",
    "murmur ok-to-stop n2 && murmur drain n2",
  ]).argument("<node>", "the id of a node");
  withClusterOptions(drain).action(async (node, options) =>
    onExit(await (await import("./stopping.js")).drain(node, options)),
  );
  const okToStop = declare(
    program,
    "ok-to-stop",
    "check whether nodes can be stopped now: exit code 0 (yes) or 1 (no)",
    ["murmur ok-to-stop n2 && systemctl restart murmur@n2", "murmur ok-to-stop n2 --disk"],
  )
    .argument("<node...>", "ids of nodes, to be stopped at the same time")
    .option(
      "--disk",
      "check that losing their disks would lose no data (default: check that QUORUM requests keep working)",
    );
  withClusterOptions(okToStop).action(async (nodes, options) =>
    onExit(await (await import("./stopping.js")).okToStop(nodes, options)),
  );
  const acceptDataLoss = declare(
    program,
    "accept-data-loss",
    'accept the data loss of replaced disks or records, so that missing keys are "not found" again',
    ["murmur accept-data-loss"],
  );
  withClusterOptions(acceptDataLoss).action(async (options) =>
    onExit(await (await import("./accept-data-loss.js")).acceptDataLoss(options)),
  );
}

function addUpkeepCommands(program: Command, onExit: OnExit): void {
  const logLevel = declare(program, "log-level", "show or set the log level of running nodes", [
    "murmur log-level",
    "murmur log-level debug",
    "murmur log-level info n2",
  ])
    .addArgument(new Argument("[level]", "from most verbose to silent").choices(LOG_LEVELS))
    .argument("[node...]", "ids of nodes (default: all)");
  withClusterOptions(logLevel).action(async (level, nodes, options) =>
    onExit(await (await import("./log-level.js")).logLevel(level, nodes, options)),
  );
  const hints = declare(program, "hints", "list hints: writes that nodes keep for a replica that missed them", [
    "murmur hints",
    "murmur hints --wait --timeout 10s",
    "murmur hints --json",
  ])
    .option("--wait", "wait until all hints kept now are delivered")
    .option(
      "--timeout <duration>",
      "wait at most this long (default: 30s); beyond requestDeadlineMsMax it waits for newer hints too",
    );
  withClusterOptions(hints).action(async (options) => onExit(await (await import("./hints.js")).hints(options)));
  const repair = declare(program, "repair", "check and repair all replicas now, and wait for the result", [
    "murmur repair",
    "murmur repair --check",
    "murmur repair --node http://127.0.0.1:8103 --bucket users",
  ])
    .option("--check", "only report what differs or is corrupt, and repair nothing")
    .option("--bucket <bucket>", "only the records in this bucket");
  withClusterOptions(repair).action(async (options) => onExit(await (await import("./repair.js")).repair(options)));
}

function addShelfCommands(program: Command, onExit: OnExit): void {
  const shelf = declare(
    program,
    "shelf",
    "list, export or discard records that nodes have quarantined on their shelf",
    ["murmur shelf list", "murmur shelf export carts > carts.ndjson", "murmur shelf discard carts"],
  ).helpCommand(false);
  const list = declare(shelf, "list", "count the shelved records of each node and bucket", ["murmur shelf list"]);
  withClusterOptions(list).action(async (options) => onExit(await (await import("./shelf.js")).listShelves(options)));

  declare(shelf, "export", "export the shelved records of a bucket, in a format that murmur import reads", [
    "murmur shelf export carts > carts.ndjson",
    "murmur shelf export carts --output carts.ndjson.gz",
  ])
    .argument("<bucket>")
    .option("--output <file>", "write this file, which appears when it is complete (default: stdout)")
    .option("--resume", "continue where an earlier run with the same --output ended")
    .option("--after <next>", "for stdout: continue after the position that an earlier run has printed")
    .addOption(CONFIG())
    .addOption(NODE())
    .action(async (bucket, options) =>
      onExit(await (await import("../export/export.js")).exportBucket(bucket, { ...options, fromShelf: true })),
    );

  const discard = declare(shelf, "discard", "permanently delete the shelved records of a bucket or of one key", [
    "murmur shelf discard carts",
    "murmur shelf discard carts ada --yes",
  ])
    .argument("<bucket>")
    .argument("[key]")
    .option("--yes", "do not ask for confirmation");
  withClusterOptions(discard).action(async (bucket, key, options) =>
    onExit(await (await import("./shelf.js")).discardShelved(bucket, key, options)),
  );
}
