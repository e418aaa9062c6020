/**
 * `npm test` runs every *.test.ts, or with --long every *.long.ts.
 *
 * The list is made from the sources, so that compiled files of deleted tests do not run. A test that hangs is ended
 * after a time limit and named, and all processes that it started end with it.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

/**
 * Time limits for all short tests, one file of long tests, and all files given: several times what they take on two
 * slow cores.
 */
const SHORT_MINUTES_MAX = 15;
const LONG_FILE_MINUTES_MAX = 8;
const LONG_MINUTES_MAX = 40;
const MS_PER_MINUTE = 60_000;
/** The folders that take longest start first, so that no core is idle at the end. */
const SLOW_FOLDERS = ["cli", "sim", "mutants", "ports", "replica", "crdt"];

const root = fileURLToPath(new URL("../../", import.meta.url));
const isLong = process.argv.includes("--long");
const only = process.argv.slice(2).filter((word) => !word.startsWith("--"));

const suffix = isLong ? ".long.ts" : ".test.ts";
const sources = readdirSync(join(root, "test"), { recursive: true, encoding: "utf8" })
  .filter((name) => name.endsWith(suffix) && (only.length === 0 || only.some((word) => name.includes(word))))
  .sort();
const files = sources.map((name) => join(root, "dist", "test", name.replace(/\.ts$/, ".js")));
const missing = files.find((file) => !existsSync(file));
if (files.length === 0 || missing !== undefined) {
  process.stderr.write(`no compiled test ${missing ?? `for ${only.join(" ")}`}: run npm run build\n`);
  process.exit(1);
}
process.exitCode = isLong ? await runInTurn() : await runByFolder();

/** Short tests run in one process for each folder: see run-files.ts. */
async function runByFolder(): Promise<number> {
  const rank = (folder: string) => (SLOW_FOLDERS.includes(folder) ? SLOW_FOLDERS.indexOf(folder) : SLOW_FOLDERS.length);
  const folders = [...new Set(sources.map((name) => dirname(name)))].sort((one, other) => rank(one) - rank(other));
  const scratch = mkdtempSync(join(tmpdir(), "murmur-tests-"));
  const library = JSON.stringify(new URL("run-files.js", import.meta.url));
  const entries = folders.map((folder, index) => {
    // Node's test runner starts files in the order of their names.
    const entry = join(scratch, `${String(index).padStart(2, "0")}-${basename(join("test", folder))}.mjs`);
    const argv = JSON.stringify([sources.filter((name) => dirname(name) === folder), `${entry}.note`]);
    writeFileSync(entry, `import { runFiles } from ${library};\nawait runFiles(...${argv});\n`);
    return entry;
  });
  const notes = () => entries.map((entry) => `${entry}.note`).filter((note) => existsSync(note));
  try {
    return await run(entries, SHORT_MINUTES_MAX, () => notes().map((note) => readFileSync(note, "utf8")));
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

/** Long tests run one after the other, because they load the machine and measure what fails. */
async function runInTurn(): Promise<number> {
  const failed: string[] = [];
  const endMs = performance.now() + LONG_MINUTES_MAX * MS_PER_MINUTE;
  for (const [index, file] of files.entries()) {
    const startedMs = performance.now();
    const minutesLeft = (endMs - startedMs) / MS_PER_MINUTE;
    const code = minutesLeft > 0 ? await run([file], Math.min(LONG_FILE_MINUTES_MAX, minutesLeft), () => [file]) : 1;
    const seconds = Math.round((performance.now() - startedMs) / 1000);
    if (code !== 0) failed.push(sources[index] as string);
    process.stderr.write(`${code === 0 ? "ok" : "FAILED"} ${sources[index]} (${seconds} s)\n`);
  }
  if (failed.length > 0) process.stderr.write(`failed: ${failed.join(", ")}\n`);
  return failed.length === 0 ? 0 : 1;
}

async function run(files: readonly string[], minutesMax: number, running: () => string[]): Promise<number> {
  // By default Node leaves one core free, which is half of two.
  const concurrency = `--test-concurrency=${availableParallelism()}`;
  const runner = spawn(process.execPath, ["--test", concurrency, ...files], {
    cwd: root,
    stdio: "inherit",
    detached: true,
  });
  const forward = (signal: NodeJS.Signals) => kill(runner, signal);
  process.on("SIGINT", forward).on("SIGTERM", forward);
  const timer = setTimeout(() => {
    process.stderr.write(`not over after ${Math.round(minutesMax)} minutes, and ended: ${running().join("; ")}\n`);
    kill(runner, "SIGKILL");
  }, minutesMax * MS_PER_MINUTE);
  const [code] = (await once(runner, "exit")) as [number | null];
  clearTimeout(timer);
  process.off("SIGINT", forward).off("SIGTERM", forward);
  return code ?? 1;
}

/** Ends the test runner and all processes that it and its tests have started. */
function kill(runner: ChildProcess, signal: NodeJS.Signals): void {
  try {
    if (runner.pid !== undefined) process.kill(-runner.pid, signal);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
  }
}
