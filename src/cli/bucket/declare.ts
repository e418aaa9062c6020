/**
 * Declares `murmur bucket create`, `list`, `set`, `clear`, `drop` and `rewind`.
 */
import { type Command, Option } from "commander";
import {
  ALLOW_INCONSISTENT,
  ARCHIVE,
  AS_OF,
  declare,
  FROM_BACKUP,
  type OnExit,
  PRIORITY,
  SOURCE,
  withClusterOptions,
} from "../options.js";
import { textOfWord } from "../output/one-line.js";

const HEDGE = ["--hedge <policy>", "when a slow read is sent to another replica, such as p95, 10ms or never"] as const;
const HEDGE_BUDGET = ["--hedge-budget <percent>", "the maximum of hedged reads, as a percentage of all reads"] as const;
const LEVEL = [
  "--consistency <level>",
  "how many replicas must respond (default: the bucket's levels, but at least QUORUM; EACH_QUORUM for LOCAL_QUORUM; ALL if its writes need no majority)",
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
    .option(
      "--replication <replicas>",
      "a number, or one per datacenter, such as dc1:3,dc2:2 (default: as for undeclared buckets)",
    )
    .option("--read <level>", "the default consistency level of reads (default: it follows the cluster's)")
    .option("--write <level>", "the default consistency level of writes (default: it follows the cluster's)")
    .option(...HEDGE)
    .option(...HEDGE_BUDGET)
    .option("--ttl <duration>", "the time to live of values, such as 60s")
    .option("--coalesce <duration>", "for counters: how long increments wait to be written together, such as 5ms")
    .option("--client-stamps", "for registers: clients may set the timestamps of their writes")
    .option("--feed", "enable the bucket's change feed");
  withClusterOptions(create).action(async (name, options) =>
    onExit(await (await import("./create.js")).createBucket(name, options)),
  );
  addListAndSet(bucket, onExit);
  const clear = declare(bucket, "clear", "delete all keys of a bucket, and keep its settings; asks for confirmation", [
    "murmur bucket clear sessions",
    "murmur bucket clear users --prefix acme/ --yes",
  ])
    .argument("<name>")
    .option("--prefix <text>", "only keys with this prefix, such as those of one tenant", textOfWord)
    .addOption(PRIORITY())
    .option("-y, --yes", "do not ask for confirmation")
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
    "restore a bucket or table to an earlier time, even after a drop; asks for confirmation",
    [
      "murmur bucket rewind orders --as-of 2026-12-20T14:02Z --dry-run",
      "murmur bucket rewind orders --as-of 2026-12-20T14:02Z --until 2026-12-20T14:05Z",
      "murmur bucket rewind orders --from-backup /backup/shop --into old-orders",
    ],
  )
    .argument("<name>")
    .addOption(FROM_BACKUP("a directory of murmur backup, which --as-of does not need"))
    .option("--at <time>", "use the last backup up to this time in UTC (default: the newest)")
    .addOption(AS_OF())
    .option(
      "--until <time>",
      "undo only the changes between --as-of and this time, which is rounded up to ten seconds, and leave what was written since",
    )
    .addOption(
      new Option(
        "--revert <from/until>",
        "undo only the rewind of this period; the printed undo command has this option",
      ).conflicts("until"),
    )
    .option("--resume", "with --until or --revert: also finish the records that an interrupted run has half corrected")
    .option(
      "--writers-stopped",
      "with --until or --revert: nothing writes to the bucket now; all types but registers need this",
    )
    .addOption(ARCHIVE())
    .addOption(SOURCE())
    .option("--force", "restore what is available, even if the backup or the archive has a gap")
    .addOption(ALLOW_INCONSISTENT())
    .option("--into <bucket>", "write into this bucket, which is created if it is missing")
    .option("--prefix <text>", "only the keys with this prefix")
    .addOption(PRIORITY())
    .option("--dry-run", "print and count the differences, and change nothing")
    .option("--no-undo", "write even if neither the archive nor a recent backup has the current values")
    .option("-y, --yes", "do not ask for confirmation")
    .option(...LEVEL);
  withClusterOptions(rewind).action(async (name, options) =>
    onExit(await (await import("../rewind/rewind.js")).rewindBucket(name, options)),
  );
}

function addDrop(bucket: Command, onExit: OnExit): void {
  const drop = declare(bucket, "drop", "remove a bucket with all its keys, and free its name; asks for confirmation", [
    "murmur bucket drop trial",
    "murmur bucket drop trial --yes",
  ])
    .argument("<name>")
    .option("-y, --yes", "do not ask for confirmation");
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
  const set = declare(bucket, "set", "change a bucket's levels, hedging, ttl or feed on all nodes, or make it agreed", [
    "murmur bucket set sessions --ttl 1h --read ONE",
    "murmur bucket set sessions --reset ttl",
    "murmur bucket set orders --feed on",
    "murmur bucket set users --writes agreed",
  ])
    .argument("<name>")
    .option("--read <level>", "the default consistency level of reads")
    .option("--write <level>", "the default consistency level of writes")
    .option(...HEDGE)
    .option(...HEDGE_BUDGET)
    .option("--ttl <duration>", "the time to live of values written from now on, such as 60s, or none")
    .option(
      "--reset [settings...]",
      "reset the named settings, or all, to their values from cluster.yaml or the bucket's creation",
    )
    .option("--feed [state]", "on or off; disabling the feed deletes its journals and expires its cursors")
    .option("--no-feed", "the same as --feed off")
    .option("--writes <how>", "agreed: convert a bucket of registers with its data, for good; asks for confirmation")
    .option("-y, --yes", "with --writes: do not ask for confirmation");
  withClusterOptions(set).action(async (name, options) =>
    onExit(await (await import("./set.js")).setBucket(name, options)),
  );
}
