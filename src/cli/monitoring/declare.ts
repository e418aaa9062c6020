/**
 * Declares the commands that show how the cluster is doing, and change nothing.
 */

import type { Command } from "commander";
import { declare, type OnExit, withClusterOptions } from "../options.js";

export function addMonitoringCommands(program: Command, onExit: OnExit): void {
  addHealthCommands(program, onExit);
  addTrafficCommands(program, onExit);
}

function addHealthCommands(program: Command, onExit: OnExit): void {
  const health = declare(
    program,
    "health",
    "ask each node whether it is ready: exit code 0 (all are), 1 (some) or 5 (none responds)",
    ["murmur health", "murmur health --node http://127.0.0.1:8103", "until murmur health; do sleep 1; done"],
  );
  withClusterOptions(health).action(async (options) =>
    onExit(await (await import("./health-info.js")).health(options)),
  );
  const info = declare(
    program,
    "info",
    "show the version, process and data directory of each node, or of one, and whether it can go back a release",
    ["murmur info", "murmur info n2", "murmur info --json | jq '.[].pid'"],
  ).argument("[node]", "the id of a node (default: all nodes)");
  withClusterOptions(info).action(async (node, options) =>
    onExit(await (await import("./health-info.js")).info(node, options)),
  );
  const status = declare(
    program,
    "status",
    "say whether all is well, and show the nodes: exit code 1 unless all are up and ready",
    ["murmur status", "murmur status --node http://127.0.0.1:8103"],
  );
  withClusterOptions(status).action(async (options) => onExit(await (await import("./status.js")).status(options)));
  const jobs = declare(
    program,
    "jobs",
    "show the background jobs of each node: their progress, and their last complete pass",
    ["murmur jobs", "murmur jobs --node http://127.0.0.1:8103 --json"],
  ).option("--all", "also show the jobs that are idle");
  withClusterOptions(jobs).action(async (options) => onExit(await (await import("./jobs.js")).jobs(options)));
}

function addTrafficCommands(program: Command, onExit: OnExit): void {
  const watch = declare(
    program,
    "watch",
    "show load, latency and events of all nodes live, one line per second (for keys, see changes)",
    ["murmur watch", "murmur watch --node http://127.0.0.1:8103", "murmur watch --json --count 10"],
  ).option("--count <lines>", "stop after this many lines of figures (default: at Ctrl-C)");
  withClusterOptions(watch).action(async (options) => onExit(await (await import("./watch.js")).watch(options)));
  const latency = declare(program, "latency", "show how long each node waits for reads from each other node", [
    "murmur latency",
    "murmur latency --node http://127.0.0.1:8103 --json",
  ]);
  withClusterOptions(latency).action(async (options) => onExit(await (await import("./latency.js")).latency(options)));
  const slow = declare(
    program,
    "slow",
    "list the latest slow requests of all nodes, and the replicas that they waited for",
    ["murmur slow", "murmur slow --bucket users --limit 100", "murmur slow --id checkout-17 --json"],
  )
    .option("--bucket <bucket>", "only those for this bucket")
    .option("--id <text>", "only requests with this string in their traceparent, X-Request-Id or Redis client name")
    .option("--limit <count>", "show at most this many (default: 20)");
  withClusterOptions(slow).action(async (options) => onExit(await (await import("./slow.js")).slow(options)));
  const top = declare(program, "top", "show the keys with the most requests, live", [
    "murmur top",
    "murmur top --once --limit 5",
    "murmur top --json | jq -c '.keys[0]'",
  ])
    .option("--once", "print one table and stop (default: a new one every two seconds until Ctrl-C)")
    .option("--limit <count>", "show at most this many keys (default: 20)");
  withClusterOptions(top).action(async (options) => onExit(await (await import("./top.js")).top(options)));
  const conflicts = declare(
    program,
    "conflicts",
    "list lost updates: values that a writer replaced without having read them",
    [
      "murmur conflicts",
      "murmur conflicts --bucket users --limit 100",
      "murmur conflicts --json | jq '.conflicts[].key'",
    ],
  )
    .option("--bucket <bucket>", "only those in this bucket")
    .option("--limit <count>", "show at most this many (default: 20)");
  withClusterOptions(conflicts).action(async (options) =>
    onExit(await (await import("./conflicts.js")).conflicts(options)),
  );
}
