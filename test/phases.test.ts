/** Timing a phase of .ci/run never changes an exit code, and the summary is printed after a failure too. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, test } from "node:test";

const folder = mkdtempSync(join(tmpdir(), "murmur-phases-"));
after(() => rmSync(folder, { recursive: true }));
let runs = 0;

/** Runs the lines as .ci/run would. */
function run(lines: string, file = join(folder, String(runs++))) {
  const script = `set -euo pipefail; source .ci/phases; trap 'print_phases || true' EXIT; ${lines}`;
  const cwd = join(import.meta.dirname, "../../");
  return spawnSync("bash", ["-c", script], { cwd, env: { ...process.env, MURMUR_PHASES: file }, encoding: "utf8" });
}

describe("the phases of .ci/run", { skip: process.platform === "win32" }, () => {
  test("a timed command has the exit code and the output that it would have alone", () => {
    const cases: [lines: string, status: number, stdout: string][] = [
      ["timed one echo a; echo b", 0, "a\nb\n"],
      ["timed one sh -c 'exit 7'; echo b", 7, ""],
      ["steps() ( sh -c 'exit 3'; echo a ); timed one steps; echo b", 3, ""],
      ["steps() ( sh -c 'exit 3'; echo a ); timed one steps & wait $!; echo b", 3, ""],
      ["{ timed one sh -c 'exit 4' && timed two echo a; } & wait $!; echo b", 4, ""],
      ["word=$(timed one sh -c 'exit 5'); echo b", 5, ""],
      ["WORD=a timed one sh -c 'echo $WORD'", 0, "a\n"],
    ];
    for (const [lines, status, stdout] of cases) {
      for (const file of [undefined, "", join(folder, "missing", "file")]) {
        const ran = run(lines, file);
        assert.deepEqual([ran.status, ran.stdout], [status, stdout], `${lines} with ${file}`);
      }
    }
  });

  test("the summary has the phases of the scripts and of the test runner, and marks those that did not pass", () => {
    const library = new URL("phases.js", import.meta.url);
    const runner = `"${process.execPath}" -e 'import("${library}").then((phases) => phases.beginPhase("two")("failed"))'`;
    const { status, stderr } = run(`timed one true; ${runner}; timed three false`);
    assert.equal(status, 1);
    assert.match(stderr, /^phase: one took \d+ s\nphase: two took \d+ s\n/);
    const summary = stderr.replace(/^ *(\d+:\d\d +)+/gm, "").split("\n");
    assert.deepEqual(summary.slice(-5), [
      "one",
      "two (failed)",
      "three (failed, or was still running)",
      "the whole run",
      "",
    ]);
  });
});
