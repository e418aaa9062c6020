/** Which waiting changes of several keys share a transaction, and which are refused. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Claim, ReadBudget } from "../../../src/server/edge/read-budget.js";
import type { CommandStep } from "../../../src/server/redis/command.js";
import type { KeyChanges } from "../../../src/server/redis/key-changes.js";
import { KeyQueue } from "../../../src/server/redis/key-queue.js";
import type { Target } from "../../../src/server/redis/keyspace.js";
import { FailureRefusal } from "../../../src/server/redis/node-requests.js";
import { JobRefusal, type Refusal } from "../../../src/server/redis/reply.js";

/** A change is named by its keys, which are letters. It is answered with that name, or the first word of its refusal. */
function queueOf(onMake: (names: string[]) => void = () => {}, requestDeadlineMs = 60_000) {
  const tried: string[] = [];
  const make = async (changes: readonly { readonly steps: readonly CommandStep[] }[]) => {
    const names = changes.map(({ steps }) => steps.map(({ key }) => key).join(""));
    tried.push(names.join(" "));
    onMake(names);
    return names.map((name) => [name]);
  };
  const makeOne: KeyChanges["make"] = (_target, jobs) => make(jobs);
  const queue = new KeyQueue({ make: makeOne } as KeyChanges, { valueBytesMax: 100, requestDeadlineMs });
  const budget = new ReadBudget(
    { readBytesPendingMax: 100, requestsPendingMax: 1 },
    { count: () => {} },
    { flowingBytes: 0 },
  );
  const add = (name: string, session = 0) => {
    const steps = [...name].map((key) => ({ key, use: { writes: true } }) as CommandStep);
    const targets = [...name].map((id) => ({ id, kind: "agreed" }) as Target);
    const common = { steps, session, bytes: 1, account: budget.open() };
    const job = {
      ...common,
      read: "QUORUM",
      write: "QUORUM",
      watched: undefined,
      claim: new Claim(common.account),
    } as const;
    const replies =
      new Set(name).size === 1
        ? queue.add(targets[0] as Target, job)
        : queue.addToAll({ ...common, targets, watched: [] }, { make });
    return replies.then(String, ({ text }: Refusal) => text.split(" ")[0]);
  };
  return { add, tried, all: (...names: string[]) => Promise.all(names.map((name) => add(name))) };
}

test("changes that have a key in common share a transaction", async () => {
  const { all, tried } = queueOf();
  assert.deepEqual(await all("ab", "ba", "ac", "xy"), ["ab", "ba", "ac", "xy"]);
  assert.deepEqual(tried, ["ab ba ac", "xy"]);
});

test("a change between two groups joins the younger, so that they do not wait for each other", async () => {
  const { all, tried } = queueOf();
  await all("ab", "xy", "ax", "yb");
  assert.deepEqual(tried, ["ab", "xy ax yb"]);
});

test("a change overtakes commands of other connections, but none of its own", async () => {
  const { add, tried } = queueOf();
  await Promise.all([add("ab", 1), add("a", 2), add("ac", 3), add("ad", 2)]);
  assert.deepEqual(tried, ["ab ac", "a", "ad"]);
});

test("a change that is refused does not take the others with it", async () => {
  const { all } = queueOf((names) => {
    if (names.includes("ac")) throw new JobRefusal("ERR as told");
  });
  assert.deepEqual(await all("ab", "ac", "ad", "ae"), ["ab", "ERR", "ad", "ae"]);
});

test("changes that may have been made are not tried again", async () => {
  const { all, tried } = queueOf(() => {
    throw new FailureRefusal({ kind: "timeout", detail: "as told", mayHaveApplied: true } as FailureRefusal["failure"]);
  });
  await all("ab", "ac");
  assert.deepEqual(tried, ["ab ac"]);
});

test("a MULTI of one or several keys that has waited too long is refused", async () => {
  const { all, tried } = queueOf(undefined, -1);
  assert.deepEqual(await all("ab", "aa", "a"), ["TRYAGAIN", "TRYAGAIN", "a"]);
  assert.deepEqual(tried, ["a"]);
});
