/** Runs the test that a mutant names, with its defect. The ordinary runs of the tests show that it passes without. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { NO_GC_THREADS } from "../../v8-flags.js";
import { KEEP_LINKS, withBuild } from "./build.js";
import type { DirectedMutant } from "./mutant.js";

/** A test takes about a second. After this time it hangs, which is no kill. */
const TEST_MS_MAX = 180_000;
const OUTPUT_BYTES_MAX = 2 ** 26;
/** The tests that load.ts can load. */
const OF_CORE = /^(core|sim)\/(?!calls\/)/;
const WITH_OWN_LOADER = ["--experimental-vm-modules", join(import.meta.dirname, "run-test.js")];
/** The result of a test with its details, in the Test Anything Protocol. */
const RESULT = /^( *)(?<verdict>ok|not ok) \d+ - (?<name>[^\n]*)\n.*?^\1 {2}\.\.\.$/gms;

/** Why the mutant does not count as killed by its test; undefined if it does. */
export function whyTestSpares(mutant: DirectedMutant): Promise<string | undefined> {
  const [file, words] = mutant.killedBy;
  const pattern = words.replace(/[^\w ]/g, "\\$&");
  const loader = OF_CORE.test(file) ? WITH_OWN_LOADER : KEEP_LINKS;
  const flags = [NO_GC_THREADS, "--test-reporter=tap", `--test-name-pattern=${pattern}`, ...loader];
  return withBuild(mutant, async (folder) =>
    whyNoKill(await outputOf([...flags, join(folder, "test", `${file}.js`)]), words),
  );
}

function outputOf(argv: readonly string[]): Promise<string> {
  const env = { ...process.env, NODE_OPTIONS: undefined, NODE_TEST_CONTEXT: undefined, MURMUR_FUZZ_SEED: undefined };
  const options = { env, timeout: TEST_MS_MAX, killSignal: "SIGKILL", maxBuffer: OUTPUT_BYTES_MAX } as const;
  return new Promise((resolve) =>
    execFile(process.execPath, argv, options, (_, stdout, stderr) => resolve(stdout + stderr)),
  );
}

/**
 * A kill is a test with these words that has run and failed an assertion. Any other error may come from an edit that no
 * longer fits the code around it.
 */
export function whyNoKill(output: string, words: string): string | undefined {
  const named = [...output.matchAll(RESULT)].filter(
    ({ groups }) => groups?.name?.includes(words) && !groups.name.includes("# SKIP"),
  );
  if (named.length === 0) return `no test with "${words}" in its name has run to its end:\n${output.slice(-1000)}`;
  const failures = named.filter(({ groups }) => groups?.verdict === "not ok").map(([text]) => text);
  if (failures.length === 0) return `it survives the test "${words}"`;
  if (failures.some((text) => /^ *name: 'AssertionError'$/m.test(text))) return undefined;
  return `its test fails, but not by an assertion:\n${failures[0]}`;
}
