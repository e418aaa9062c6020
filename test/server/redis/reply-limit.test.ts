/** The replies of a transaction stay in memory until the last one is known, so their sum has a limit. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type CommandStep, DECIDES, READS, withReplyLimit } from "../../../src/server/redis/command.js";
import { Draft } from "../../../src/server/redis/draft.js";
import { JobRefusal, Refusal, replyLimiter } from "../../../src/server/redis/reply.js";

/** Two of these fit into a reply, and three do not. */
const LARGE = "v".repeat(30 * 1024 * 1024);

async function runAll(steps: readonly CommandStep[]): Promise<void> {
  const draft = new Draft(undefined, 0, 0, false);
  for (const step of steps) {
    await step.prepare?.(draft);
    step.work(draft);
  }
}

test("no further script runs once the replies or errors before it are too large", async () => {
  for (const reply of [LARGE, new Refusal(LARGE)]) {
    let runs = 0;
    const script: CommandStep = { key: "k", use: DECIDES, prepare: async () => void runs++, work: () => reply };
    await assert.rejects(runAll(withReplyLimit(Array(10).fill(script))), JobRefusal);
    assert.equal(runs, 3);
  }
});

test("the replies of a transaction that runs as a pipeline are not kept beyond the limit", () => {
  const isKept = Array(5)
    .fill(LARGE)
    .map(replyLimiter())
    .map((reply) => !(reply instanceof Refusal));
  assert.deepEqual(isKept, [true, true, true, false, false]);
});

test("the replies of a try that met a conflict do not count toward the next", async () => {
  const steps = withReplyLimit(Array(2).fill({ key: "k", use: READS, work: () => LARGE }));
  await runAll(steps);
  await assert.doesNotReject(runAll(steps));
});
