/**
 * Checks that each mutant still applies to the build, and that the record of kills is complete. No seed is run here:
 * see mutants.long.ts and `npm run mutants`.
 */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { PRODUCT_MUTANTS } from "../../cluster/torture/product/mutants.js";
import { changedFiles, SOUND_BUILD } from "./build.js";
import { whyNoKill } from "./directed.js";
import { fingerprintOf } from "./fingerprints.js";
import { checkerOf } from "./hunt.js";
import { type DirectedMutant, edited, isDirected } from "./mutant.js";
import { MUTANTS, SEEDED_MUTANTS } from "./mutants.js";
import { readKills } from "./record.js";

test("every mutant applies to the build and still parses", async () => {
  for (const mutant of [...MUTANTS, ...PRODUCT_MUTANTS]) {
    const changed = changedFiles(mutant);
    assert.ok(changed.size > 0, mutant.name);
    for (const [file, text] of changed) {
      // A data URL resolves no imports, so a valid module fails there. A module that cannot be parsed fails earlier,
      // with a SyntaxError.
      const error = await import(`data:text/javascript,${encodeURIComponent(text)}`).then(
        () => undefined,
        (reason) => reason,
      );
      assert.ok(!(error instanceof SyntaxError), `${mutant.name}, ${file}: ${error}`);
    }
  }
});

test("no two mutants have the same name", () => {
  assert.equal(new Set(MUTANTS.map(({ name }) => name)).size, MUTANTS.length);
});

test("a mutant whose text is not found exactly once is an error", () => {
  const edit = { file: "f.js", find: "x", replace: "y" };
  assert.throws(() => edited("a", [edit]), /f\.js has this text 0 times/);
  assert.throws(() => edited("x x", [edit]), /f\.js has this text 2 times/);
  assert.equal(edited("a x $&", [{ ...edit, replace: "$&" }]), "a $& $&");
});

test("each mutant has a recorded seed, or names a file of tests that exists", () => {
  const names = SEEDED_MUTANTS.map(({ name }) => name);
  assert.deepEqual([...readKills().keys()], names);
  for (const { name, killedBy } of MUTANTS.filter(isDirected)) {
    assert.ok(existsSync(join(SOUND_BUILD, "..", "test", `${killedBy[0]}.ts`)), name);
  }
});

test("the fingerprint of a mutant changes with its edits and with its test", () => {
  const edit = { file: "util/assert.js", find: "export function assert(", replace: "export function other(" };
  const mutant: DirectedMutant = { name: "m", defect: "", edits: [edit], killedBy: ["tidy.test", "words"] };
  const others: readonly DirectedMutant[] = [
    { ...mutant, edits: [{ ...edit, replace: "export function third(" }] },
    { ...mutant, killedBy: ["layers.test", "words"] },
    { ...mutant, killedBy: ["tidy.test", "other words"] },
  ];
  assert.equal(fingerprintOf({ ...mutant, defect: "in other words" }), fingerprintOf(mutant));
  for (const other of others) assert.notEqual(fingerprintOf(other), fingerprintOf(mutant));
});

test("only a failed assertion of the named test is a kill", () => {
  const result = (line: string, error = "") => `${line}\n  ---\n  name: '${error}'\n  ...\n`;
  const other = result("not ok 2 - another", "AssertionError");
  const reasonFor = (output: string) => whyNoKill(output + other, "named") ?? "killed";
  assert.equal(reasonFor(result("not ok 1 - the named one", "AssertionError")), "killed");
  assert.match(reasonFor(result("not ok 1 - the named one", "TypeError")), /not by an assertion/);
  assert.match(reasonFor(result("ok 1 - the named one")), /survives/);
  assert.match(reasonFor(result("ok 1 - the named one # SKIP")), /no test/);
  assert.match(reasonFor(""), /no test/);
});

test("the record has failures without the details of one run", () => {
  const violation = "read 12 key 3 QUORUM at n2: read less than was held (17 by ab, expected at least 18 by cd)";
  assert.equal(checkerOf(violation), "read less than was held");
  assert.equal(checkerOf("row 0100ab34cd56 differs among n1, n2, n3"), "a row differs among its owners");
  assert.equal(checkerOf("n1 holds 5 rows and counts 6"), "a node holds n rows and counts n");
  assert.equal(checkerOf("crash: AssertionError: so it is\n  at x.js"), "crash: AssertionError: so it is");
});
