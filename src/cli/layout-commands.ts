/**
 * The commands that change the cluster: its members, its replication and its buckets. And its log, which has the changes.
 */
import type { Command } from "commander";
import { declare, type OnExit, withClusterOptions } from "./options.js";

const WEIGHT = "with twice the weight, a node owns twice the partitions";
const WAIT = "return when the change is done, and those who leave have handed everything over";
const TIMEOUT = "with --wait: fail after this time, such as 2h; the change goes on (default: never)";

const load = () => import("./layout/layout.js");

export function addLayoutCommands(program: Command, onExit: OnExit): void {
  const layout = declare(program, "layout", "add, remove and replace nodes, or change replication, while it serves", [
    "murmur layout add n4 n5",
    "murmur layout plan",
    "murmur layout commit --wait",
  ]).helpCommand(false);
  addStagingCommands(layout, onExit);
  withClusterOptions(
    declare(layout, "plan", "show who gains and loses what by the staged changes: exit code 1 if they cannot be made", [
      "murmur layout plan",
      "murmur layout plan --from-file",
    ]).option("--from-file", "first stage the nodes, racks and replication of the cluster file, and nothing else"),
  ).action(async (options) => onExit(await (await load()).plan(options)));
  withClusterOptions(
    declare(layout, "commit", "make the staged changes", ["murmur layout commit 482913", "murmur layout commit --wait"])
      .argument("[plan]", "the number that plan has printed: refuse if the plan is another by now")
      .option("--wait", WAIT)
      .option("--timeout <duration>", TIMEOUT),
  ).action(async (plan, options) => onExit(await (await load()).commit(plan, options)));
  withClusterOptions(
    declare(layout, "status", "show the members, how far a change has come, and whom it waits for", [
      "murmur layout status",
      "murmur layout status --wait --timeout 2h",
    ])
      .option("--wait", WAIT)
      .option("--timeout <duration>", TIMEOUT),
  ).action(async (options) => onExit(await (await load()).status(options)));
  withClusterOptions(
    declare(layout, "cancel", "drop what is staged, or cancel the change under way while it still copies", [
      "murmur layout cancel",
    ]),
  ).action(async (options) => onExit(await (await load()).cancel(options)));
  addLogCommands(program, onExit);
  addBucketCommands(program, onExit);
}

function addStagingCommands(layout: Command, onExit: OnExit): void {
  const withTraits = (command: Command) =>
    command
      .option("--rack <name>", "what fails together, such as its host")
      .option("--datacenter <name>", "its datacenter")
      .option("--weight <number>", WEIGHT);
  const add = declare(layout, "add", "stage new members, with the rack and datacenter of their cluster files", [
    "murmur layout add n4 n5",
    "murmur layout add n6 --weight 2",
  ]).argument("<node...>", "ids of nodes that run, and wait to be added");
  withClusterOptions(withTraits(add)).action(async (nodes, options) =>
    onExit(await (await load()).add(nodes, options)),
  );
  const remove = declare(layout, "remove", "stage that members leave, running or dead", [
    "murmur layout remove n4 n5",
  ]).argument("<node...>", "ids of members");
  withClusterOptions(remove).action(async (nodes, options) => onExit(await (await load()).remove(nodes, options)));
  const replace = declare(layout, "replace", "stage that a new node takes the place of a member, running or dead", [
    "murmur layout replace n3 n7",
  ])
    .argument("<member>", "the id of the one that leaves")
    .argument("<node>", "the id of a node that runs, and waits to be added");
  withClusterOptions(withTraits(replace)).action(async (member, node, options) =>
    onExit(await (await load()).replace(member, node, options)),
  );
  const set = declare(layout, "set", "stage another rack or weight for members, or another replication", [
    "murmur layout set n2 --weight 2",
    "murmur layout set --replication 3",
    "murmur layout set --replication dc1:3,dc2:2 --bucket users",
  ]).argument("[node...]", "ids of members");
  withClusterOptions(
    withTraits(set)
      .option("--replication <replicas>", "a number, or one for each datacenter, such as dc1:3,dc2:2")
      .option("--bucket <bucket>", "the replication of this bucket and those that share it (default: of the defaults)"),
  ).action(async (nodes, options) => onExit(await (await load()).set(nodes, options)));
}

function addLogCommands(program: Command, onExit: OnExit): void {
  const log = declare(program, "log", "show what was done to the cluster, when and by whom", [
    "murmur log",
    "murmur log --limit 5 --json",
  ]).helpCommand(false);
  const show = declare(log, "show", "show the newest entries; the same as murmur log", ["murmur log show"], true);
  withClusterOptions(show.option("--limit <count>", "show at most this many (default: 50)")).action(async (options) =>
    onExit(await (await import("./layout/cluster-log.js")).showLog(options)),
  );
  withClusterOptions(
    declare(log, "recover", "begin a new log when most of its voters are lost for good; refuses while they answer", [
      "murmur log recover",
    ]),
  ).action(async (options) => onExit(await (await import("./layout/cluster-log.js")).recover(options)));
}

function addBucketCommands(program: Command, onExit: OnExit): void {
  const bucket = declare(program, "bucket", "create a bucket while the cluster runs", [
    "murmur bucket create orders --type set",
  ]).helpCommand(false);
  const create = declare(bucket, "create", "create a bucket, with the settings that cluster.yaml has for buckets", [
    "murmur bucket create orders --type set",
    "murmur bucket create locks --writes agreed",
    "murmur bucket create sessions --ttl 30m --read ONE --write ONE",
  ])
    .argument("<name>")
    .option("--type <type>", "register (the default), siblings, counter, set, map, row or redis")
    .option("--cells <type>", "in a row bucket: the type of its cells")
    .option("--writes <how>", "agreed: a majority agrees on each write, for compare-and-set and locks")
    .option("--replication <replicas>", "a number, or such as dc1:3,dc2:2 (default: that of the defaults)")
    .option("--read <level>", "the default level of reads")
    .option("--write <level>", "the default level of writes")
    .option("--ttl <duration>", "how long values live, such as 60s")
    .option("--coalesce <duration>", "for counters: how long increments wait for others, such as 5ms")
    .option("--client-stamps", "for registers: clients may set the timestamps of their writes");
  withClusterOptions(create).action(async (name, options) =>
    onExit(await (await import("./layout/cluster-log.js")).createBucket(name, options)),
  );
}
