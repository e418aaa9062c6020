/**
 * The thread of a metronome: sleeps until the next request is due, and then sends a message to the generator ("rings").
 */
import { parentPort, workerData } from "node:worker_threads";
import { assert } from "../../util/assert.js";
import { SeededRandom } from "../../util/seeded-random.js";
import { HAS_BEGUN, IS_RINGING, type MetronomeOrders, SCHEDULE_STREAM, sharedNowMs } from "./metronome.js";
import { scheduleOf } from "./plan.js";

const port = parentPort;
assert(port !== null, "this file runs as a thread of Metronome");
const { plan, flags, startMs } = workerData as MetronomeOrders;
const schedule = scheduleOf(plan, new SeededRandom(plan.seed).fork(SCHEDULE_STREAM));
/**
 * Above this rate, one ring stands for all requests of a millisecond. One for each would cost more than the requests.
 */
const RINGS_PER_SECOND_MAX = 5_000;
const BUNCH_MS = 1;
const isFast = plan.arrivals.kind === "poisson" && plan.arrivals.perSecond > RINGS_PER_SECOND_MAX;
const gapMs = isFast ? BUNCH_MS : 0;
/** Windows wakes a sleeper only every 15.6 ms, which would count as latency. There the end of each wait is spent awake. */
const AWAKE_MS = process.platform === "win32" ? 16 : 0;
const asleep = new Int32Array(new SharedArrayBuffer(4));

port.postMessage(0);
Atomics.wait(flags, HAS_BEGUN, 0);
const beginMs = startMs[0] as number;

function ringAt(dueMs: number): void {
  const remainingMs = beginMs + dueMs - AWAKE_MS - sharedNowMs();
  // Sleeps for `remainingMs`, because nothing ever notifies `asleep`.
  if (remainingMs > 0) Atomics.wait(asleep, 0, 0, remainingMs);
  while (AWAKE_MS > 0 && sharedNowMs() < beginMs + dueMs);
  if (Atomics.exchange(flags, IS_RINGING, 1) === 0) port?.postMessage(0);
}

let rangMs = Number.NEGATIVE_INFINITY;
for (let dueMs = schedule.next(0); dueMs !== undefined; dueMs = schedule.next(0)) {
  if (dueMs < rangMs + gapMs) continue;
  ringAt(dueMs);
  rangMs = dueMs;
}
// One more ring for requests that were due after the last one.
ringAt(plan.lastingMs);
