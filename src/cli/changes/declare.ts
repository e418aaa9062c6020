/**
 * Declares `murmur changes`.
 */
import type { Command } from "commander";
import { declare, type OnExit, withClusterOptions } from "../options.js";

export function addChangesCommand(program: Command, onExit: OnExit): void {
  const changes = declare(program, "changes", "print a bucket's change feed, one line of JSON per change", [
    "murmur changes orders --follow --after now",
    "murmur changes orders --follow --cursor-file orders.cursor",
  ])
    .argument("<bucket>")
    .option("--follow", "do not exit after the last change, but wait for more, also through outages")
    .option("--cursor-file <file>", "keep the cursor in this file, and resume from it if the file exists")
    .option(
      "--after <cursor>",
      "where to begin: start (the default: a reset, then all keys), now, or an earlier run's cursor",
    )
    .option("--prefix <text>", "only keys with this prefix")
    .option("--key <key>", "only this key, or its cells")
    .option("--no-reset", "fail if the cursor has expired (default: begin again with a reset and all keys)");
  withClusterOptions(changes).action(async (bucket, options) =>
    onExit(await (await import("./changes.js")).printChanges(bucket, options)),
  );
}
