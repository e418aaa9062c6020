/**
 * Declares `murmur find`, and `murmur index create`, `list` and `drop`.
 */
import type { Command } from "commander";
import { declare, JSON_VALUES, type OnExit, withClusterOptions, withListOptions } from "../options.js";

export function addIndexCommands(program: Command, onExit: OnExit): void {
  const find = declare(program, "find", "find keys by the fields of their values, through an index", [
    "murmur find users byEmail ada@example.org",
    "murmur find orders byCustomer ada --from 2026-12 --limit 20",
    "murmur find users byZip '\"12345\"'          # the string 12345, and not the number",
  ])
    .argument("<bucket>")
    .argument("<index>")
    .argument(
      "[values...]",
      "the values of the first fields: numbers, true, false and null as in JSON, or else strings",
    )
    .option("--from <value>", "the lower bound of the next field (inclusive)")
    .option("--to <value>", "the upper bound of the next field (exclusive)")
    .option("--prefix <text>", "the prefix of the next field")
    .option("--reverse", "read the index in reverse order")
    .option("--limit <count>", "print at most this many keys")
    .option("--after <token>", "continue where an earlier run of the same query ended");
  withListOptions(find, JSON_VALUES()).action(async (bucket, index, values, options) =>
    onExit(await (await import("./find.js")).find(bucket, index, values, options)),
  );

  const index = declare(program, "index", "create, list and drop secondary indexes, while the cluster runs", [
    "murmur index create users byEmail email",
    "murmur index list",
  ]).helpCommand(false);
  const create = declare(index, "create", "create an index, and wait until it is built; the bucket may have data", [
    "murmur index create users byEmail email",
    "murmur index create orders byCustomer customer.id,-createdAt",
    "murmur index create posts byTag 'tags[]'      # by any element of the array",
  ])
    .argument("<bucket>")
    .argument("<name>")
    .argument("<fields...>", "one to four fields of the JSON values; a leading minus sorts a field in descending order")
    .option("--wait", "wait until all nodes that are up have built it (the default)")
    .option("--no-wait", "exit as soon as the nodes have begun to build it")
    // A descending field looks like an option. A misspelt option is refused as a field, for its two dashes.
    .allowUnknownOption();
  withClusterOptions(create).action(async (bucket, name, fields, options) =>
    onExit(await (await import("./indexes.js")).createIndex(bucket, name, fields, options)),
  );
  const list = declare(index, "list", "show the indexes, their build progress, and how many values are not indexed", [
    "murmur index list",
    "murmur index list users",
  ]).argument("[bucket]");
  withClusterOptions(list).action(async (bucket, options) =>
    onExit(await (await import("./indexes.js")).listIndexes(bucket, options)),
  );
  const drop = declare(index, "drop", "drop an index; the bucket's values stay", ["murmur index drop users byEmail"])
    .argument("<bucket>")
    .argument("<name>");
  withClusterOptions(drop).action(async (bucket, name, options) =>
    onExit(await (await import("./indexes.js")).dropIndex(bucket, name, options)),
  );
}
