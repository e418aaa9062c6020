/** Each mutant of changes of the layout fails the test that it names. `npm test` runs those tests without a defect. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { makeBuild, removeBuild, SOUND_BUILD } from "./build.js";
import { LAYOUT_MUTANTS } from "./layout-mutants.js";

/** What the named tests import from `test/`. */
const HELPERS = ["eventually", "core/replica/tombstone-cluster", "core/cluster-log/logged-cluster"];

for (const mutant of LAYOUT_MUTANTS) {
  test(`a test kills the mutant ${mutant.name}`, (context) => {
    const [file, words] = mutant.killedBy;
    const folder = makeBuild(mutant);
    context.after(() => removeBuild(folder));
    const pathIn = (build: string, name: string) => join(build, "test", `${name}.js`);
    for (const name of [file, ...HELPERS]) cpSync(pathIn(SOUND_BUILD, name), pathIn(folder, name));
    const flags = ["--test-reporter=tap", `--test-name-pattern=${words}`];
    const env = { ...process.env, NODE_TEST_CONTEXT: undefined };
    const { stdout, stderr } = spawnSync(process.execPath, [...flags, pathIn(folder, file)], { env, encoding: "utf8" });
    assert.match(stdout + stderr, new RegExp(`^not ok .*${words}[^]*?name: 'AssertionError'`, "m"));
  });
}
