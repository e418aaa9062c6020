/**
 * When an attempt of a register's write counts as late. Clients and nodes must agree on that.
 *
 * An attempt that its client has given up may still reach its node, and be carried out. No attempt gets a timestamp from
 * after it has become late (core/coordinator/repeated-write.ts), and a client repeats it only some time after that. So
 * when the repetition has ended the call, the first attempt loses to every write that begins afterwards.
 *
 *     sent                      late       repeated      the call ends
 *     |--------------------------|-----------|--------------|------------>
 *     0                     timeout / 5  timeout / 4
 */

const LATE_SHARE = 0.2;
/** The gap to `LATE_SHARE` allows for clocks that differ: 100 ms with the default timeout. */
const REPEAT_SHARE = 0.25;

/** How long after its sending a node takes an attempt with this timeout for late. */
export function lateAfterMs(timeoutMs: number): number {
  return LATE_SHARE * timeoutMs;
}

/** How long after its sending an attempt with this timeout may be repeated, if its outcome is unknown. */
export function repeatableAfterMs(timeoutMs: number): number {
  return REPEAT_SHARE * timeoutMs;
}
