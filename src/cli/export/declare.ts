/**
 * Declares `murmur export`.
 */
import { type Command, Option } from "commander";
import {
  ALLOW_INCONSISTENT,
  ARCHIVE,
  AS_OF,
  CONFIG,
  declare,
  FROM_BACKUP,
  NODE,
  type OnExit,
  PRIORITY,
  READ_LEVEL,
  SOURCE,
} from "../options.js";
import { textOfWord } from "../output/one-line.js";
import { TARGETS } from "./targets.js";

export function addExportCommand(program: Command, onExit: OnExit): void {
  declare(program, "export", "export all data of a bucket, in a format that murmur import reads", [
    "murmur export users > users.ndjson",
    "murmur export users --output users.csv.gz --resume",
    "murmur export users --to spreadsheet --columns _key,name,address.city --output users.csv",
    "murmur export users --to database --output users.csv",
    "murmur export users --from-backup /backup/shop --at 2026-12-20 --output users.ndjson",
    "murmur export users --as-of 2026-12-20T14:02Z --key ada",
  ])
    .argument("<bucket>")
    .option(
      "--output <file>",
      "write this file, which appears when it is complete; .gz compresses it (default: stdout)",
    )
    .addOption(
      new Option("--format <name>", "the format (default: csv for a file that ends in .csv, else ndjson)").choices([
        "ndjson",
        "csv",
      ]),
    )
    .option(
      "--columns <fields>",
      "write CSV with these fields as columns; _key, _sort and _value are the record's key, sort key and value, and '*' is all fields",
    )
    .addOption(
      new Option(
        "--to <reader>",
        "write a table for this reader, by default with all fields; database means PostgreSQL's CSV",
      ).choices(Object.keys(TARGETS)),
    )
    .option("--resume", "continue where an earlier run with the same --output ended")
    .option("--after <next>", "for stdout: continue after the position that an earlier run has printed")
    .addOption(FROM_BACKUP("read a directory of murmur backup instead of the cluster").conflicts("consistency"))
    .option("--at <time>", "with --from-backup: use the last backup up to this time in UTC (default: the newest)")
    .addOption(AS_OF())
    .addOption(ARCHIVE())
    .addOption(SOURCE())
    .addOption(
      new Option("--key <key>", "with --from-backup or --as-of: only this key")
        .argParser(textOfWord)
        .conflicts(["resume", "after"]),
    )
    .option("--force", "with --from-backup or --as-of: export what is available, despite gaps or corruption")
    .addOption(ALLOW_INCONSISTENT())
    .addOption(PRIORITY())
    .addOption(READ_LEVEL())
    .addOption(CONFIG())
    .addOption(NODE())
    .action(async (bucket, options) => onExit(await (await import("./export.js")).exportBucket(bucket, options)));
}
