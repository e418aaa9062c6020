/** The queue of background requests by itself, on virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SLICE_WEIGHT } from "../../../src/core/coordinator/slicing.js";
import { BackgroundQueue, BackgroundRequest, SLICE_MS_MAX } from "../../../src/core/queue/background-queue.js";
import { SimClock } from "../../../src/sim/clock.js";
import { SimMeter } from "../../../src/sim/meter.js";

class Scene {
  readonly clock = new SimClock();
  readonly meter = new SimMeter();
  isBusy = true;
  readonly queue = new BackgroundQueue({ clock: this.clock, meter: this.meter, isBusy: () => this.isBusy });
  readonly begun: { caller: string; atMs: number }[] = [];

  add(caller: string, pieces: number, { weight = SLICE_WEIGHT, takesMs = 2, timeoutMs = 10_000, ageMs = 0 } = {}) {
    const request = new BackgroundRequest(caller, ageMs);
    for (let piece = 0; piece < pieces; piece++) {
      this.queue.slicingFor(request, timeoutMs)?.add(weight, (onEnd) => {
        this.begun.push({ caller, atMs: this.clock.nowMs() });
        this.clock.after(takesMs, onEnd);
      });
    }
    return request;
  }

  times(): number[] {
    this.clock.runUntil(10_000);
    return this.begun.map(({ atMs }) => atMs);
  }
}

test("light pieces share a slice, a rest as long as the slice follows, and the wait is counted once", () => {
  const scene = new Scene();
  const request = scene.add("a", 5, { weight: SLICE_WEIGHT / 2 });
  assert.deepEqual(scene.times(), [0, 0, 4, 4, 8]);
  assert.equal(request.waitedMs, 8);
  assert.equal(scene.meter.value("murmur_background_wait_seconds_total"), 0.008);
});

test("callers take turns, also with pieces that are heavier than a slice", () => {
  const scene = new Scene();
  scene.add("a", 4);
  scene.add("b", 2, { weight: 10 * SLICE_WEIGHT });
  scene.add("c", 1, { weight: 1 });
  scene.times();
  assert.equal(scene.begun.map(({ caller }) => caller).join(""), "abcabaa");
});

test("a slice that hangs holds up no other, and its late end cuts none short", () => {
  const scene = new Scene();
  scene.add("a", 3, { takesMs: 2 * SLICE_MS_MAX + 1 });
  assert.deepEqual(scene.times(), [0, 2 * SLICE_MS_MAX, 4 * SLICE_MS_MAX]);
});

test("rests end halfway through a request's tenth of its timeout, and all waiting at its end", () => {
  const scene = new Scene();
  scene.add("a", 9, { timeoutMs: 150 });
  assert.deepEqual(scene.times(), [0, 4, 8, 10, 12, 14, 15, 15, 15]);
});

test("the way to the node counts as waiting", () => {
  const scene = new Scene();
  scene.add("a", 9, { ageMs: 995 });
  assert.equal(scene.times().at(-1), 5);
  assert.equal(scene.queue.slicingFor(new BackgroundRequest("a", 1000), 10_000), undefined);
});

test("nothing waits once the node is idle, or while memory is short", () => {
  const scene = new Scene();
  assert.equal(scene.queue.slicingFor(new BackgroundRequest("a"), 10_000, { isTight: true }), undefined);
  scene.add("a", 4);
  scene.clock.runUntil(1);
  scene.isBusy = false;
  assert.deepEqual(scene.times(), [0, 4, 4, 4]);
  assert.equal(scene.queue.slicingFor(new BackgroundRequest("a"), 10_000), undefined);
});

test("after a late timer the rests are longer, and then shrink again", (context) => {
  const scene = new Scene();
  const after = scene.clock.after.bind(scene.clock);
  context.mock.method(scene.clock, "after", (ms: number, fn: () => void) => after(ms === SLICE_MS_MAX ? 19 : ms, fn));
  scene.add("a", 1, { takesMs: 1000 });
  scene.add("a", 3);
  assert.deepEqual(scene.times().map(Math.round), [0, 58, 78, 95]);
});
