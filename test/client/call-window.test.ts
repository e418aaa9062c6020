/** The window of transactions and updates, before a model of a cluster in virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { CallWindow, WAITING_CALLS_MAX, WindowedCall } from "../../src/client/conditional/call-window.js";
import {
  needsTrial,
  type RequestKind,
  sizeAfter,
  USUAL_SIZE,
  WindowSize,
} from "../../src/client/conditional/window-size.js";
import { errorOf } from "../../src/client/errors.js";
import { CLIENT_LIMITS } from "../../src/client/limits.js";
import type { CallBounds } from "../../src/client/requests/operation.js";
import { REAL_WORLD } from "../../src/client/time/world.js";
import { SimClock } from "../../src/sim/clock.js";

const STEP_MS = 2;
const times = <Result>(count: number, call: (index: number) => Promise<Result>) =>
  Promise.all(Array.from({ length: count }, (_, index) => call(index)));

type Travel = (call: number, kind: RequestKind) => number;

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
  hang(bounds: CallBounds = {}): void {
    void new WindowedCall(this.window, bounds).send("read", 1, () => new Promise(() => {}));
  }

  /** Begins calls at a steady rate, whose requests travel so long. Returns how long each one has waited to begin. */
  async steady(
    perSecond: number,
    seconds: number,
    travelMs: Travel,
    kinds: RequestKind[] = ["commit"],
  ): Promise<number[]> {
    const waits = times(perSecond * seconds, async (call) => {
      await this.pause((1000 * call) / perSecond);
      const beganMs = this.clock.nowMs();
      const windowed = new WindowedCall(this.window, {});
      await windowed.begin(2);
      const waitedMs = this.clock.nowMs() - beganMs;
      for (const kind of kinds)
        await windowed.send(kind, 2, () => this.request().then(() => this.pause(travelMs(call, kind))));
      return waitedMs;
    });
    await this.finish(waits);
    return await waits;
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
    [100, 1000, 60, true, 150],
    [100, 1000, 125, true, 100],
    [16, 10, 0, true, 32],
    [16, 10, 100, true, 20],
    [62, 10, 400, false, USUAL_SIZE],
  ] as const)
    assert.equal(sizeAfter(size, { leastMs, queuedMs, wasFull }), expected, `${size} with ${queuedMs} ms`);
});

test("a full window is halved on trial for a long delay, and now and then for one that keeps it from growing", () => {
  for (const [size, queuedMs, wasFull, sinceTrialMs, expected] of [
    [32, 900, true, 0, true],
    [200, 900, true, 0, true],
    [64, 900, false, 60_000, false],
    [64, 200, true, 60_000, true],
    [64, 200, true, 1000, false],
    [64, 40, true, 60_000, false],
    [100, 200, true, 60_000, false],
  ] as const)
    assert.equal(needsTrial(size, { leastMs: 10, queuedMs, wasFull }, sinceTrialMs), expected, `${size}, ${queuedMs}`);
});

test("each wave of refusals halves the size, down to a least one", () => {
  const size = new WindowSize();
  const sizes = [0, 1, 200, 400, 600].map((nowMs) => {
    size.onRefused(nowMs);
    return size.places;
  });
  assert.deepEqual(sizes, [32, 32, 16, 8, 8]);
});

test("soon after a refusal, the window grows only to its usual size", () => {
  const size = new WindowSize();
  const placesAfterRound = (nowMs: number) => {
    size.onFull();
    for (let left = size.places; left > 0; left--) size.onResponse("get", nowMs - 1, nowMs);
    return size.places;
  };
  size.onRefused(0);
  assert.deepEqual([100, 200, 4000].map(placesAfterRound), [64, 64, 128]);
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

/** The commits of a bucket across regions differ by the regions of their keys' proposers. */
const globalMs = (call: number) => 1200 + 240 * ((call % 3) + (call % 7 < 2 ? 1 : 0));
const REGIONAL_MS = 30;
const regionalIf = (isRegional: (call: number) => boolean) => (call: number) =>
  isRegional(call) ? REGIONAL_MS : globalMs(call);

for (const [name, perSecond, travelMs] of [
  ["every fifth is regional", 25, regionalIf((call) => call % 5 === 0)],
  ["every fifth is regional", 120, regionalIf((call) => call % 5 === 0)],
  ["every second is regional", 150, regionalIf((call) => call % 2 === 0)],
  ["every tenth is global", 300, regionalIf((call) => call % 10 !== 0)],
  ["few are regional", 80, regionalIf((call) => call % 90 === 0)],
  ["all are global", 80, globalMs],
  ["the first ones are regional", 25, regionalIf((call) => call < 100)],
  ["the first ones are regional", 60, regionalIf((call) => call < 200)],
  ["the way becomes somewhat longer", 250, (call) => (call < 500 ? REGIONAL_MS : 400)],
] satisfies [string, number, Travel][]) {
  test(`distance builds no queue at ${perSecond} calls a second, if ${name}`, async () => {
    const waitsMs = await new Scene(0.5).steady(perSecond, 24, travelMs);
    const longestMs = Math.max(...waitsMs.slice(-2 * perSecond));
    assert.ok(longestMs < 100, `${longestMs} ms`);
  });
}

for (const [perSecond, regionalEvery] of [
  [100, 20],
  [150, 3],
] as const) {
  test(`distance builds no queue at ${perSecond} updates a second, whose quick requests end a round`, async () => {
    const travelMs: Travel = (call, kind) => {
      if (call % regionalEvery === 0) return 4;
      return kind === "get" ? 240 : globalMs(call) - 720;
    };
    const waitsMs = await new Scene(0.5).steady(perSecond, 16, travelMs, ["get", "put"]);
    const longestMs = Math.max(...waitsMs.slice(-4 * perSecond));
    assert.ok(longestMs < 100, `${longestMs} ms`);
  });
}

for (const workMs of [5, 10]) {
  test(`calls across regions beyond what the cluster can do wait in the client, with ${workMs} ms of work`, async () => {
    const scene = new Scene(workMs);
    await scene.steady(
      8000 / workMs,
      3,
      regionalIf((call) => call % 5 === 0),
    );
    assert.ok(scene.longestMs < 1500, `${scene.longestMs} ms`);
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

test("without any node, a waiting call lasts for the tries of a begun one", async () => {
  const scene = new Scene();
  scene.isUp = false;
  for (let calls = 0; calls < USUAL_SIZE; calls++) scene.hang({ timeoutMs: 30_000 });
  const failure = (bounds: CallBounds) =>
    assert.rejects(scene.transaction(2, bounds), { code: "unavailable", mayHaveApplied: false });
  const [patient, later, usual, prompt] = [
    scene.transaction(2, { timeoutMs: 30_000 }),
    failure({ timeoutMs: 3000 }),
    failure({}),
    failure({ timeoutMs: 200 }),
  ];

  assert.equal(Math.floor((await scene.finish(prompt)) / 1000), 1);
  assert.equal(Math.floor((await scene.finish(usual)) / 1000), 4);
  assert.equal(Math.floor((await scene.finish(later)) / 1000), 9);
  scene.isUp = true;
  await scene.finish(patient);
});

for (const [outageMs, begunMs] of [
  [1300, 2000],
  [3500, 4000],
  [7000, 8000],
] as const) {
  /** Makes a burst in an outage. A begun call tries for `begunMs`. */
  const burstIn = (scene: Scene, untilMs: number) => {
    scene.isUp = false;
    scene.clock.after(untilMs, () => {
      scene.isUp = true;
    });
    const request = async () => {
      await scene.pause(Math.min(begunMs, Math.max(0, untilMs - scene.clock.nowMs())));
      if (!scene.isUp) throw errorOf({ code: "connection", detail: "refused" });
      await scene.request();
    };
    return Array.from({ length: 1000 }, () => new WindowedCall(scene.window, {}).send("get", 1, request));
  };

  test(`waiting calls outlast an outage of ${outageMs} ms, as the begun ones do`, async () => {
    const scene = new Scene();
    await scene.finish(Promise.all(burstIn(scene, outageMs)));
  });

  test(`in a long outage the waiting calls fail together, if begun ones try for ${begunMs} ms`, async () => {
    const scene = new Scene();
    const tookMs = await scene.finish(Promise.all(burstIn(scene, 50_000).map((call) => assert.rejects(call))));
    assert.ok(tookMs < Math.max(4000, begunMs) + begunMs + 500, `${tookMs} ms`);
  });
}

test("a call beyond the bound of waiting calls is refused", async () => {
  const scene = new Scene();
  const { signal } = new AbortController();
  for (let calls = 0; calls < USUAL_SIZE + WAITING_CALLS_MAX; calls++)
    void new WindowedCall(scene.window, { signal }).begin(1);
  await assert.rejects(scene.transaction(), { code: "overloaded", mayHaveApplied: false, message: /100000/ });
});
