/** The real client against simulated nodes. histories.long.ts runs many more histories. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { foundScripts } from "./found.js";
import { type Call, drawScript, type Fate, type Program } from "./script.js";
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

const CALM = {
  seed: 1,
  shape: "three-nodes",
  type: "register",
  isCreated: false,
  hasFeed: false,
  commitMs: 1,
} as const;

function call(kind: Call["kind"], more: Partial<Call> = {}): Call {
  return { kind, key: 0, afterMs: 0, level: "QUORUM", timeoutMs: 2000, fates: [], ...more };
}

/** Runs a script with each of some seeds, and returns the traces. */
async function tracesOf(
  programs: readonly Omit<Program, "caller" | "datacenter">[],
  offsetsMs = [0, 0, 0],
): Promise<string[]> {
  const traces: string[] = [];
  const all = programs.map((each) => ({ caller: "client", datacenter: "dc1", ...each }) as const);
  for (let seed = 1; seed <= VARIANTS; seed++) {
    const { trace, violations } = await simulate({ ...CALM, seed, offsetsMs, faults: [], programs: all });
    assert.deepEqual(violations, [], trace.join("\n"));
    traces.push(trace.join("\n"));
  }
  return traces;
}

const put = (...fates: Fate[]) => call("put", { fates });
/** The last read of the first key finds this. */
const endsWith = (value: string) => new RegExp(`z1 ends: ${value}\\b`);

test("an ordinary put has one request", async () => {
  for (const trace of await tracesOf([{ calls: [put(), put()] }])) assert.doesNotMatch(trace, /request 2/);
});

test("beside a silent node, a hedge ends a put or delete within milliseconds", async () => {
  for (const kind of ["put", "delete"] as const) {
    for (const trace of await tracesOf([{ isWarm: true, calls: [call(kind, { fates: [{ requestMs: 3000 }] })] }]))
      assert.match(trace, /request 2 \(repeated, \d\d?ms\) to n. gets 204\n.*a1 ends: ok/);
  }
});

test("a retry after a broken connection does not wait for the lost attempt", async () => {
  for (const trace of await tracesOf([{ calls: [put({ requestMs: 900, breaksAfterMs: 1, livesOn: true }), put()] }])) {
    assert.match(trace, /\(repeated, \d\d?ms\) to n. gets 204/);
    assert.match(trace, endsWith("a2"));
  }
});

test("a slow first attempt ends its call, if its hedges are slower", async () => {
  const slow = { responseMs: 1500 };
  for (const trace of await tracesOf([{ calls: [put({ responseMs: 1400 }, slow, slow)] }]))
    assert.match(trace, /request 1 to n. gets 204\n.*a1 ends: ok/);
});

test("a retry leaves the value that has replaced its first attempt", async () => {
  const writer = { onlyNode: 0, calls: [put({ responseMs: 1000, breaksAfterMs: 450 })] };
  const reader = { calls: [call("get", { afterMs: 100 }), call("put", { afterMs: 200 })] };
  for (const trace of await tracesOf([writer, reader])) {
    assert.match(trace, /b1 ends: a1[\s\S]*\(repeated, 4\d\dms\) to n. gets 204/);
    assert.match(trace, endsWith("b2"));
  }
});

test("a hedge leaves what a reader has made of the value within 5 ms, however long the hedge was on its way", async () => {
  for (const [kind, last] of [
    ["put", "b2"],
    ["delete", "nothing"],
    ["delete-seen", "nothing"],
  ] as const) {
    for (const hedge of [{}, { requestMs: 20 }]) {
      const writer = { isWarm: true, calls: [put({ responseMs: 1000 }, hedge, { requestMs: 1000 })] };
      const reader = { calls: [call("get", { afterMs: 2 }), call(kind)] };
      for (const trace of await tracesOf([writer, reader])) {
        assert.match(trace, /b1 ends: a1[\s\S]* [0-4]\.\d {2}b2 begins/);
        assert.doesNotMatch(trace, /second round/);
        assert.match(trace, endsWith(last));
      }
    }
  }
});

test("a put whose clock is behind gets above an earlier value in a second round, also in a batch and with an id", async () => {
  for (const second of [call("put"), call("put", { hasId: true }), call("batch")]) {
    const behind = { clockErrorMs: -3000, calls: [{ ...second, afterMs: 20 }] };
    for (const trace of await tracesOf([{ calls: [put()] }, behind])) {
      assert.match(trace, /second round/);
      assert.match(trace, endsWith("b1"));
    }
  }
});

test("a put at ONE wins over one that has just ended, although the copy of that client's clock was ahead", async () => {
  // Neither replica hears of the other's write in time.
  const cutOff: Fate = { ambush: { kind: "partition", forMs: 400, afterMs: 0 } };
  const early = { clockErrorMs: 60, onlyNode: 0, calls: [call("put", { level: "ONE", fates: [cutOff] })] };
  const endOf = (trace: string) => Number(/([\d.]+) {2}a1 ends/.exec(trace)?.[1]);
  const afterMs = Math.max(...(await tracesOf([early])).map(endOf)) + 0.1;
  for (const trace of await tracesOf([early, { onlyNode: 1, calls: [call("put", { level: "ONE", afterMs })] }]))
    assert.match(trace, endsWith("b1"));
});

test("lone puts at ONE stop waiting for their timestamps, wherever in a millisecond they begin", async () => {
  const calls = Array.from({ length: 30 }, () => call("put", { level: "ONE", afterMs: 100 }));
  const programs = [{ caller: "client", datacenter: "dc1", calls }] as const;
  const { history } = await simulate({ ...CALM, commitMs: 0.05, offsetsMs: [0, 0, 0], faults: [], programs });
  const tookMs = history.entries.flatMap(({ kind, beganMs, endedMs }) => (kind === "write" ? endedMs - beganMs : []));
  const waited = tookMs.filter((ms) => ms > 1.1 * Math.min(...tookMs));
  assert.ok(tookMs.length === 30 && waited.length <= 2, `${waited.length} puts have waited`);
});

for (const offsetsMs of [
  [0, 0, 150],
  [90, 0, -90],
]) {
  test(`puts soon stop waiting for their timestamps if the nodes' clocks are ${offsetsMs.join(", ")} ms ahead`, async () => {
    const calls = Array.from({ length: 50 }, (_, index) => call("put", { key: index % 2, afterMs: 20 }));
    for (const trace of await tracesOf([{ isWarm: true, calls }], offsetsMs)) {
      // A put that waits is hedged.
      assert.doesNotMatch(trace, /a30 begins[\s\S]*request 2/);
      assert.match(trace, endsWith("a49"));
    }
  });
}

for (const [kind, fates] of Object.entries({
  late: [{ requestMs: 600 }],
  slow: [{ requestMs: 400 }, { requestMs: 900 }, { requestMs: 900 }],
})) {
  test(`the ${kind} response of a node whose clock is a little ahead does not make the next put wait`, async () => {
    const calls = Array.from({ length: 50 }, (_, index) =>
      call("put", { key: index % 2, afterMs: 20, fates: index % 10 === 5 ? fates : [] }),
    );
    for (const trace of await tracesOf([{ isWarm: true, calls }], [0, 30, 60])) {
      const ends = [...trace.matchAll(/([\d.]+) {2}a\d+ ends: ok, stamped ([\d.]+)/g)];
      assert.equal(ends.length, calls.length);
      for (const [line, endedMs, stampMs] of ends) assert.ok(Number(stampMs) < Number(endedMs) + 100, line);
    }
  });
}

test("a history depends on nothing but its seed", async () => {
  for (let seed = 1; seed <= 5; seed++) {
    const [first, second] = [await simulate(drawScript(seed)), await simulate(drawScript(seed))];
    assert.ok(first.history.entries.length > 0);
    assert.deepEqual(second.trace, first.trace);
  }
});
