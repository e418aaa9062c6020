import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { test } from "node:test";
import { RealClock } from "../../../src/machine/system/clock.js";
import { RealRandom } from "../../../src/machine/system/random.js";
import { SIM_EPOCH_MS, SimClock } from "../../../src/sim/clock.js";
import { SimRandom } from "../../../src/sim/random.js";
import { Deadline, eventually } from "../../eventually.js";
import { clockSuite } from "./clock.suite.js";

clockSuite({ name: "real", open: () => ({ clock: new RealClock(), until: eventually }) });

clockSuite({
  name: "simulated",
  open: () => {
    const world = new SimClock();
    const clock = world.nodeClock({ driftPpm: 200, offsetMs: -5000 });
    const run = async (condition: () => boolean): Promise<void> => {
      for (const deadline = new Deadline(); !condition(); deadline.check())
        assert.ok(world.step(), "time came to its end");
    };
    return { clock, until: run };
  },
});

test("real: the wall clock has the given offset", () => {
  const aheadMs = new RealClock(3_600_000).wallMs() - Date.now();
  assert.ok(Math.abs(aheadMs - 3_600_000) < 1000);
});

test("real: the microseconds lie within the present millisecond, also after the system time was set", (context) => {
  const clock = new RealClock();
  const { now } = Date;
  for (const setByMs of [0, 3_600_000, -7]) {
    const mocked = context.mock.method(Date, "now", () => now() + setByMs);
    const readings = Array.from({ length: 1000 }, () => [Date.now(), clock.wallUs(), Date.now()] as const);
    mocked.mock.restore();
    for (const [beforeMs, timeUs, afterMs] of readings)
      assert.ok(Number.isInteger(timeUs) && timeUs >= beforeMs * 1000 && timeUs <= (afterMs + 1) * 1000);
    assert.ok(readings.some(([, timeUs]) => timeUs % 1000 !== 0));
  }
});

test("real: a delay that has passed is due at once, and one beyond the timers of Node.js is not", async () => {
  const clock = new RealClock();
  const events: string[] = [];
  const cancels = [2 ** 31, Number.MAX_SAFE_INTEGER].map((delayMs) => clock.after(delayMs, () => events.push("far")));
  clock.after(-1, () => events.push("passed"));
  clock.after(5, () => events.push("near"));
  await eventually(() => events.includes("near"));
  for (const cancel of cancels) cancel();
  assert.deepEqual(events, ["passed", "near"]);
});

test("real: a clock has one timer of Node.js, and none once its own are cancelled", () => {
  const countTimers = () => process.getActiveResourcesInfo().filter((kind) => kind === "Timeout").length;
  const before = countTimers();
  const clock = new RealClock();
  const cancels = [60_000, 1000, Number.POSITIVE_INFINITY].map((delayMs) => clock.after(delayMs, () => {}));
  assert.equal(countTimers(), before + 1);
  for (const cancel of cancels) cancel();
  assert.equal(countTimers(), before);
});

test("real: a timer fires although an earlier one was cancelled", async () => {
  const clock = new RealClock();
  const fired: string[] = [];
  clock.after(5, () => fired.push("later"));
  clock.after(1, () => fired.push("earlier"))();
  await eventually(() => fired.length > 0);
  assert.deepEqual(fired, ["later"]);
});

test("real: after a pause of the process, waiting input comes before overdue timers", async () => {
  const clock = new RealClock();
  const events: string[] = [];
  const server = createServer((socket) => socket.on("data", () => events.push("input")));
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = connect((server.address() as AddressInfo).port, "127.0.0.1");
  await Promise.all([once(client, "connect"), once(server, "connection")]);
  clock.after(2, () => events.push("timer"));
  client.write("waits in the kernel");
  const pauseEndMs = clock.nowMs() + 20;
  while (clock.nowMs() < pauseEndMs);
  await eventually(() => events.length === 2);
  client.destroy();
  server.close();
  assert.deepEqual(events, ["input", "timer"]);
});

test("simulated: events run by their time, and in the order of their requests if that is equal", () => {
  const clock = new SimClock();
  const seen: string[] = [];
  for (const [name, delayMs] of Object.entries({ d: 9, a: 1, c: 2, b: 1 })) {
    clock.after(delayMs, () => seen.push(`${name}${clock.nowMs()}`));
  }
  clock.runUntil(2);
  assert.deepEqual(seen, ["a1", "b1", "c2"]);
  assert.equal(clock.nowMs(), 2);
  assert.equal(clock.step(), true);
  assert.equal(clock.nowMs(), 9);
  assert.equal(clock.step(), false);
});

test("simulated: cancelled events do not advance the time", () => {
  const clock = new SimClock();
  clock.after(5, () => {})();
  assert.equal(clock.step(), false);
  assert.equal(clock.nowMs(), 0);
});

test("simulated: a node's clocks drift and jump, and its timers follow the drift only", () => {
  const world = new SimClock();
  const fast = world.nodeClock({ driftPpm: 100_000, offsetMs: 1000 });
  let firedMs = 0;
  fast.after(1100, () => {
    firedMs = world.nowMs();
  });
  world.runUntil(2000);
  assert.ok(Math.abs(firedMs - 1000) < 0.01);
  assert.ok(Math.abs(fast.nowMs() - 2200) < 1e-6);
  assert.equal(fast.wallMs(), SIM_EPOCH_MS + 3200);
  fast.jump(-10_000);
  assert.equal(fast.wallMs(), SIM_EPOCH_MS - 6800);
  assert.ok(Math.abs(fast.nowMs() - 2200) < 1e-6);
});

test("simulated: a paused node's timers wait, a crashed one's never fire", () => {
  const world = new SimClock();
  const clock = world.nodeClock();
  const fired: string[] = [];
  clock.after(1, () => fired.push("one"));
  clock.after(2, () => fired.push("two"));
  const cancel = clock.after(3, () => fired.push("three"));
  clock.pause();
  world.runUntil(10);
  assert.equal(fired.length, 0);
  cancel();
  clock.resume();
  assert.equal(fired.length, 0, "resuming is not an input of the node");
  world.runUntil(10);
  assert.equal(fired.join(), "one,two");
  clock.after(1, () => fired.push("never"));
  clock.stop();
  world.runUntil(20);
  assert.equal(fired.join(), "one,two");
});

test("real: random words are 32 bits and do not repeat", () => {
  const random = new RealRandom();
  const words = Array.from({ length: 5000 }, () => random.u32());
  assert.ok(words.every((word) => Number.isInteger(word) && word >= 0 && word < 2 ** 32));
  assert.ok(new Set(words).size > 4990);
});

test("simulated: a seed always gives the same random numbers", () => {
  const first = (seed: number | string): number[] => {
    const random = new SimRandom(seed);
    return [random.u32(), random.u32(), random.u32()];
  };
  assert.deepEqual(first(1), first(1));
  assert.deepEqual(first(1), first("1"));
  assert.notDeepEqual(first(1), first(2));
  // These values must never change, because seeds are part of bug reports.
  assert.deepEqual(first(1), [3275191683, 2199777663, 4227740399]);
  assert.deepEqual(first("weather"), [4033223487, 3269449989, 1510113282]);
});

test("simulated: a fork depends on its label, not on the numbers drawn before", () => {
  const one = new SimRandom(7);
  const other = new SimRandom(7);
  other.u32();
  assert.equal(one.fork("disk").u32(), other.fork("disk").u32());
  assert.notEqual(one.fork("disk").u32(), one.fork("network").u32());
});

test("simulated: all bits are equally frequent", () => {
  const random = new SimRandom(42);
  const ones = new Array<number>(32).fill(0);
  const draws = 20_000;
  for (let draw = 0; draw < draws; draw++) {
    const word = random.u32();
    for (let bit = 0; bit < 32; bit++) ones[bit] = (ones[bit] as number) + ((word >>> bit) & 1);
  }
  for (const count of ones) assert.ok(Math.abs(count / draws - 0.5) < 0.02);
});
