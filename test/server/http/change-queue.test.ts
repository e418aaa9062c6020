/** The queue of a node's changes of the cluster. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Problem } from "../../../src/api/problem.js";
import { ChangeQueue } from "../../../src/server/layout/change-queue.js";

test("a lost majority answers the changes that wait, and neither that nor an error holds up later ones", async () => {
  const queue = new ChangeQueue();
  const problem = new Problem("unavailable", "no majority");
  const results = [queue.add(async () => queue.refuseWaiting(problem)), queue.add(async () => "made")];
  assert.deepEqual(await Promise.all(results), [undefined, problem]);
  await assert.rejects(queue.add(() => Promise.reject(new Error("broken"))));
  assert.equal(await queue.add(async () => "made"), "made");
});

test("the queue is bounded", async () => {
  const queue = new ChangeQueue();
  const results = await Promise.all(Array.from({ length: 1001 }, () => queue.add(async () => "made")));
  assert.equal(
    results.findIndex((result) => result instanceof Problem),
    1000,
  );
});
