import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Admission } from "../../../src/server/edge/admission.js";
import { type Account, Claim, ReadBudget } from "../../../src/server/edge/read-budget.js";
import { eventually } from "../../eventually.js";

const MIB = 1024 * 1024;

/** A budget of 8 MiB, of which 2 MiB may be under way, and reads that end when the test says so. */
function budgetOf(requestsPendingMax = 100) {
  const answers = { flowingBytes: 0 };
  const budget = new ReadBudget({ readBytesPendingMax: 8 * MIB, requestsPendingMax }, { count: () => {} }, answers);
  const start = (bytes: number, claim = new Claim(budget.open()), waitMs = 60_000) => {
    const read = { state: "waits", end: () => {} };
    claim.fetch<string>(
      {
        waitMs,
        run: (allowance, _waitedMs, done) => {
          if (allowance.take(bytes, "expected") !== undefined) return done("failed");
          Object.assign(read, { state: "runs", end: () => done("ok") });
        },
        sizeOf: (outcome) => (outcome === "ok" ? bytes : undefined),
        refused: () => "refused",
      },
      (state) => Object.assign(read, { state }),
    );
    return read;
  };
  const holder = (bytes: number): Account => {
    const account = budget.open();
    new Claim(account).hold(bytes);
    return account;
  };
  return { budget, answers, start, holder };
}

test("large reads take turns in the order of their age, and small ones pass them", async () => {
  const { start, budget } = budgetOf();
  const older = new Claim(budget.open());
  const [first, young, old] = [start(2 * MIB), start(2 * MIB), start(2 * MIB, older)];
  assert.deepEqual([first.state, young.state, old.state, start(1000).state], ["runs", "waits", "waits", "runs"]);
  first.end();
  await eventually(() => old.state === "runs");
  assert.equal(young.state, "waits");
  old.end();
  await eventually(() => young.state === "runs");
  assert.equal(budget.waitingRequests, 0);
});

test("a read that is larger than the whole budget runs, and gives all back", async () => {
  const { start, budget } = budgetOf();
  const account = budget.open();
  start(50 * MIB, new Claim(account)).end();
  assert.equal(budget.usedBytes, 50 * MIB);
  account.close();
  await nextTurn();
  assert.deepEqual([budget.usedBytes, budget.fetchingBytes], [0, 0]);
});

test("reads wait for answers that clients are reading, and are refused if they are late or too many", async () => {
  const { start, answers } = budgetOf(2);
  answers.flowingBytes = 8 * MIB;
  const [patient, hasty] = [start(MIB), start(MIB, undefined, 0)];
  assert.equal(start(MIB).state, "refused");
  await eventually(() => hasty.state === "refused");
  assert.equal(patient.state, "waits");
  answers.flowingBytes = 0;
  await eventually(() => patient.state === "runs");
});

test("of requests that fill the budget and all need more, the oldest goes on, and what it waits for", async () => {
  const { start, holder } = budgetOf();
  const [old, young] = [holder(5 * MIB), holder(5 * MIB)];
  const waiting = start(MIB, new Claim(young));
  assert.equal(start(MIB, new Claim(old)).state, "runs");
  const blocking = start(MIB / 2, new Claim(young, [[{ account: old }]]));
  await eventually(() => blocking.state === "runs");
  assert.equal(waiting.state, "waits");
  old.close();
  await eventually(() => waiting.state === "runs");
});

test("large reads that wait leave admission to small requests", async () => {
  const { start, budget, answers } = budgetOf();
  const admission = new Admission({ admissionWaitMs: 100 }, budget);
  const sender = { socket: {}, bucketName: "b" };
  answers.flowingBytes = 8 * MIB;
  const reads = Array.from({ length: 60 }, () => admission.enter("read", sender) && start(33 * 1024));
  await nextTurn();
  for (let beats = 0; beats < 5; beats++) admission.beat(20, 1);
  assert.ok(admission.enter("read", sender));
  answers.flowingBytes = 0;
  await eventually(() => reads.every((read) => read && read.state === "runs"));
});

test("a client that does not read holds up only its own reads", async () => {
  const { start, budget } = budgetOf();
  const client = { writableLength: 5 * MIB, waitingRequests: 0, isWaitingFor: () => false };
  const own = start(MIB, new Claim(budget.open(client)));
  await nextTurn();
  assert.deepEqual([own.state, start(MIB).state, client.waitingRequests], ["waits", "runs", 1]);
  client.writableLength = 0;
  await eventually(() => own.state === "runs");
});
