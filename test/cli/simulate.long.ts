/** `murmur simulate`: its output. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { drawScript } from "../../src/sim/script/draw.js";
import { simulate } from "../../src/sim/simulation.js";
import { murmur } from "./harness.js";

test("--json prints one line for each seed, in order, with nothing that differs between two runs", async () => {
  const { code, stdout } = await murmur(["simulate", "--seed", "33", "--seeds", "2", "--json"]);
  assert.equal(code, 0);
  const lines = stdout
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line) as unknown);
  assert.deepEqual(lines, JSON.parse(JSON.stringify([33, 34].map((seed) => simulate(drawScript(seed))))));
  const names = ["seed", "ok", "traceHash", "simulatedMs", "operations", "faults", "probes", "checks"];
  assert.deepEqual(Object.keys(lines[0] as object), names);
});

test("--trace prints every event, and then the summary", async () => {
  const { code, stdout } = await murmur(["simulate", "--seed", "26", "--trace"]);
  assert.equal(code, 0);
  const events: string[] = [];
  simulate(drawScript(26), (line) => events.push(line));
  assert.ok(stdout.startsWith(`${events.join("\n")}\n1 seed, `));
  assert.match(stdout, /^checks +made +excused$/m);
  assert.match(stdout, /^ {2}cluster: in the end all replicas are ready and equal +1 +0$/m);
  // One seed takes few of the rare paths, so a list of those it missed would say nothing.
  assert.doesNotMatch(stdout, /^never taken: /m);
});
