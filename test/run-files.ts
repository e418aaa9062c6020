/**
 * Runs several files of tests in this process, one after the other. A process for each file would load and optimise
 * the same code again and again, which costs more than the tests do.
 *
 * Each file becomes a suite with its name, so its hooks apply to its own tests alone. It is loaded only when the one
 * before it is over.
 */
import { rmSync, writeFileSync } from "node:fs";
import { describe } from "node:test";
import "./seed.js";

/** `names` are those of sources below test/. Until this process ends, `noteFile` says where it is, in case it hangs. */
export async function runFiles(names: readonly string[], noteFile: string): Promise<void> {
  process.once("exit", () => rmSync(noteFile, { force: true }));
  for (const name of names) {
    writeFileSync(noteFile, name);
    await describe(name, async () => void (await import(`./${name.replace(/\.ts$/, ".js")}`)));
  }
  writeFileSync(noteFile, `a timer, socket or process that was left by one of ${names.join(", ")}`);
}
