/**
 * `npm run bench` lists the benches, `npm run bench -- levels --quick` runs the named ones, quickly. Tables go to
 * stdout, progress to stderr, JSON, pictures and tables in Markdown to bench/results/.
 */
import { relative } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { BENCHES } from "./benches.js";
import { closeAll, INTERRUPTED, interruptWith } from "./shared/closing.js";
import { type BenchOptions, circumstances, save, tableText } from "./shared/report.js";
import { SIZE_FLAGS, SIZE_HELP, sizeOptionsOf } from "./size/options.js";

const RESULTS_FOLDER = fileURLToPath(new URL("../../bench/results/", import.meta.url));
const EXIT = { ok: 0, failure: 1, usage: 2 } as const;

let isInterrupted = false;

async function main(words: readonly string[]): Promise<number> {
  let call: ReturnType<typeof callOf>;
  try {
    call = callOf(words);
  } catch (error) {
    say(`${(error as Error).message}\n\n${listText()}`);
    return EXIT.usage;
  }
  const { asked, help, ...options } = call;
  if (asked.length === 0 || help) {
    process.stdout.write(`${listText()}\n`);
    return EXIT.ok;
  }
  const unknown = asked.find((name) => !BENCHES.has(name));
  if (unknown !== undefined) {
    say(`there is no bench ${JSON.stringify(unknown)}\n\n${listText()}`);
    return EXIT.usage;
  }
  interruptWith(interrupt);
  for (const name of asked) await runOne(name, options);
  return EXIT.ok;
}

function callOf(args: readonly string[]) {
  const options = { quick: { type: "boolean" }, help: { type: "boolean" }, ...SIZE_FLAGS } as const;
  const { values, positionals } = parseArgs({ args: [...args], options, allowPositionals: true });
  const { quick = false, help, ...size } = values;
  const asked = positionals.flatMap((word) => (word === "all" ? [...BENCHES.keys()] : word));
  const [flag] = Object.keys(size);
  if (flag !== undefined && !asked.includes("size")) throw new TypeError(`--${flag} is an option of size`);
  return { asked, help, quick, size: sizeOptionsOf(size) };
}

function listText(): string {
  const rows: [string, string][] = [...BENCHES].map(([name, { purpose }]) => [name, purpose]);
  rows.push(["all", "all of them, one after the other"]);
  const lines = rows.map(([name, purpose]) => `  ${name.padEnd(14)}${purpose}`);
  return [
    "npm run bench -- NAME… [--quick]",
    "",
    ...lines,
    "",
    "--quick shows that a bench works; do not quote its figures.",
    SIZE_HELP,
  ].join("\n");
}

async function runOne(name: string, given: BenchOptions): Promise<void> {
  const startedMs = performance.now();
  const onProgress = (text: string) => say(`${name} ${((performance.now() - startedMs) / 1000).toFixed(0)} s: ${text}`);
  const options = { ...given, onProgress };
  const measured = circumstances(options);
  const bench = await BENCHES.get(name)?.load();
  const result = await bench?.run(options);
  if (result === undefined || isInterrupted) return;
  process.stdout.write(`\n${tableText(result, measured)}`);
  const files = save(result, measured, RESULTS_FOLDER).map((path) => relative(process.cwd(), path));
  process.stdout.write(`files: ${files.join(", ")}\n\n`);
}

/** Ends all processes and removes all folders first. The benches then fail, which needs no message. */
function interrupt(): void {
  isInterrupted = true;
  say("stopping");
  void closeAll().then(() => process.exit(INTERRUPTED));
}

function say(text: string): void {
  process.stderr.write(`${text}\n`);
}

try {
  process.exitCode = await main(process.argv.slice(2));
} catch (error) {
  if (!isInterrupted) throw error;
}
