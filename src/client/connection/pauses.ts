/**
 * Notices that this process has stood still, as a serverless function does between two calls.
 *
 * Its connections may have ended meanwhile. The process learns that only after its next request has left, or never, if
 * a gateway has dropped them. The outcome of a write would then be unknown. So a connection from before a pause gets no
 * further requests. A pause shows as a gap between the beats of a timer, which runs only while connections are open.
 */
import type { Duplex } from "node:stream";
import { clearInterval, setInterval } from "../time/real-timers.js";

const BEAT_MS = 250;
/** A longer gap is a pause. A process that was only busy for so long loses nothing but its idle connections. */
const GAP_MS_MAX = 1000;

/** The number of pauses before each open connection was made. */
const pausesBefore = new Map<Duplex, number>();
let pauses = 0;
/** The time of the last beat by the wall clock, which goes on while the machine sleeps. */
let lastBeatMs = 0;
let timer: NodeJS.Timeout | undefined;

/** Notes a new connection, so that `isFromBeforePause` can tell of it later. */
export function watchForPauses(socket: Duplex): void {
  if (timer === undefined) {
    lastBeatMs = Date.now();
    timer = setInterval(beat, BEAT_MS).unref();
  }
  beat();
  pausesBefore.set(socket, pauses);
  socket.once("close", () => {
    pausesBefore.delete(socket);
    if (pausesBefore.size > 0) return;
    clearInterval(timer);
    timer = undefined;
  });
}

/** Whether the process has stood still since this connection was made. */
export function isFromBeforePause(socket: Duplex): boolean {
  // After a pause, a request may come before the timer does.
  beat();
  return pausesBefore.get(socket) !== pauses;
}

function beat(): void {
  const nowMs = Date.now();
  if (nowMs - lastBeatMs > GAP_MS_MAX) pauses++;
  lastBeatMs = nowMs;
}
