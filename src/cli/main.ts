#!/usr/bin/env node
/**
 * The entry of the command `murmur`: what concerns its process. Each command loads its code when it runs, so that
 * `murmur --help` is fast.
 */
import { isUtf8 } from "node:buffer";
import { existsSync, readFileSync } from "node:fs";
import { enablePrivateCompileCache } from "../machine/system/compile-cache.js";
import "../machine/system/process-guards.js";

// These settings must be made before other modules are loaded, so the others are imported by a call.
if (process.argv[2] === "node") await import("../machine/system/v8-flags.js");
enablePrivateCompileCache();
const [{ run }, { EXIT }, { sayFailure }] = await Promise.all([
  import("./program.js"),
  import("./exit.js"),
  import("./output/terminal.js"),
]);

/** In `murmur ring | head`, `head` closes the pipe early. This is no error, but an earlier failure keeps its code. */
process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  if (error.code === "EPIPE") process.exit(process.exitCode ?? EXIT.ok);
  sayFailure(`stdout: ${error.message}: the output is incomplete; what the command has changed stays changed`);
  process.exit(EXIT.failure);
});

/** A command goes on when nobody reads its messages. */
process.stderr.on("error", () => {});

// process.exit() would lose output that is not written yet.
if (areArgumentsUtf8()) {
  process.exitCode = await run(process.argv.slice(2));
} else {
  sayFailure("an argument is not UTF-8; pass a value of other bytes on stdin or with --file");
  process.exitCode = EXIT.usage;
}

/** Node.js replaces all bytes that are not UTF-8 by the same character, so two different keys could become one. */
function areArgumentsUtf8(): boolean {
  const rawArguments = "/proc/self/cmdline";
  if (!process.argv.some((word) => word.includes("\ufffd")) || !existsSync(rawArguments)) return true;
  return isUtf8(readFileSync(rawArguments));
}
