/** Tests that each of some mutants fails the test that it names. `npm test` runs those tests without a defect. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { changedFiles, makeBuild, removeBuild, SOUND_BUILD } from "./build.js";
import type { DirectedMutant } from "./mutant.js";

export function testDirected(mutants: readonly DirectedMutant[]): void {
  // A copy of the build takes longer than most of the tests, so all mutants share one.
  const folder = makeBuild({ name: "none", defect: "none", edits: [] });
  cpSync(join(SOUND_BUILD, "test"), join(folder, "test"), { recursive: true });
  after(() => removeBuild(folder));
  for (const mutant of mutants) {
    test(`a test kills the mutant ${mutant.name}`, () => {
      const [file, words] = mutant.killedBy;
      const changed = changedFiles(mutant);
      for (const [name, text] of changed) writeFileSync(join(folder, "src", name), text);
      const flags = ["--test-reporter=tap", `--test-name-pattern=${words}`];
      const env = { ...process.env, NODE_TEST_CONTEXT: undefined };
      const { stdout, stderr } = spawnSync(process.execPath, [...flags, join(folder, "test", `${file}.js`)], {
        env,
        encoding: "utf8",
      });
      for (const name of changed.keys()) cpSync(join(SOUND_BUILD, "src", name), join(folder, "src", name));
      assert.match(stdout + stderr, new RegExp(`^not ok .*${words}[^]*?name: 'AssertionError'`, "m"));
    });
  }
}
