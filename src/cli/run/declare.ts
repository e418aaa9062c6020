/**
 * Declares the commands that run nodes: `murmur up` and `murmur node`.
 */
import type { Command } from "commander";
import { usage } from "../exit.js";
import { CONFIG, DATA, declare, JSON_OUT, type OnExit } from "../options.js";
import { asTyped } from "../output/terminal.js";

export function addRunCommands(program: Command, onExit: OnExit): void {
  declare(program, "up", "start all nodes of the cluster on this machine, one process each", [
    "murmur up",
    "murmur up --data /tmp/murmur",
  ])
    .addOption(CONFIG())
    .addOption(DATA())
    .option("--playground <port>", "the port of the playground, on loopback (default: 8100; none with --json)")
    .option("--no-playground", "start only the nodes")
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
  addSignpost(program, "start", [
    "murmur up         # starts all nodes of the cluster file on this machine",
    "murmur node n1    # starts one of them",
  ]);
  addSignpost(program, "stop", [
    "Ctrl-C            # stops what murmur up or murmur node runs, in its terminal",
    "murmur drain n1   # stops one node gracefully, from anywhere",
  ]);
}

/** Gives advice for a word that other programs have as a command, and that could mean several of ours. */
function addSignpost(program: Command, name: string, ways: readonly string[]): void {
  const advice = `there is no command "${name}"; use one of these:\n${ways.join("\n")}`;
  program
    .command(name, { hidden: true })
    .helpOption(false)
    .configureHelp({ formatHelp: () => `${asTyped(advice)}\n` })
    .allowUnknownOption()
    .allowExcessArguments()
    .action(() => {
      throw usage(asTyped(advice));
    });
}
