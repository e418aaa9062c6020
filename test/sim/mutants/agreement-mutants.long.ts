/** The walk over interleavings of an agreement kills its mutants, by the recorded seeds. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { walkAgreement } from "../../../src/sim/agreement-walk.js";
import { AGREEMENT_MUTANTS } from "./agreement-mutants.js";
import { makeBuild, removeBuild } from "./build.js";

for (const mutant of AGREEMENT_MUTANTS) {
  const { name, killedBy } = mutant;
  if (killedBy === undefined) continue;
  test(`a walk kills the mutant ${name}`, async () => {
    const { nodes, seed } = killedBy;
    const folder = makeBuild(mutant);
    try {
      const file = pathToFileURL(join(folder, "src", "sim", "agreement-walk.js")).href;
      const broken: { walkAgreement: typeof walkAgreement } = await import(file);
      assert.notEqual(broken.walkAgreement(seed, { nodes }), undefined, "it survives: look for another seed");
      assert.equal(walkAgreement(seed, { nodes }), undefined, "it fails without the defect too");
    } finally {
      removeBuild(folder);
    }
  });
}

test("thousands of walks show no violation", () => {
  for (let seed = 1; seed <= 1000; seed++) {
    for (const nodes of [3, 5]) assert.equal(walkAgreement(seed, { nodes }), undefined, `seed ${seed}, ${nodes} nodes`);
  }
});
