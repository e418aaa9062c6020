/**
 * Declares `murmur lock`.
 */
import type { Command } from "commander";
import { usage } from "../exit.js";
import { CONFIG, declare, NODE, type OnExit } from "../options.js";
import { textOfWord } from "../output/one-line.js";

const LOCK_HELP = `
The lock is renewed while the command runs, and released when it ends. The command finds the fencing token in
MURMUR_FENCE, and gets the signals that murmur lock gets. If the lock is lost, the command gets SIGTERM, and SIGKILL a
tenth of --ttl later.

Exit codes: the command's own; 75 another process holds the lock; 76 the lock was lost; 126 or 127 the command cannot
run. Until the command has started, murmur's own exit codes apply too, such as 5 for an unreachable cluster.`;

export function addLockCommand(program: Command, onExit: OnExit): void {
  declare(program, "lock", "run a command while holding a lock, so that it runs on one machine at a time", [
    "murmur lock locks nightly -- ./backup.sh",
    "murmur lock locks migrate --wait 10m -- npm run migrate",
    "murmur lock locks report --held-exit-code 0 -- sh -c 'murmur put locks last done --fence $MURMUR_FENCE'",
  ])
    .usage("[options] <bucket> <name> -- <command...>")
    .addHelpText("after", LOCK_HELP)
    .argument("<bucket>", "a bucket with writes: agreed")
    .argument("<name>", "the name of the lock, which is a key", textOfWord)
    .argument("<command...>", "a program and its arguments, which are run without a shell")
    .option("--ttl <duration>", "how long the lock stays held after its holder has died", "30s")
    .option("--wait <duration>", "how long to wait for the lock, such as 5m or forever (default: not at all)")
    .option("--held-exit-code <code>", "the exit code if another process holds the lock; with 0 nothing is printed")
    .addOption(CONFIG())
    .addOption(NODE())
    .action(async (bucket, name, words, options) => {
      // Without the dashes, options of the command would be taken for those of murmur.
      const { rawArgs } = program as Command & { rawArgs: readonly string[] };
      if (!rawArgs.slice(0, -words.length).includes("--") || words[0] === "") {
        throw usage("the command goes after --, such as: murmur lock locks nightly -- ./backup.sh");
      }
      onExit(await (await import("./lock.js")).lock(bucket, name, words, options));
    });
}
