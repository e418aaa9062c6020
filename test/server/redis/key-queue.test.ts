/** The queue of a key: which commands share one read and one write, and in which order they are served. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Claim, NO_ROOM, ReadBudget } from "../../../src/server/edge/read-budget.js";
import type { QueuedChange } from "../../../src/server/redis/change-group.js";
import type { Job, KeyChanges } from "../../../src/server/redis/key-changes.js";
import { KeyQueue } from "../../../src/server/redis/key-queue.js";
import type { Target } from "../../../src/server/redis/keyspace.js";
import { FailureRefusal } from "../../../src/server/redis/node-requests.js";
import { eventually } from "../../eventually.js";

const TARGET = { id: "k", kind: "agreed" } as Target;
const VALUE_BYTES_MAX = 100;

/** A queue whose store only notes which jobs came together. Each job is answered with its number. */
function queueOf(onChange: (numbers: number[]) => Promise<void> | void = () => {}) {
  const jobs: Job[] = [];
  const changes: number[][] = [];
  const make: KeyChanges["make"] = async (_target, together) => {
    const numbers = together.map((job) => jobs.indexOf(job));
    changes.push(numbers);
    await onChange(numbers);
    return numbers.map((number) => [number]);
  };
  const queue = new KeyQueue({ make } as KeyChanges, { valueBytesMax: VALUE_BYTES_MAX, requestDeadlineMs: 60_000 });
  const limits = { readBytesPendingMax: VALUE_BYTES_MAX, requestsPendingMax: 1 };
  const budget = new ReadBudget(limits, { count: () => {} }, { flowingBytes: 0 });
  const add = (differences: Partial<Job> = {}) => {
    const usual = { steps: [], read: "QUORUM", write: "QUORUM", watched: undefined, session: jobs.length, bytes: 1 };
    const job = { ...usual, claim: new Claim(budget.open()), ...differences } as Job;
    jobs.push(job);
    return queue.add(TARGET, job);
  };
  return { add, changes, queue, account: budget.open() };
}

function refusal(kind: string): FailureRefusal {
  return new FailureRefusal({ kind, detail: "as told", mayHaveApplied: false } as FailureRefusal["failure"]);
}

test("commands that come while one is under way wait for it, share the next change, and get their own replies", async () => {
  const held: (() => void)[] = [];
  const { add, changes } = queueOf(([first]) =>
    first === 0 ? new Promise((release) => held.push(release)) : undefined,
  );
  const first = add();
  await eventually(() => held.length > 0);
  const others = [add(), add()];
  await new Promise(setImmediate);
  assert.deepEqual(changes, [[0]]);
  for (const release of held) release();
  assert.deepEqual(await Promise.all([first, ...others]), [[0], [1], [2]]);
  assert.deepEqual(changes, [[0], [1, 2]]);
});

test("a waiting SET can yield to a write that arrived after it, and not to one that arrived before it", async () => {
  const { add } = queueOf();
  const senders = [2, 1, 3].map((arrivedMs) => ({ arrivedMs, hasLeft: () => true }));
  const [written, older, younger] = senders;
  const beforeMs = performance.now();
  await Promise.all([
    add({ sender: written }),
    add({ sender: older, write: undefined }),
    add({ sender: younger, write: undefined }),
  ]);
  assert.equal(older?.arrivedMs, 1);
  assert.ok((younger?.arrivedMs ?? 0) >= beforeMs);
});

test("a waiting SET does not yield to a change of several keys that was queued before it arrived", async () => {
  for (const [isSetLater, writesKey, mayYield] of [
    [true, true, false],
    [false, true, true],
    [true, false, true],
  ] as const) {
    let countsFromMs = 0;
    const { add, queue, account } = queueOf(() => {
      countsFromMs = sender.arrivedMs;
    });
    const targets = [TARGET, { ...TARGET, id: "other" }];
    const steps = [writesKey, true].map((writes) => ({ use: { writes } })) as unknown as QueuedChange["steps"];
    const change = { steps, targets, watched: [], session: 9, account, bytes: 1 };
    const changed = queue.addToAll(change, { make: async () => [["OK"]] });
    const arrivedMs = isSetLater ? performance.now() : 1;
    const sender = { arrivedMs, hasLeft: () => true };
    await Promise.all([changed, add({ sender })]);
    assert.equal(countsFromMs === arrivedMs, mayYield);
  }
});

test("changes of several keys that share a transaction go through the waiting commands only once", async () => {
  const { add, queue, account } = queueOf();
  const targets = [TARGET, { ...TARGET, id: "other" }];
  const steps = targets.map(() => ({ use: { writes: true } })) as unknown as QueuedChange["steps"];
  const change = { steps, targets, watched: [], session: 9, account, bytes: 0 };
  const maker = { make: async (changes: readonly unknown[]) => changes.map(() => ["OK"]) };
  const changed = Array.from({ length: 100 }, () => queue.addToAll(change, maker));
  let looks = 0;
  const sender = {
    get arrivedMs() {
      looks++;
      return 1;
    },
    hasLeft: () => true,
  };
  await Promise.all([...changed, add({ sender })]);
  assert.ok(looks < 10, `${looks} looks`);
});

test("a waiting SET does not yield to an earlier command that has followed another of its pipeline", async () => {
  const { add } = queueOf();
  const written = add({ sender: { arrivedMs: undefined, hasLeft: () => false } });
  const arrivedMs = performance.now();
  const sender = { arrivedMs, hasLeft: () => true };
  await Promise.all([written, add({ sender, write: undefined })]);
  assert.ok(sender.arrivedMs > arrivedMs);
});

test("commands with other levels have a change of their own", async () => {
  const { add, changes } = queueOf();
  await Promise.all([add(), add({ read: "ALL" }), add({ write: "ALL" }), add()]);
  assert.deepEqual(changes, [[0, 3], [1], [2]]);
});

test("no command overtakes an earlier one of its connection", async () => {
  const { add, changes } = queueOf();
  await Promise.all([add(), add({ session: 7, write: undefined }), add({ session: 7 }), add()]);
  assert.deepEqual(changes, [[0, 3], [1], [2]]);
});

test("commands share a change only as far as they fit into one value", async () => {
  const { add, changes } = queueOf();
  await Promise.all([add({ bytes: 60 }), add({ bytes: 60 }), add({ bytes: 40 }), add({ bytes: 500 })]);
  assert.deepEqual(changes, [[0, 2], [1], [3]]);
});

test("no command is refused for the size of the others", async () => {
  const { add } = queueOf((numbers) => {
    if (numbers.includes(1)) throw refusal("too-large");
  });
  const outcomes = await Promise.allSettled([add(), add(), add()]);
  assert.deepEqual(
    outcomes.map(({ status }) => status),
    ["fulfilled", "rejected", "fulfilled"],
  );
});

test("after any other failure no command is repeated, because it may have been applied", async () => {
  const { add, changes } = queueOf(() => {
    throw refusal("timeout");
  });
  await Promise.all([add(), add()].map((replies) => assert.rejects(replies, FailureRefusal)));
  assert.deepEqual(changes, [[0, 1]]);
});

test("a command that fills the budget by itself is refused for good, and no other with it", async () => {
  const limits = { readBytesPendingMax: VALUE_BYTES_MAX, requestsPendingMax: 10 };
  const budget = new ReadBudget(limits, { count: () => {} }, { flowingBytes: 0 });
  // Each job keeps a reply of about 48 MB, and the first of those that come together pays for their read.
  const reply = new Array<number>(1_000_000).fill(1);
  const make: KeyChanges["make"] = async (_target, together) => {
    const { claim } = together[0] as Job;
    if (claim.account !== large) return [[1]];
    const noRoom = new FailureRefusal({ ...NO_ROOM, mayHaveApplied: false } as FailureRefusal["failure"]);
    if (!claim.mayGrow) await new Promise<void>((begin, fail) => claim.wait(600_000, begin, () => fail(noRoom)));
    return [[reply]];
  };
  const queue = new KeyQueue({ make } as KeyChanges, { valueBytesMax: VALUE_BYTES_MAX, requestDeadlineMs: 60_000 });
  const [large, small] = [budget.open(), budget.open()];
  const jobs = [large, large, large, large, small].map((account) => {
    const job = { steps: [], read: "QUORUM", session: account.rank, bytes: 1, claim: new Claim(account) };
    return queue.add(TARGET, job as unknown as Job).then(() => "served", JSON.stringify);
  });
  const outcomes = await Promise.all(jobs);
  assert.match(outcomes[3] as string, /UNSUPPORTED .* name fewer keys at once/);
  assert.deepEqual(outcomes.toSpliced(3, 1), ["served", "served", "served", "served"]);
});
