/**
 * Declares the commands that show and change which nodes store what: `murmur ring`, `owners` and `layout`.
 */
import type { Command } from "commander";
import { declare, KEY, type OnExit, withClusterOptions } from "../options.js";

const WEIGHT = "with twice the weight, a node owns twice the partitions";
const WAIT = "wait until the change is complete, and leaving nodes have handed over all their data";
const TIMEOUT = "with --wait: fail after this time, such as 2h; the change continues (default: never)";

const load = () => import("./layout.js");

export function addLayoutCommands(program: Command, onExit: OnExit): void {
  addRingCommands(program, onExit);
  const layout = declare(program, "layout", "add, remove and replace nodes, or change replication, without downtime", [
    "murmur layout add n4 n5",
    "murmur layout plan",
    "murmur layout commit --wait",
  ]).helpCommand(false);
  addStagingCommands(layout, onExit);
  withClusterOptions(
    declare(
      layout,
      "plan",
      "show what each node would gain and lose by the staged changes: exit code 1 if they cannot be applied",
      ["murmur layout plan", "murmur layout plan --from-file"],
    ).option("--from-file", "first stage the nodes, racks and replication of the cluster file, and nothing else"),
  ).action(async (options) => onExit(await (await load()).plan(options)));
  withClusterOptions(
    declare(layout, "commit", "apply the staged changes", [
      "murmur layout commit 482913",
      "murmur layout commit --wait",
    ])
      .argument("[plan]", "the number that layout plan printed; the commit fails if the plan has changed since")
      .option("--wait", WAIT)
      .option("--timeout <duration>", TIMEOUT),
  ).action(async (plan, options) => onExit(await (await load()).commit(plan, options)));
  withClusterOptions(
    declare(layout, "status", "show the members, the progress of a change, and the nodes that it is waiting for", [
      "murmur layout status",
      "murmur layout status --wait --timeout 2h",
    ])
      .option("--wait", WAIT)
      .option("--timeout <duration>", TIMEOUT),
  ).action(async (options) => onExit(await (await load()).status(options)));
  withClusterOptions(
    declare(layout, "cancel", "discard the staged changes, or cancel a running change that is still copying data", [
      "murmur layout cancel",
    ]),
  ).action(async (options) => onExit(await (await load()).cancel(options)));
}

function addRingCommands(program: Command, onExit: OnExit): void {
  const ring = declare(program, "ring", "show how the partitions are spread over the nodes", [
    "murmur ring",
    "murmur ring --partition 17",
  ]).option("--partition <number>", "show the replicas of this partition only");
  withClusterOptions(ring).action(async (options) => onExit(await (await import("./ring.js")).ring(options)));
  const replicas = declare(program, "owners", "show which nodes store a key", ["murmur owners users ada"])
    .argument("<bucket>")
    .addArgument(KEY());
  withClusterOptions(replicas).action(async (bucket, key, options) =>
    onExit(await (await import("./ring.js")).replicas(bucket, key, options)),
  );
}

function addStagingCommands(layout: Command, onExit: OnExit): void {
  const withTraits = (command: Command) =>
    command
      .option("--rack <name>", "its failure domain, such as its host")
      .option("--datacenter <name>", "its datacenter")
      .option("--weight <number>", WEIGHT);
  const add = declare(layout, "add", "stage new members, with the rack and datacenter of their cluster files", [
    "murmur layout add n4 n5",
    "murmur layout add n6 --weight 2",
  ]).argument("<node...>", "ids of running nodes that are waiting to be added");
  withClusterOptions(withTraits(add)).action(async (nodes, options) =>
    onExit(await (await load()).add(nodes, options)),
  );
  const remove = declare(layout, "remove", "stage the removal of members, running or dead", [
    "murmur layout remove n4 n5",
  ]).argument("<node...>", "ids of members");
  withClusterOptions(remove).action(async (nodes, options) => onExit(await (await load()).remove(nodes, options)));
  const replace = declare(layout, "replace", "stage the replacement of a member, running or dead, by a new node", [
    "murmur layout replace n3 n7",
  ])
    .argument("<member>", "the id of the member to replace")
    .argument("<node>", "the id of a running node that is waiting to be added");
  withClusterOptions(withTraits(replace)).action(async (member, node, options) =>
    onExit(await (await load()).replace(member, node, options)),
  );
  const set = declare(layout, "set", "stage a new rack or weight for members, or a new replication factor", [
    "murmur layout set n2 --weight 2",
    "murmur layout set --replication 3",
    "murmur layout set --replication dc1:3,dc2:2 --bucket users",
  ]).argument("[node...]", "ids of members");
  withClusterOptions(
    withTraits(set)
      .option("--replication <replicas>", "a number, or one for each datacenter, such as dc1:3,dc2:2")
      .option(
        "--bucket <bucket>",
        "change the replication of this bucket and all that share it (default: of undeclared buckets)",
      ),
  ).action(async (nodes, options) => onExit(await (await load()).set(nodes, options)));
}
