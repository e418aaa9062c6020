/**
 * Declares the commands that run nodes: `murmur up` and `murmur node`.
 */
import type { Command } from "commander";
import { CONFIG, DATA, declare, JSON_OUT, type OnExit } from "../options.js";

export function addRunCommands(program: Command, onExit: OnExit): void {
  declare(program, "up", "start all nodes of the cluster on this machine, one process each", [
    "murmur up",
    "murmur up --data /tmp/murmur",
  ])
    .addOption(CONFIG())
    .addOption(DATA())
    .option("--playground <port>", "the port of the playground, on loopback (default: 8100; none with --json)")
    .option("--no-playground", "start the nodes alone")
    .addOption(JSON_OUT())
    .action(async (options) => onExit(await (await import("./up.js")).up(options)));
  declare(program, "node", "run one node in the foreground", ["murmur node n1 --config /etc/murmur/cluster.yaml"])
    .argument("<id>", "the id of a node in the cluster file")
    .addOption(CONFIG())
    .addOption(DATA())
    .option(
      "--new-cluster",
      "for the first start of a new cluster: be ready before the other nodes are up; ignored once the node has data",
    )
    .addOption(JSON_OUT())
    .action(async (id, options) => (await import("./node.js")).node(id, options));
}
