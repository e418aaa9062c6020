/**
 * Declares `murmur bucket create`, `set` and `clear`.
 */
import type { Command } from "commander";
import { declare, type OnExit, withClusterOptions } from "../options.js";

export function addBucketCommands(program: Command, onExit: OnExit): void {
  const bucket = declare(program, "bucket", "create a bucket, switch its feed or empty it, while the cluster runs", [
    "murmur bucket create orders --type set",
    "murmur bucket set orders --feed on",
    "murmur bucket clear sessions",
  ]).helpCommand(false);
  const create = declare(bucket, "create", "create a bucket, with the settings that cluster.yaml has for buckets", [
    "murmur bucket create orders --type set",
    "murmur bucket create locks --writes agreed",
    "murmur bucket create sessions --ttl 30m --read ONE --write ONE",
  ])
    .argument("<name>")
    .option("--type <type>", "register (the default), siblings, counter, set, map, row or redis")
    .option("--cells <type>", "in a row bucket: the type of its cells")
    .option("--writes <how>", "agreed: each write is decided by consensus (Paxos), for compare-and-set and locks")
    .option("--replication <replicas>", "a number, or such as dc1:3,dc2:2 (default: that of the defaults)")
    .option("--read <level>", "the default consistency level of reads (default: it follows the cluster's)")
    .option("--write <level>", "the default consistency level of writes (default: it follows the cluster's)")
    .option("--ttl <duration>", "how long values live, such as 60s")
    .option("--coalesce <duration>", "for counters: how long increments wait for others, such as 5ms")
    .option("--client-stamps", "for registers: clients may set the timestamps of their writes")
    .option("--feed", "give the bucket a feed of its changes");
  withClusterOptions(create).action(async (name, options) =>
    onExit(await (await import("./create.js")).createBucket(name, options)),
  );
  const set = declare(bucket, "set", "switch the feed of a bucket's changes on or off; the bucket may have data", [
    "murmur bucket set orders --feed on",
    "murmur bucket set orders --feed off",
  ])
    .argument("<name>")
    .option("--feed [state]", "on, or off: its journals are then deleted, and its cursors expire")
    .option("--no-feed", "the same as --feed off");
  withClusterOptions(set).action(async (name, options) =>
    onExit(await (await import("./set.js")).setBucket(name, options)),
  );
  const clear = declare(bucket, "clear", "delete all keys of a bucket, after a question; its settings stay", [
    "murmur bucket clear sessions",
    "murmur bucket clear sessions --yes",
  ])
    .argument("<name>")
    .option("-y, --yes", "do not ask")
    .option(
      "--consistency <level>",
      "how many replicas must answer (default: the bucket's levels, but at least QUORUM; ALL if its writes need no majority)",
    );
  withClusterOptions(clear).action(async (name, options) =>
    onExit(await (await import("./clear.js")).clearBucket(name, options)),
  );
  addDrop(bucket, onExit);
}

function addDrop(bucket: Command, onExit: OnExit): void {
  const drop = declare(bucket, "drop", "remove a bucket with all its keys, after a question; its name is then free", [
    "murmur bucket drop trial",
    "murmur bucket drop trial --yes",
  ])
    .argument("<name>")
    .option("-y, --yes", "do not ask");
  withClusterOptions(drop).action(async (name, options) =>
    onExit(await (await import("./drop.js")).dropBucket(name, options)),
  );
}
