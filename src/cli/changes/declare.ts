/**
 * Declares `murmur changes`.
 */
import type { Command } from "commander";
import { declare, type OnExit, withClusterOptions } from "../options.js";

export function addChangesCommand(program: Command, onExit: OnExit): void {
  const changes = declare(program, "changes", "print the feed of a bucket's changes, each as a line of JSON", [
    "murmur changes orders --follow --after now",
    "murmur changes orders --follow --cursor-file orders.cursor",
  ])
    .argument("<bucket>")
    .option("--follow", "do not exit after the last change, but wait for more, also through outages")
    .option("--cursor-file <file>", "keep the cursor in this file, and go on from there if the file exists")
    .option("--after <cursor>", "start: a reset and all keys (the default); now; or the cursor of an earlier run")
    .option("--prefix <text>", "only keys that begin with this text")
    .option("--key <key>", "only this key, or its cells")
    .option("--no-reset", "fail if the cursor has expired (default: begin again with a reset and all keys)");
  withClusterOptions(changes).action(async (bucket, options) =>
    onExit(await (await import("./changes.js")).printChanges(bucket, options)),
  );
}
