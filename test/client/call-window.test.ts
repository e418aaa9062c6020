/** The window of transactions and updates, before a model of a cluster in virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { CallWindow, WAITING_CALLS_MAX, WindowedCall } from "../../src/client/conditional/call-window.js";
import { sizeAfter, USUAL_SIZE, WindowSize } from "../../src/client/conditional/window-size.js";
import { errorOf } from "../../src/client/errors.js";
import { CLIENT_LIMITS } from "../../src/client/limits.js";
import type { CallBounds } from "../../src/client/requests/operation.js";
import { REAL_WORLD } from "../../src/client/time/world.js";
import { SimClock } from "../../src/sim/clock.js";

const STEP_MS = 2;
const times = <Result>(count: number, call: (index: number) => Promise<Result>) =>
  Promise.all(Array.from({ length: count }, (_, index) => call(index)));

/** The cluster serves one request after the other, and each takes `workMs` for two keys. */
class Scene {
  readonly clock = new SimClock();
  readonly window: CallWindow;
  isUp = true;
  longestMs = 0;
  private busyUntilMs = 0;

  constructor(
    private readonly workMs = 1,
    private readonly roundTripMs = 2,
  ) {
    const afterIdle = (delayMs: number, fn: () => void) => this.clock.after(delayMs, fn);
    const soon = (fn: () => void) => void afterIdle(STEP_MS / 4, fn);
    const world = { ...REAL_WORLD, nowMs: () => this.clock.nowMs(), afterIdle, soon };
    this.window = new CallWindow({
      world,
      limits: CLIENT_LIMITS,
      knownNodes: { isAnyUp: () => this.isUp, probe() {} },
    });
  }

  pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.clock.after(delayMs, resolve));
  }

  request(keys = 2): Promise<void> {
    const nowMs = this.clock.nowMs();
    this.busyUntilMs = Math.max(nowMs, this.busyUntilMs) + (this.workMs * keys) / 2;
    const latencyMs = this.busyUntilMs - nowMs + this.roundTripMs;
    this.longestMs = Math.max(this.longestMs, latencyMs);
    return this.pause(latencyMs);
  }

  async transaction(keys = 2, bounds: CallBounds = {}): Promise<void> {
    const call = new WindowedCall(this.window, bounds);
    await call.send("read", keys, () => this.request(keys));
    await call.send("commit", keys, () => this.request(keys));
  }

  /** Makes a call whose first request gets no response. */
  hang(): void {
    void new WindowedCall(this.window, {}).send("read", 1, () => new Promise(() => {}));
  }

  /** Lets time pass until the work has ended, and returns the time by then. */
  async finish(work: Promise<unknown>): Promise<number> {
    let isOver = false;
    void Promise.allSettled([work]).then(() => {
      isOver = true;
    });
    while (!isOver) {
      assert.ok(this.clock.nowMs() < 60_000, "the calls hang");
      this.clock.runUntil(this.clock.nowMs() + STEP_MS);
      await new Promise(setImmediate);
    }
    await work;
    return this.clock.nowMs();
  }
}

test("the size follows the time that requests spend in queues", () => {
  for (const [size, leastMs, queuedMs, wasFull, expected] of [
    [100, 80, 5, true, 200],
    [100, 80, 5, false, 100],
    [100, 300, 80, true, 100],
    [100, 10, 40, true, 120],
    [100, 10, 50, true, 100],
    [400, 10, 70, false, 300],
    [400, 10, 400, true, 200],
    [100, 10, 400, true, USUAL_SIZE],
    [64, 10, 900, true, 32],
    [16, 10, 0, true, 20],
    [62, 10, 400, false, USUAL_SIZE],
  ] as const)
    assert.equal(sizeAfter(size, { leastMs, queuedMs, wasFull }), expected, `${size} with ${queuedMs} ms`);
});

test("each wave of refusals halves the size, down to a least one", () => {
  const size = new WindowSize();
  const sizes = [0, 1, 200, 400, 600].map((nowMs) => {
    size.onRefused(nowMs);
    return size.places;
  });
  assert.deepEqual(sizes, [32, 32, 16, 8, 8]);
});

for (const keys of [2, 80]) {
  test(`a burst of transactions of ${keys} keys keeps the cluster busy, and its queue short`, async () => {
    const scene = new Scene();
    const tookMs = await scene.finish(times(4000 / keys, () => scene.transaction(keys)));
    assert.ok(tookMs < 4100, `${tookMs} ms`);
    assert.ok(scene.longestMs < 250, `${scene.longestMs} ms`);
  });
}

for (const workMs of [0.05, 0.5]) {
  test(`a client 80 ms away keeps nine tenths of its rate, with ${workMs} ms of work for a request`, async () => {
    const timeOf = (call: (scene: Scene) => Promise<void>) => {
      const scene = new Scene(workMs, 80);
      const loop = async () => {
        for (let calls = 0; calls < 20; calls++) await call(scene);
      };
      return scene.finish(times(256, loop));
    };
    const withoutMs = await timeOf((scene) => scene.request().then(() => scene.request()));
    const withMs = await timeOf((scene) => scene.transaction());
    assert.ok(withoutMs / withMs > 0.9, `${withMs} ms against ${withoutMs}`);
  });
}

test("a cluster that is slow for all requests gets no more of them for that", async () => {
  const scene = new Scene(20);
  await scene.finish(times(400, () => scene.transaction()));
  assert.ok(scene.longestMs < CLIENT_LIMITS.timeoutMs, `${scene.longestMs} ms`);
});

test("requests that hang give their places up", async () => {
  const scene = new Scene();
  for (let calls = 0; calls < 2 * USUAL_SIZE; calls++) scene.hang();
  assert.ok((await scene.finish(scene.transaction())) < 1000);
});

test("after a refusal, slow requests keep their places until their retries are due", async () => {
  const scene = new Scene();
  for (let calls = 0; calls < USUAL_SIZE; calls++) scene.hang();
  scene.window.onOverloaded();
  assert.equal(Math.floor((await scene.finish(scene.transaction())) / 1000), 3);
});

test("calls for an unavailable partition fail no other call, and hold it up only briefly", async () => {
  const scene = new Scene();
  const unavailable = errorOf({ code: "unavailable", detail: "too few replicas" });
  const request = () => scene.pause(300).then(() => Promise.reject(unavailable));
  const failing = times(1000, () => assert.rejects(new WindowedCall(scene.window, {}).send("get", 1, request)));
  assert.ok((await scene.finish(scene.transaction())) < 1500);
  await scene.finish(failing);
});

test("without any node, a waiting call fails after a second, or after a timeout of its own", async () => {
  const scene = new Scene();
  scene.isUp = false;
  for (let calls = 0; calls < USUAL_SIZE; calls++) scene.hang();
  const failure = (bounds: CallBounds) =>
    assert.rejects(scene.transaction(2, bounds), { code: "unavailable", mayHaveApplied: false });
  const [patient, later, prompt] = [
    scene.transaction(2, { timeoutMs: 30_000 }),
    failure({ timeoutMs: 3000 }),
    failure({}),
  ];

  assert.equal(Math.floor((await scene.finish(prompt)) / 1000), 1);
  assert.equal(Math.floor((await scene.finish(later)) / 1000), 3);
  scene.isUp = true;
  await scene.finish(patient);
});

test("a call beyond the bound of waiting calls is refused", async () => {
  const scene = new Scene();
  const { signal } = new AbortController();
  for (let calls = 0; calls < USUAL_SIZE + WAITING_CALLS_MAX; calls++)
    void new WindowedCall(scene.window, { signal }).begin(1);
  await assert.rejects(scene.transaction(), { code: "overloaded", mayHaveApplied: false, message: /100000/ });
});
