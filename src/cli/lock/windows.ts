/**
 * Starts and stops the command of `murmur lock` on Windows. Many commands there, such as npm, are batch files, which
 * only cmd.exe can run.
 */
import { type ChildProcess, type SpawnOptions, spawn, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { basename, delimiter, resolve } from "node:path";
import { usage } from "../exit.js";
import { shown } from "../output/terminal.js";

/** The endings of commands, in the order in which cmd.exe tries them. */
const ENDINGS = [".com", ".exe", ".bat", ".cmd"];
const BATCH_FILE = /\.(bat|cmd)$/i;
/** cmd.exe acts on these even between double quotes. */
const READ_BY_CMD = /["%\r\n]/;

export function spawnOnWindows(file: string, words: readonly string[], options: SpawnOptions): ChildProcess {
  const path = pathOf(file);
  if (path === undefined || !BATCH_FILE.test(path)) return spawn(file, words, options);
  const line = `"${batchLine(path, words)}"`;
  const cmd = process.env.ComSpec ?? "cmd.exe";
  return spawn(cmd, ["/d", "/v:off", "/s", "/c", line], { ...options, windowsVerbatimArguments: true });
}

/** The file that a command names: one in the present folder, or else on the search path. */
function pathOf(file: string): string | undefined {
  const folders = basename(file) === file ? ["", ...(process.env.PATH ?? "").split(delimiter)] : [""];
  const names = ENDINGS.map((ending) => (file.toLowerCase().endsWith(ending) ? file : file + ending));
  return folders.flatMap((folder) => names.map((name) => resolve(folder.replaceAll('"', ""), name))).find(existsSync);
}

/** The line with which cmd.exe passes exactly these words to a batch file. */
export function batchLine(path: string, words: readonly string[]): string {
  const quoted = [path, ...words].map((word) => {
    if (READ_BY_CMD.test(word)) {
      const reason = `a batch file cannot get ${shown(word)}, since cmd.exe would change its ", % or line break`;
      throw usage(`${shown(path)}: ${reason}; put the command into a script, and run that`);
    }
    // A backslash before the closing quote would escape it.
    return /^[\w+:./\\-]+$/.test(word) ? word : `"${word.replace(/\\+$/, "$&$&")}"`;
  });
  return quoted.join(" ");
}

/** Kills a process with all that it has started. If cmd.exe were killed alone, its present step would go on. */
export function killTree(pid: number): void {
  const { status } = spawnSync("taskkill", ["/pid", String(pid), "/t", "/f"], { stdio: "ignore" });
  if (status !== 0) process.kill(pid);
}
