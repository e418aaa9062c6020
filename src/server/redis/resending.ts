/**
 * Keeps clients from sending a pipeline again of which a part was written.
 *
 * go-redis sends a whole pipeline again if its first reply has certain codes. Redis gives these to all writes of a
 * pipeline or to none, whereas a node judges each key alone, so the other increments would count twice. A node cannot
 * see where a pipeline begins. So any such error gets another code in front, if a write follows it or may follow it.
 */
import { STOOD_STILL } from "../edge/caller-watch.js";
import type { CommandCall, Lane } from "./command.js";
import { JobRefusal, type Refusal } from "./reply.js";

/** The refusal of a write that has waited through a standstill. Where it can, the node ends the connection instead. */
export const LATE: Refusal = new JobRefusal(`TRYAGAIN ${STOOD_STILL}; nothing was changed`);

/** No client repeats anything after this code. It is not `ERR`, for the reason given at `UNSUPPORTED`. */
const PIPELINED = "PIPELINED";
/** The errors of `shouldRetry` in go-redis. The node itself gives the first two, and a script may give any. */
const RESENT = /^-((TRYAGAIN|NOREPLICAS|LOADING|READONLY|MASTERDOWN|CLUSTERDOWN) |ERR max number of clients reached)/;

/** Whether an encoded reply makes a client send its pipeline again. */
export function causesResending(text: string): boolean {
  return text.startsWith("-") && RESENT.test(text);
}

/** Puts the code `PIPELINED` in front of an encoded error. */
export function markedAsPipelined(error: string | Buffer): string {
  return `-${PIPELINED} ${(typeof error === "string" ? error : error.toString("latin1")).slice(1)}`;
}

/** Whether a command that has begun may change data or publish. Without keys, any that waits for others counts. */
export function mayChange({ command, writesKeys }: CommandCall, lane: Lane): boolean {
  return "plan" in command ? writesKeys === true : lane !== "any";
}
