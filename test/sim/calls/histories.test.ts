/** The real client against simulated nodes. histories.long.ts runs many more histories. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { foundScripts } from "./found.js";
import { drawScript, type Fate } from "./script.js";
import { simulate } from "./simulate.js";

/** The seed decides which nodes a client chooses. With several, a script still meets its defect when those choices change. */
const VARIANTS = 8;

for (const [mutant, script] of foundScripts()) {
  test(`the history that has found ${mutant} keeps the promises`, async () => {
    for (let seed = script.seed; seed < script.seed + VARIANTS; seed++) {
      const { violations, trace } = await simulate({ ...script, seed });
      assert.deepEqual(violations, [], trace.join("\n"));
    }
  });
}

/** The trace of one put whose requests have these fates. */
async function traceOfPut(...fates: Fate[]): Promise<string> {
  const put = { kind: "put", key: 0, afterMs: 0, level: "QUORUM", timeoutMs: 2000, fates } as const;
  const calm = { seed: 1, shape: "three-nodes", type: "register", isCreated: false, hasFeed: false } as const;
  const programs = [{ caller: "client", datacenter: "dc1", calls: [put] }] as const;
  const { trace, violations } = await simulate({ ...calm, commitMs: 1, offsetsMs: [0, 0, 0], faults: [], programs });
  assert.deepEqual(violations, []);
  return trace.join("\n");
}

test("beside a silent node, a hedge and a final retry end a put", async () => {
  assert.match(await traceOfPut({ requestMs: 3000 }), /hedge.* gets 204\n.*\n.*final.* gets 204\n.*a1 ends: ok/);
});

test("a slow first attempt ends its call, if its hedge is slow too", async () => {
  const slow = { responseMs: 800 };
  for (const responseMs of [800, 1400]) {
    const trace = await traceOfPut({ responseMs }, slow, slow);
    assert.match(trace, /request 1 to n. gets 204\n.*a1 ends: ok/);
    assert.doesNotMatch(trace, /final/);
  }
});

test("a history depends on nothing but its seed", async () => {
  for (let seed = 1; seed <= 5; seed++) {
    const [first, second] = [await simulate(drawScript(seed)), await simulate(drawScript(seed))];
    assert.ok(first.history.entries.length > 0);
    assert.deepEqual(second.trace, first.trace);
  }
});
