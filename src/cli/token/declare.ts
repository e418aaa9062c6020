/**
 * Declares the commands for access tokens: `murmur token create`, `list` and `revoke`.
 */
import type { Command } from "commander";
import { declare, type OnExit, withClusterOptions } from "../options.js";

export function addTokenCommands(program: Command, onExit: OnExit): void {
  const token = declare(program, "token", "create, list and revoke access tokens", [
    "murmur token create shop --role read --role write:carts,sessions",
    "murmur token list",
    "murmur token revoke shop",
  ]).helpCommand(false);
  const collect = (role: string, roles: readonly string[] = []) => [...roles, role];
  const create = declare(token, "create", "create a token and print it; it is shown only once", [
    "murmur token create shop --role read --role write:carts,sessions > shop.token",
    "murmur token create prometheus --role metrics --ttl 365d",
    "murmur token create admin --role admin --file tokens",
  ])
    .argument("<name>", "a name for logs and for revoke")
    .requiredOption(
      "--role <role>",
      "read, write, metrics, backup or admin; for some buckets: write:carts,sessions. May be repeated",
      collect,
    )
    .option("--ttl <duration>", "how long it is valid, such as 30d (default: until it is revoked)")
    .option("--file <file>", "add it to this tokens file (security.tokensFile), without a running cluster");
  withClusterOptions(create).action(async (name, options) =>
    onExit(await (await import("./token.js")).createToken(name, options)),
  );
  const list = declare(token, "list", "list the tokens with their roles", [
    "murmur token list",
    "murmur token list --json",
  ]);
  withClusterOptions(list).action(async (options) => onExit(await (await import("./token.js")).listTokens(options)));
  const revoke = declare(token, "revoke", "revoke a token permanently, on all nodes", ["murmur token revoke shop"])
    .argument("<name>")
    .option("--force", "revoke it even if it is the last administrator token");
  withClusterOptions(revoke).action(async (name, options) =>
    onExit(await (await import("./token.js")).revokeToken(name, options)),
  );
}
