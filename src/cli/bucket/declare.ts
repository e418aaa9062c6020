/**
 * Declares `murmur bucket create`, `list`, `set`, `clear`, `drop` and `rewind`.
 */
import { type Command, Option } from "commander";
import { ARCHIVE, AS_OF, declare, type OnExit, PRIORITY, SOURCE, withClusterOptions } from "../options.js";

const HEDGE = ["--hedge <policy>", "when a slow read goes to one more replica, such as p95, 10ms or never"] as const;
const HEDGE_BUDGET = ["--hedge-budget <percent>", "the most additional reads, in percent of all reads"] as const;
const LEVEL = [
  "--consistency <level>",
  "how many replicas must answer (default: the bucket's levels, but at least QUORUM; ALL if its writes need no majority)",
] as const;

export function addBucketCommands(program: Command, onExit: OnExit): void {
  const bucket = declare(
    program,
    "bucket",
    "create, list, change, empty, drop or rewind buckets, while the cluster runs",
    [
      "murmur bucket create orders --type set",
      "murmur bucket list",
      "murmur bucket set sessions --ttl 1h",
      "murmur bucket clear sessions",
    ],
  ).helpCommand(false);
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
    .option(...HEDGE)
    .option(...HEDGE_BUDGET)
    .option("--ttl <duration>", "how long values live, such as 60s")
    .option("--coalesce <duration>", "for counters: how long increments wait for others, such as 5ms")
    .option("--client-stamps", "for registers: clients may set the timestamps of their writes")
    .option("--feed", "give the bucket a feed of its changes");
  withClusterOptions(create).action(async (name, options) =>
    onExit(await (await import("./create.js")).createBucket(name, options)),
  );
  addListAndSet(bucket, onExit);
  const clear = declare(bucket, "clear", "delete all keys of a bucket, after a question; its settings stay", [
    "murmur bucket clear sessions",
    "murmur bucket clear sessions --yes",
  ])
    .argument("<name>")
    .addOption(PRIORITY())
    .option("-y, --yes", "do not ask")
    .option(...LEVEL);
  withClusterOptions(clear).action(async (name, options) =>
    onExit(await (await import("./clear.js")).clearBucket(name, options)),
  );
  addDrop(bucket, onExit);
  addRewind(bucket, onExit);
}

function addRewind(bucket: Command, onExit: OnExit): void {
  const rewind = declare(
    bucket,
    "rewind",
    "put a bucket or table back as it was, after a question; also after a drop",
    [
      "murmur bucket rewind orders --as-of 2026-12-20T14:02Z --dry-run",
      "murmur bucket rewind orders --as-of 2026-12-20T14:02Z --until 2026-12-20T14:05Z",
      "murmur bucket rewind orders --from-backup /backup/shop --into old-orders",
    ],
  )
    .argument("<name>")
    .option("--from-backup <dir>", "a folder of murmur backup, with the backups of all hosts; --as-of needs none")
    .option("--at <time>", "the last backup until this time in UTC (default: the newest)")
    .addOption(AS_OF())
    .option("--until <time>", "undo only the changes between --as-of and this time, and leave what was written since")
    .addOption(
      new Option("--revert <from/until>", "as the undo prints it: take back only the rewind of this period").conflicts(
        "until",
      ),
    )
    .option("--resume", "with --until or --revert: also finish the records that an interrupted run has half corrected")
    .addOption(ARCHIVE())
    .addOption(SOURCE())
    .option("--force", "take what is there, although the backup or the archive has a gap")
    .option("--into <bucket>", "write into this bucket, which is created if it is missing")
    .option("--prefix <text>", "only the keys that begin with this text")
    .addOption(PRIORITY())
    .option("--dry-run", "print and count the differences, and change nothing")
    .option("--no-undo", "write although neither the archive nor a fresh backup has the present values")
    .option("-y, --yes", "do not ask")
    .option(...LEVEL);
  withClusterOptions(rewind).action(async (name, options) =>
    onExit(await (await import("../rewind/rewind.js")).rewindBucket(name, options)),
  );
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

function addListAndSet(bucket: Command, onExit: OnExit): void {
  const list = declare(bucket, "list", "show the buckets, their settings, and where each setting comes from", [
    "murmur bucket list",
    "murmur bucket list sessions",
  ]).argument("[name]", "show only this bucket, with a line for each setting");
  withClusterOptions(list).action(async (name, options) =>
    onExit(await (await import("./list.js")).listBuckets(name, options)),
  );
  const set = declare(bucket, "set", "change a bucket's levels, hedging, ttl or feed at all nodes, without a restart", [
    "murmur bucket set sessions --ttl 1h --read ONE",
    "murmur bucket set sessions --reset ttl",
    "murmur bucket set orders --feed on",
  ])
    .argument("<name>")
    .option("--read <level>", "the default consistency level of reads")
    .option("--write <level>", "the default consistency level of writes")
    .option(...HEDGE)
    .option(...HEDGE_BUDGET)
    .option("--ttl <duration>", "how long the values of later writes live, such as 60s; or none")
    .option(
      "--reset [settings...]",
      "give these of the settings above, or all, back to cluster.yaml or the bucket's creation",
    )
    .option("--feed [state]", "on, or off: its journals are then deleted, and its cursors expire")
    .option("--no-feed", "the same as --feed off");
  withClusterOptions(set).action(async (name, options) =>
    onExit(await (await import("./set.js")).setBucket(name, options)),
  );
}
