/**
 * Declares `murmur transact`.
 */
import type { Command } from "commander";
import { declare, type OnExit, TIMEOUT, withClusterOptions } from "../options.js";

export function addTransactCommand(program: Command, onExit: OnExit): void {
  const transact = declare(program, "transact", "write several keys of agreed buckets atomically", [
    "murmur transact signup.json",
    "murmur transact signup.json --idempotency-key signup-ada",
  ])
    .argument(
      "<file>",
      'JSON with the lists "writes" and "checks", or "reads" alone; - for standard input. A write looks like {"bucket": "emails", "key": "ada@example.com", "value": "ada", "ifAbsent": true}',
    )
    .option(
      "--idempotency-key <name>",
      "makes the transaction idempotent: if it is retried with this key, it is applied only once",
    )
    .addOption(TIMEOUT());
  withClusterOptions(transact).action(async (file, options) =>
    onExit(await (await import("./transact.js")).transact(file, options)),
  );
}
