/**
 * Checks that each mutant still applies to the build, and that the record of kills is complete. No seed is run here:
 * see mutants.long.ts and `npm run mutants`.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { changedFiles } from "./build.js";
import { EXPIRY_MUTANTS } from "./expiry-mutants.js";
import { FEED_MUTANTS } from "./feed-mutants.js";
import { checkerOf, SEEDS_MAX } from "./hunt.js";
import { DIRECTED_INDEX_MUTANTS } from "./index-mutants.js";
import { LAYOUT_MUTANTS } from "./layout-mutants.js";
import { edited, isDirected } from "./mutant.js";
import { MUTANTS } from "./mutants.js";
import { readKills } from "./record.js";

test("every mutant applies to the build and still parses", async () => {
  for (const mutant of [...MUTANTS, ...LAYOUT_MUTANTS, ...DIRECTED_INDEX_MUTANTS, ...FEED_MUTANTS, ...EXPIRY_MUTANTS]) {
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

test("no two mutants have the same name, and there are at least 15", () => {
  assert.equal(new Set(MUTANTS.map(({ name }) => name)).size, MUTANTS.length);
  assert.ok(MUTANTS.length >= 15);
});

test("a mutant whose text is not found exactly once is an error", () => {
  const edit = { file: "f.js", find: "x", replace: "y" };
  assert.throws(() => edited("a", [edit]), /f\.js has this text 0 times/);
  assert.throws(() => edited("x x", [edit]), /f\.js has this text 2 times/);
  assert.equal(edited("a x $&", [{ ...edit, replace: "$&" }]), "a $& $&");
});

/**
 * No seed is known that kills them: the simulation seldom draws their faults. coordinator/range.test.ts,
 * coordinator/repeated-writes.test.ts and repair/hints.test.ts fail with them.
 */
const UNKILLED = new Set(["page-goes-on-past-the-shortest", "late-write-is-new", "hint-given-up-at-once"]);

test("the record has a seed that kills each mutant that names no test", () => {
  const kills = readKills();
  const known = MUTANTS.filter((mutant) => !isDirected(mutant) && !UNKILLED.has(mutant.name)).map(({ name }) => name);
  assert.deepEqual([...kills.keys()], known);
  for (const [name, { seed }] of kills) assert.ok(seed >= 1 && seed <= SEEDS_MAX, name);
});

test("the record has failures without the details of one run", () => {
  const violation = "read 12 key 3 QUORUM at n2: read less than was held (17 by ab, expected at least 18 by cd)";
  assert.equal(checkerOf(violation), "read less than was held");
  assert.equal(checkerOf("row 0100ab34cd56 differs among n1, n2, n3"), "a row differs among its owners");
  assert.equal(checkerOf("n1 holds 5 rows and counts 6"), "a node holds n rows and counts n");
  assert.equal(checkerOf("crash: AssertionError: so it is\n  at x.js"), "crash: AssertionError: so it is");
});
