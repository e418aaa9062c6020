/** 64 clients on the same keys beside one, in simulated time, with 10 ms between the nodes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Contention, type Load } from "./contention.js";

function measure(clients: number, load: Load) {
  const contention = new Contention(10);
  const tally = contention.add(clients, load);
  contention.cluster.run(1500);
  const before = { commits: tally.commits, messages: contention.messages };
  contention.cluster.run(3000);
  const commits = tally.commits - before.commits;
  return { ...tally, commits, messagesEach: Math.round((contention.messages - before.messages) / commits) };
}

const LOADS: readonly Load[] = [
  { style: "blind", keys: 10, of: 20 },
  { style: "plain", keys: 2, of: 2, timeoutMs: 30_000 },
  { style: "transaction", keys: 10, of: 20 },
  { style: "transaction", keys: 2, of: 2 },
  // Clients send the requests of a single key to its first owner.
  { style: "update", keys: 1, of: 1, at: ["n1"] },
];

for (const load of LOADS) {
  test(`64 clients commit at least 0.7 of what one does: ${load.style}, ${load.keys} of ${load.of} keys`, (context) => {
    const [one, many] = [measure(1, load), measure(64, load)];
    context.diagnostic(JSON.stringify({ one, many }));
    assert.ok(one.commits > 10 && many.commits >= 0.7 * one.commits);
    assert.equal(many.unknown, 0);
    // Blind writers cannot all get their tickets within the deadline, and some are refused.
    if (load.style !== "blind") assert.equal(many.failures, 0);
    assert.ok(many.messagesEach <= 4 * one.messagesEach);
  });
}
