/**
 * Runs several files of tests in this process, one after the other. A process for each file would load and optimise
 * the same code again and again, which costs more than the tests do.
 *
 * Each file becomes a suite with its name, so its hooks apply to its own tests alone. It is loaded only when the one
 * before it is over.
 */
import { appendFileSync, rmSync, writeFileSync } from "node:fs";
import { describe } from "node:test";
import "./seed.js";

export interface FileTime {
  readonly name: string;
  readonly seconds: number;
}

/**
 * `names` are those of sources below test/. Until this process ends, `noteFile` says where it is, in case it hangs.
 * `timesFile` gets a line of JSON with the CPU time of each file, which does not count the waits for a shared core.
 */
export async function runFiles(names: readonly string[], noteFile: string, timesFile: string): Promise<void> {
  process.once("exit", () => rmSync(noteFile, { force: true }));
  for (const name of names) {
    writeFileSync(noteFile, name);
    const before = process.cpuUsage();
    await describe(name, async () => void (await import(`./${name.replace(/\.ts$/, ".js")}`)));
    const { user, system } = process.cpuUsage(before);
    const time: FileTime = { name, seconds: (user + system) / 1e6 };
    appendFileSync(timesFile, `${JSON.stringify(time)}\n`);
  }
  writeFileSync(noteFile, `a timer, socket or process that was left by one of ${names.join(", ")}`);
}
