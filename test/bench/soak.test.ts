/** The verdict of the soak, and its checks of the data, on stores that lose writes. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { counters } from "../../bench/soak/counters.js";
import { hotKey } from "../../bench/soak/hot-key.js";
import type { Load, LoadParts } from "../../bench/soak/load.js";
import { Checks, Counts, Registers } from "../../bench/soak/model.js";
import { soakOptionsOf } from "../../bench/soak/options.js";
import { queues, series } from "../../bench/soak/rows.js";
import type { Sample } from "../../bench/soak/sampler.js";
import { sessions } from "../../bench/soak/sessions.js";
import { transfers } from "../../bench/soak/transfers.js";
import { Users } from "../../bench/soak/users.js";
import { faultsOf } from "../../bench/soak/verdict.js";
import { MurmurError } from "../../src/client/errors.js";
import { SplitMix32 } from "../../src/util/seeded-random.js";
import { type Loss, lossyClient } from "./lossy-client.js";

function sampleOf({ files = 100, records = 100, dead = 100, memory = 100, p99 = 100, failed = 0, wal = 32 }): Sample {
  const node = { filesMib: 1, walMib: wal, residentMib: 1, heapMib: 1, cores: 1, metrics: {} };
  const outcomes = { operations: 100, failed, p99Ms: p99 };
  return {
    ...outcomes,
    seconds: 0,
    feedLagMs: 0,
    loads: { queues: { ...outcomes, errors: {} } },
    spaces: { rows: { records: 1, bytes: records } },
    buckets: {},
    dead: { queues: dead },
    nodes: { n1: node, n2: { ...node, filesMib: files, residentMib: memory } },
    bench: node,
  };
}

test("the soak fails if any median rises by more than a fifth, whatever the first third and single peaks are", () => {
  for (const name of ["files", "records", "dead", "memory", "p99"]) {
    const faults = (...values: number[]) => faultsOf(values.map((value) => sampleOf({ [name]: value }))).join("\n");
    assert.equal(faults(1, 2, 3, 100, 100, 100, 120, 9000, 120), "");
    assert.match(faults(900, 900, 900, 100, 9000, 100, 121, 1, 121), new RegExp(`^the curve "${name}.*" rises$`));
  }
});

test("the write-ahead log may double at any time, but one sample above its ceiling fails the soak", () => {
  const faults = (...sizes: number[]) => faultsOf(sizes.map((wal) => sampleOf({ wal })));
  assert.deepEqual([faults(32, 32, 68), faults(90, 32, 32)], [[], ["a write-ahead log had 90 MiB, more than 72"]]);
});

test("the soak fails without samples, and if the cluster refuses a load", () => {
  assert.equal(faultsOf([]).length, 5);
  const faults = (most: number) => faultsOf([0, 0, most].map((failed) => sampleOf({ failed })));
  assert.deepEqual([faults(3), faults(4)], [[], ["queues: 4 of 300 operations failed"]]);
});

test("the soak refuses options that are no whole numbers in their range", () => {
  assert.throws(() => soakOptionsOf({ minutes: "0" }), /--minutes: expected a whole number/);
  assert.throws(() => soakOptionsOf({ rate: "fast" }), /--rate: expected a whole number/);
});

const acknowledge = async () => {};
const fail = (mayHaveApplied: boolean) => () =>
  Promise.reject(new MurmurError({ code: "timeout", detail: "", mayHaveApplied }));

function oneRegister(ttlMs?: number) {
  const checks = new Checks();
  const clock = { ms: 0 };
  const model = new Registers("keys", checks, ttlMs, () => clock.ms++);
  /** The results of a read that pass the check. */
  const allowed = async () => {
    const passed: (number | undefined)[] = [];
    for (const version of [undefined, 1, 2, 3]) {
      await model.read(["k"], async () => new Map([["k", version]]));
      if (checks.examples.pop() === undefined) passed.push(version);
    }
    return passed;
  };
  return { model, checks, clock, allowed };
}

test("a register must have its last acknowledged write, or one whose outcome is unknown", async () => {
  const { model, clock, allowed } = oneRegister();
  await model.put("k", acknowledge);
  await assert.rejects(model.put("k", fail(false)));
  assert.deepEqual(await allowed(), [1]);
  await assert.rejects(model.put("k", fail(true)));
  assert.deepEqual(await allowed(), [1, 3]);
  clock.ms += 60_000;
  await model.delete(["k"], acknowledge);
  assert.deepEqual([await allowed(), model.keys()], [[undefined], []]);
});

test("writes and reads that overlap may take effect in any order", async () => {
  const { model, checks, allowed } = oneRegister();
  await Promise.all([model.put("k", acknowledge), model.put("k", acknowledge)]);
  assert.deepEqual(await allowed(), [1, 2]);
  for (const version of [1, 4])
    await model.read(["k"], () => model.put("k", acknowledge).then(() => new Map([["k", version]])));
  assert.deepEqual(checks.examples, []);
});

test("a value must be there before its expiry and gone after it, and is then forgotten", async () => {
  const { model, clock, allowed } = oneRegister(20_000);
  await model.put("k", acknowledge);
  clock.ms = 17_000;
  assert.deepEqual([model.sweep(), await allowed()], [1, [1]]);
  clock.ms = 21_000;
  assert.deepEqual([model.sweep(), await allowed()], [0, [undefined, 1]]);
  clock.ms = 23_000;
  assert.deepEqual([model.sweep(), model.keys(), await allowed()], [0, [], [undefined]]);
});

test("a count must have its acknowledged increments, and no refused one", async () => {
  const checks = new Checks();
  const counts = new Counts("counts", checks);
  await Promise.allSettled([acknowledge, fail(true), fail(false)].map((send) => counts.increment(["k"], send)));
  for (const found of [0, 1, 2, 3]) await counts.read("k", async () => found);
  assert.deepEqual(
    checks.examples,
    [0, 3].map((found) => `counts: k counts ${found}, and should count 1 to 2`),
  );
});

type ClosableLoad = Load & { close?(): Promise<void> };
const users = (deps: LoadParts) => new Users(deps);
const CASES: [name: string, loadOf: (deps: LoadParts) => ClosableLoad, loss: Loss, fault: RegExp][] = [
  ["sessions", sessions, "put", /is missing/],
  ["sessions", sessions, "delete", /is back/],
  ["queues", queues, "put", /is missing/],
  ["queues", queues, "delete", /is back/],
  ["series", series, "put", /is missing/],
  ["counters", (deps) => counters(deps, "counters", {}), "put", /should count/],
  ["writes of a hot key", hotKey, "put", /should have/],
  ["writes of a hot key", hotKey, "idempotency key", /^repeated calls: /],
  ["transfers", transfers, "put", /sum of the balances/],
  ["transfers", transfers, "transaction", /should count/],
  ["users", users, "put", /^users: /m],
  ["users", users, "delete", /is back/],
  ["users", users, "index entry", /^index: /],
  ["users", users, "change", /^feed: /],
];

for (const [name, loadOf, loss, fault] of CASES) {
  test(`the soak's ${name} pass on a sound store, and notice a lost ${loss}`, async () => {
    const faultsWith = async (lost: Loss | undefined) => {
      const checks = new Checks();
      const load = loadOf({ db: lossyClient(lost), checks, random: new SplitMix32(1), scale: 0.01 });
      await load.fill?.();
      for (let count = 0; count < (name === "transfers" ? 10 : 400); count++) await load.operate();
      await load.close?.();
      await load.audit();
      return checks.examples.join("\n");
    };
    assert.equal(await faultsWith(undefined), "");
    assert.match(await faultsWith(loss), fault);
  });
}
