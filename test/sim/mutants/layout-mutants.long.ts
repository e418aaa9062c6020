/** Each mutant of changes of the layout, of indexes or of feeds fails the test that it names. `npm test` runs those tests without a defect. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { makeBuild, removeBuild, SOUND_BUILD } from "./build.js";
import { FEED_MUTANTS } from "./feed-mutants.js";
import { DIRECTED_INDEX_MUTANTS } from "./index-mutants.js";
import { LAYOUT_MUTANTS } from "./layout-mutants.js";

for (const mutant of [...LAYOUT_MUTANTS, ...DIRECTED_INDEX_MUTANTS, ...FEED_MUTANTS]) {
  test(`a test kills the mutant ${mutant.name}`, (context) => {
    const [file, words] = mutant.killedBy;
    const folder = makeBuild(mutant);
    context.after(() => removeBuild(folder));
    cpSync(join(SOUND_BUILD, "test"), join(folder, "test"), { recursive: true });
    const flags = ["--test-reporter=tap", `--test-name-pattern=${words}`];
    const env = { ...process.env, NODE_TEST_CONTEXT: undefined };
    const { stdout, stderr } = spawnSync(process.execPath, [...flags, join(folder, "test", `${file}.js`)], {
      env,
      encoding: "utf8",
    });
    assert.match(stdout + stderr, new RegExp(`^not ok .*${words}[^]*?name: 'AssertionError'`, "m"));
  });
}
