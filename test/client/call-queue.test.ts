/** How the calls of one client wait for each other. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { asQueuedCall, CallQueue, QueuedCall } from "../../src/client/conditional/call-queue.js";
import { MurmurError } from "../../src/client/errors.js";
import type { ClientLimits } from "../../src/client/limits.js";
import { SimWorld } from "./sim-world.js";

const keys = (...names: string[]) => names.map((key) => ({ bucket: "shop", key }));
const STOCK = keys("stock");
const newParts = () => ({ world: new SimWorld(), limits: {} as ClientLimits, callQueue: new CallQueue() });
const soon = (queuedCall: Promise<boolean>) =>
  Promise.race([queuedCall, new Promise((end) => setImmediate(end, "waits"))]);

test("calls that only read a common key do not wait for each other, but its writer does", async () => {
  const deps = newParts();
  const write = (key: string) => soon(new QueuedCall(deps, undefined).beforeWrite(STOCK, keys(key)));
  assert.deepEqual(await Promise.all(["a", "b", "stock", "c"].map(write)), [true, true, "waits", "waits"]);
});

test("a function that does not return holds up the others for a second", async () => {
  const deps = newParts();
  const first = new QueuedCall(deps, undefined);
  await first.beforeWrite(STOCK, STOCK);
  await first.beforeNextRun(1);
  const second = new QueuedCall(deps, undefined).beforeWrite(STOCK, STOCK);
  assert.equal(await soon(second), "waits");
  assert.equal(await soon(deps.world.passing(1000, second)), true);
});

test("a signal ends one wait, and an outage ends all", async () => {
  const deps = newParts();
  const controller = new AbortController();
  const first = asQueuedCall(deps, {}, async (queuedCall) => {
    await queuedCall.beforeWrite(STOCK, STOCK);
    controller.abort(new Error("no longer wanted"));
    await assert.rejects(aborted, /no longer wanted/);
    throw new MurmurError({ code: "timeout", detail: "no answer" });
  });
  const aborted: Promise<boolean> = asQueuedCall(deps, controller, (queuedCall) =>
    queuedCall.beforeWrite(STOCK, STOCK),
  );
  const others = [1, 2].map(() => new QueuedCall(deps, undefined).beforeWrite(STOCK, STOCK));
  await assert.rejects(first, { code: "timeout" });
  assert.deepEqual(await Promise.all(others.map(soon)), [true, true]);
});

/** Makes calls that have all read the stock, and wanted to write it. Each further read or write takes one round. */
async function burst(count: number, stillWrites: (call: number, commits: number) => boolean, mayRunEarly = true) {
  const deps = newParts();
  const committed: number[] = [];
  let rounds = 0;
  const roundTrip = async () => {
    const round = rounds + 1;
    await new Promise((end) => setImmediate(end));
    rounds = Math.max(rounds, round);
  };
  const perform = async (queuedCall: QueuedCall, call: number) => {
    for (let runs = 1; runs <= count; runs++) {
      const isFresh = await queuedCall.beforeWrite(STOCK, STOCK, mayRunEarly);
      if (isFresh) await roundTrip();
      if (isFresh && stillWrites(call, committed.length)) {
        committed.push(call);
        queuedCall.onCommitted();
        return runs;
      }
      await queuedCall.beforeNextRun(runs);
      await roundTrip();
      if (!stillWrites(call, committed.length)) return runs + 1;
    }
    return count;
  };
  const calls = Array.from({ length: count }, (_, call) =>
    asQueuedCall(deps, {}, (queuedCall) => perform(queuedCall, call)),
  );
  const runsMax = Math.max(...(await Promise.all(calls)));
  return { rounds, runsMax, committed };
}

test("calls that end without a write do not wait for each other, whichever client has used up the stock", async () => {
  for (const stock of [3, 0]) {
    const { rounds, committed } = await burst(400, (_call, commits) => commits < stock);
    assert.equal(committed.length, stock);
    assert.ok(rounds <= 10, `${rounds} rounds`);
  }
});

test("writers among such calls keep their order, and run only a few times", async () => {
  // Each call has a twin, and the second one has nothing to do once the first has written.
  const isDue = (call: number, commits: number) => call >> 1 >= commits;
  const { committed, runsMax } = await burst(200, isDue);
  assert.deepEqual(
    committed,
    Array.from({ length: 100 }, (_, pair) => 2 * pair),
  );
  assert.ok(runsMax <= 6, `${runsMax} runs`);
  assert.equal((await burst(200, isDue, false)).runsMax, 2);
});
