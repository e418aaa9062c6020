/** The request queue and its rule by themselves, on virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  ALONE,
  BEHIND,
  BESIDE_SMALL,
  lateVerdictOf,
  MIDDLING_WEIGHT_MAX,
  paceOf,
  type QueueFacts,
  rankOf,
  verdictOf,
} from "../../../src/core/queue/queue-rule.js";
import { PIECE_MS_MAX, RequestQueue, type Work } from "../../../src/core/queue/request-queue.js";
import { RequestWeights } from "../../../src/core/queue/request-weights.js";
import { SimClock } from "../../../src/sim/clock.js";
import { SimMeter } from "../../../src/sim/meter.js";

const USUAL: QueueFacts = {
  hasRoom: true,
  isContended: false,
  isOverloaded: false,
  hasClientLeft: false,
  isJoining: false,
  timeoutMs: 2000,
  waitedMs: 0,
  behindMs: 0,
  expectedMs: 400,
};
const OVERLOADED = { isContended: true, isOverloaded: true };

for (const [verdict, when, facts] of [
  ["begin", "there is room", {}],
  ["wait", "there is no room", { hasRoom: false }],
  ["begin", "it has waited for long, and can still end", { isContended: true, waitedMs: 1150 }],
  ["refuse", "it could end only if nothing took longer than usual", { isContended: true, waitedMs: 1250 }],
  ["refuse", "others were refused, and it has no wide margin", { ...OVERLOADED, waitedMs: 1050 }],
  ["begin", "others were refused, but it is slow and alone", { ...OVERLOADED, isJoining: true, expectedMs: 1200 }],
  ["refuse", "it cannot end, even before there is room", { isContended: true, waitedMs: 1500, hasRoom: false }],
  ["refuse", "it is a retry with too little time, and others wait", { isContended: true, timeoutMs: 300 }],
  ["begin", "it seems too slow for its timeout, but takes nobody's time", { timeoutMs: 300 }],
  [
    "refuse",
    "it is a retry in an overload, far behind others",
    { ...OVERLOADED, timeoutMs: 900, expectedMs: 10, behindMs: 850, hasRoom: false },
  ],
  [
    "wait",
    "it is far behind others, but none has waited in vain",
    { timeoutMs: 900, expectedMs: 10, behindMs: 850, hasRoom: false },
  ],
  ["refuse", "its response would come too late", { waitedMs: 1800, expectedMs: 0 }],
  ["begin", "most of a long timeout is over", { isContended: true, timeoutMs: 20_000, waitedMs: 19_000 }],
  ["refuse", "its client has left while it waited", { hasClientLeft: true }],
  [
    "refuse",
    "its client has left, and it would have to wait",
    { hasClientLeft: true, isJoining: true, hasRoom: false },
  ],
  ["begin", "its client has ended its side, and it need not wait", { hasClientLeft: true, isJoining: true }],
] as const) {
  test(`the verdict is "${verdict}" if ${when}`, () => assert.equal(verdictOf({ ...USUAL, ...facts }), verdict));
}

test("smaller requests pass larger ones, and background work comes last, but nothing starves", () => {
  const batch = { arrivedMs: 0, weight: 500, isBackground: false };
  const inOrder = [
    { ...batch, weight: 20, arrivedMs: 300 },
    batch,
    { ...batch, arrivedMs: 1 },
    { ...batch, weight: 1, isBackground: true },
    { ...batch, weight: 20, arrivedMs: 1500 },
  ].map(rankOf);
  assert.deepEqual(
    inOrder,
    inOrder.toSorted((a, b) => a - b),
  );
});

test("the pace is careful only beside small requests, and less so if the queue or a batch is late", () => {
  const usual = { hasSmallRequests: true, isBehind: false, isOverloaded: false, mustHurry: false };
  assert.equal(paceOf(usual), BESIDE_SMALL);
  assert.equal(paceOf({ ...usual, hasSmallRequests: false }), ALONE);
  assert.ok(paceOf({ ...usual, isBehind: true }).underWayWeight > BESIDE_SMALL.underWayWeight);
  assert.equal(paceOf({ ...usual, isBehind: true, isOverloaded: true }), BESIDE_SMALL);
  assert.equal(paceOf({ ...usual, mustHurry: true, isOverloaded: true }), BEHIND);
});

test("the rest of a late batch begins at once, unless much else waits or has been refused", () => {
  const alone = { weight: 1000, waitingWeight: 0, isOverloaded: false };
  assert.equal(lateVerdictOf(alone), "begin-rest");
  assert.equal(lateVerdictOf({ ...alone, waitingWeight: 100 }), "begin-rest");
  assert.equal(lateVerdictOf({ ...alone, waitingWeight: 1000 }), "hurry");
  assert.equal(lateVerdictOf({ ...alone, isOverloaded: true }), "hurry");
});

/** A node with small requests that is never idle, unless a test says so. */
class Scene {
  readonly clock = Object.assign(new SimClock(), { idleMs: () => (this.isIdle ? this.clock.nowMs() : 0) });
  readonly meter = new SimMeter();
  readonly queue = new RequestQueue({ clock: this.clock, meter: this.meter });
  readonly weights = new RequestWeights(() => 0);
  readonly events: string[] = [];
  isIdle = false;

  add(
    name: string,
    {
      weight = BESIDE_SMALL.underWayWeight,
      takesMs = 100,
      slices = 1,
      timeoutMs = 2000,
      requester = {},
      more = {},
    } = {},
  ): void {
    const note = (what: string) => this.events.push(`${name} ${what} ${Math.round(this.clock.nowMs())}`);
    const sliced: Partial<Work> = slices > 1 ? { weightOfItem: () => 1 } : {};
    const work = this.weights.workOf("kind", () => weight * slices, { ...sliced, ...more });
    const refuse = () => note("refused");
    const asker = Object.assign(requester, { onWaited() {}, ...requester });
    this.queue.takes(1, true);
    const waiter = this.queue.waiterFor({
      work,
      level: "QUORUM",
      timeoutMs,
      requester: asker,
      yielding: undefined,
      refuse,
    });
    const addSlice = (left: number) =>
      waiter?.add(weight, (onEnd) => {
        note("begins");
        this.clock.after(takesMs, () => {
          onEnd();
          if (left === 1) waiter.end(true);
        });
        if (left > 1) addSlice(left - 1);
      });
    addSlice(slices);
  }

  run(): string[] {
    this.clock.runUntil(this.clock.nowMs() + 10_000);
    assert.equal(this.meter.value("murmur_requests_queued"), 0);
    return this.events;
  }
}

test("large requests begin one after the other, and their wait is counted", () => {
  const scene = new Scene();
  const waits: number[] = [];
  for (const name of "abc") scene.add(name, { requester: { onWaited: (ms: number) => waits.push(ms) } });
  assert.deepEqual(scene.run(), ["a begins 0", "b begins 100", "c begins 200"]);
  assert.deepEqual(waits, [100, 200]);
  assert.equal(scene.meter.value("murmur_queue_wait_seconds_total").toFixed(3), "0.300");
});

test("of too many requests, all that begin end in time, and the others are refused before their timeout", () => {
  const scene = new Scene();
  for (let index = 0; index < 50; index++) scene.add("r", { takesMs: 200 });
  const timesOf = (what: string) => scene.events.filter((e) => e.includes(what)).map((e) => Number(e.split(" ")[2]));
  scene.run();
  assert.deepEqual(timesOf("begins").slice(0, 6), [0, 200, 400, 600, 800, 1000]);
  assert.ok(timesOf("begins").every((atMs) => atMs < 1500));
  assert.ok(timesOf("refused").every((atMs) => atMs >= 1500 && atMs <= 1800));
  assert.equal(scene.meter.sum("murmur_shed_total"), 50 - timesOf("begins").length);
});

test("while the first batch of a kind is under way, the next ones are taken to need at least as long", () => {
  const scene = new Scene();
  for (const name of "abc") scene.add(name, { takesMs: 200, slices: 5 });
  const events = scene.run().filter((event) => !event.startsWith("a"));
  assert.deepEqual(events, ["b refused 800", "c refused 800"]);
});

test("a batch ends before the next begins, but a smaller request goes between its slices", () => {
  const scene = new Scene();
  scene.add("a", { slices: 3 });
  scene.add("b", { slices: 3 });
  scene.clock.after(50, () => scene.add("small", { weight: 20, takesMs: 10 }));
  const order = scene.run().map((event) => event.split(" ")[0]);
  assert.deepEqual(order, ["a", "small", "a", "a", "b", "b", "b"]);
});

test("work that waits for far or hung replicas holds up nothing while the node is idle, and else not for long", () => {
  for (const isIdle of [true, false]) {
    const scene = new Scene();
    scene.isIdle = isIdle;
    scene.add("hung", { takesMs: 2000 });
    scene.add("next");
    const begunMs = Number(scene.run()[1]?.split(" ")[2]);
    assert.ok(isIdle ? begunMs < 20 : begunMs === PIECE_MS_MAX, `${begunMs} ms`);
  }
});

/** When requests of weight 10 begin, of which one comes every 10 ms, beside so many small ones in that time. */
function middlingBeside(smallRequests: number): number[] {
  const scene = new Scene();
  for (let index = 0; index < 300; index++) {
    scene.clock.after(10 * index, () => {
      for (let count = 0; count < smallRequests; count++) scene.queue.takes(1, true);
      scene.add("middling", { weight: 10, takesMs: 200 });
    });
  }
  return scene.run().flatMap((event) => (event.includes("begins") ? Number(event.split(" ")[2]) : []));
}

test("a node that small requests keep busy refuses no middling ones because its disks are slow", () => {
  assert.equal(middlingBeside(50).length, 300);
});

test("a few small requests make no room on a node that is never idle", () => {
  assert.deepEqual(middlingBeside(1), middlingBeside(0));
  assert.deepEqual(middlingBeside(1).slice(0, 6), [0, 10, 20, 30, 40, 200]);
});

test("while batches wait, replicas that are short of CPU time get one slice at a time, even of a late batch", () => {
  const scene = new Scene();
  for (const name of "ab") scene.add(name, { slices: 20, takesMs: 1900 });
  // From half of the timeout on, the batch has the room of three slices.
  assert.deepEqual(
    scene.run().flatMap((event) => (event.includes("begins") ? Number(event.split(" ")[2]) : [])),
    [0, 250, 500, 750, 1000, 1000, 1000, 1250, 1500, 1750],
  );
});

test("a batch that is late passes the smaller requests that have kept it waiting", () => {
  const scene = new Scene();
  scene.add("batch", { slices: 20, takesMs: 20, timeoutMs: 600 });
  for (let index = 0; index < 100; index++) scene.add("small", { takesMs: 20 });
  assert.equal(scene.run().filter((event) => event.startsWith("batch begins")).length, 20);
});

test("middling requests that pass make the pace careful, unless others like them have to join", () => {
  const { queue } = new Scene();
  assert.deepEqual([queue.takes(10, true), queue.at("QUORUM").pace], [false, BESIDE_SMALL]);
  const ends = Array.from({ length: MIDDLING_WEIGHT_MAX / 16 }, () => queue.counting<void>(16, () => {}));
  assert.deepEqual([queue.takes(10, true), queue.at("QUORUM").pace], [true, ALONE]);
  ends[0]?.();
  assert.equal(queue.takes(10, true), false);
});

test("waiting reads of one key begin together", () => {
  const scene = new Scene();
  scene.add("first");
  for (const name of "aba") scene.add(name, { more: { sharedName: name } });
  assert.deepEqual(scene.run(), ["first begins 0", "a begins 100", "a begins 100", "b begins 200"]);
});

test("a request never begins after its client has left, or without memory to wait in", () => {
  const scene = new Scene();
  const requester = { hasLeft: false };
  scene.add("first");
  scene.add("left", { requester });
  scene.add("homeless", { requester: { joinQueue: () => false } });
  requester.hasLeft = true;
  assert.deepEqual(
    scene.run().map((event) => event.replace(/ \d+$/, "")),
    ["first begins", "homeless refused", "left refused"],
  );
});

test("a node that stops begins all that waits", () => {
  const scene = new Scene();
  for (const name of "abc") scene.add(name);
  scene.queue.close();
  assert.deepEqual(scene.events, ["a begins 0", "b begins 0", "c begins 0"]);
});

test("a queue that is behind hurries, until a request has waited in vain", () => {
  const scene = new Scene();
  const addMany = () => {
    for (let index = 0; index < 50; index++) scene.add("r", { takesMs: 200 });
  };
  addMany();
  scene.clock.after(550, addMany);
  scene.clock.runUntil(1100);
  assert.ok(scene.queue.at("QUORUM").pace.underWayWeight > BESIDE_SMALL.underWayWeight);
  scene.clock.runUntil(1850);
  assert.ok(scene.events.some((event) => event.includes("refused")));
  assert.equal(scene.queue.at("QUORUM").pace, BESIDE_SMALL);
});

test("beside small requests, a pipeline keeps its large slices", () => {
  const { queue, weights } = new Scene();
  queue.takes(1, true);
  const sliceWeights = [false, true].map((isPipeline) => {
    const work = weights.workOf("kind", () => 256, { weightOfItem: () => 1 });
    const requester = { isPipeline, onWaited() {} };
    return queue.waiterFor({ work, level: "QUORUM", timeoutMs: 2000, requester, yielding: undefined, refuse() {} })
      ?.sliceWeight;
  });
  assert.deepEqual(sliceWeights, [BESIDE_SMALL.sliceWeight, ALONE.sliceWeight]);
});
