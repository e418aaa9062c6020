/**
 * The process that runner.ts starts. It runs one command at a time, and reports when all its output is written.
 */
import { isatty, ReadStream } from "node:tty";
import "../../machine/system/process-guards.js";
import { loadAxios } from "../connection/cluster.js";
import { keepConnections } from "../connection/tls.js";
import { EXIT, usage } from "../exit.js";
import { beginInvocation } from "../invocation.js";
import { sayFailure } from "../output/terminal.js";
import { run } from "../program.js";
import type { RunRequest, RunResult } from "./runner.js";
import { applySettings } from "./settings.js";

const STDIN = 0;
const { stdout, stderr, env } = process;
let isBusy = false;

async function runCommand({ words, settings }: RunRequest): Promise<RunResult> {
  let terminal: ReadStream | undefined;
  let startedMs: number | undefined;
  beginInvocation({
    // Each command gets a stream of its own, because Ctrl-D ends a stream for good.
    get stdin() {
      if (!isatty(STDIN))
        throw usage("stdin has the shell's lines, so a command cannot read it: give a value, a file or --yes");
      terminal ??= new ReadStream(STDIN);
      return terminal;
    },
    stdout,
    stderr,
    env,
    isInShell: true,
  });
  const exitCode = await run(words, (command) => {
    const name = command.parent?.parent === null ? command.name() : undefined;
    if (name === "shell") throw usage("this is the shell already");
    if (name === "up" || name === "node")
      throw usage(`nodes run until they are stopped: run murmur ${name} in another terminal`);
    applySettings(command, settings);
    startedMs = performance.now();
  });
  const elapsedMs = startedMs === undefined ? undefined : performance.now() - startedMs;
  terminal?.destroy();
  await Promise.all([stdout, stderr].map((stream) => new Promise((resolve) => stream.write("", resolve))));
  return { exitCode, elapsedMs, hasReadTerminal: terminal !== undefined };
}

function report(result: RunResult): void {
  process.send?.(result, (error: Error | null) => {
    if (error || result.isOutputLost) process.exit();
  });
}

stdout.on("error", (error: NodeJS.ErrnoException) => {
  const isUnread = error.code === "EPIPE";
  sayFailure(`stdout: ${isUnread ? "nobody reads it any more" : error.message}, so the shell runs no further line`);
  report({ exitCode: EXIT.failure, isOutputLost: true });
});
stderr.on("error", () => {});
process.on("message", async (request: RunRequest) => {
  isBusy = true;
  report(await runCommand(request));
  isBusy = false;
});
// If the shell is killed, a command that is under way may still stop in order.
process.on("disconnect", () => (isBusy ? process.kill(process.pid, "SIGTERM") : process.exit()));

keepConnections();
// Loading this code would otherwise count as the time of the first query.
loadAxios();
await import("../keys/get-put.js");
report({ exitCode: EXIT.ok });
