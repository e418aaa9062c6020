/**
 * How Redis' commands pay for their replies, and for the values that they make, from the budget of reads (server/edge/read-budget.ts).
 */

import type { Limits } from "../../core/config/limits.js";
import { type Account, Claim, NO_ROOM } from "../edge/read-budget.js";
import type { DeferredReply } from "./draft.js";
import { itemsIn, JobRefusal, type Reply, sizeOf, UNSUPPORTED, VALUE_BYTES_MIN } from "./reply.js";

/** About what a text takes on the heap beside its characters. */
const ITEM_BYTES = 48;
/** Few clients repeat a refused command, so a command waits for room for several times the deadline of a request. */
const WAITING_FACTOR = 5;

const REFUSAL = new JobRefusal(`TRYAGAIN ${NO_ROOM.detail}; nothing was changed`);

/** A retry cannot help a command that fills the budget by itself. */
export const FILLS_THE_BUDGET: JobRefusal = new JobRefusal(
  `${UNSUPPORTED} the values that this command reads need too much memory together (readBytesPendingMax): name fewer keys at once`,
);

type Deadlines = Pick<Limits, "requestDeadlineMs" | "requestDeadlineMsMax">;

export function roomWaitMs({ requestDeadlineMs, requestDeadlineMsMax }: Deadlines): number {
  return Math.min(WAITING_FACTOR * requestDeadlineMs, requestDeadlineMsMax);
}

/** Whether a reply of so many bytes consists of large values, and not of many small ones. */
export function hasLargeValues(reply: Reply, bytes: number): boolean {
  return bytes >= VALUE_BYTES_MIN && bytes >= VALUE_BYTES_MIN * itemsIn(reply);
}

/** The memory of the replies of some steps. Plain strings are the values that were read, which take `readBytes` at most. */
export function memoryOf(replies: readonly Reply[] | undefined, readBytes: number): number {
  let stringBytes = 0;
  let otherBytes = 0;
  for (const reply of replies ?? []) {
    if (typeof reply === "string") stringBytes += reply.length;
    else if (typeof reply === "object" && reply !== null)
      otherBytes += sizeOf(reply) + ITEM_BYTES * (itemsIn(reply) - 1);
  }
  return Math.min(stringBytes, readBytes) + otherBytes;
}

/** Gives back the bytes of these claims, and returns their sum. */
export function release(claims: readonly Claim[]): number {
  let bytes = 0;
  for (const claim of claims) {
    bytes += claim.bytes;
    claim.hold(0);
    claim.blocked = undefined;
  }
  return bytes;
}

/** Counts a part of a reply that is kept while the rest is made, and waits if there is no room for more. */
export function keepPart(claim: Claim, part: DeferredReply | undefined, limits: Deadlines): Promise<void> | undefined {
  if (typeof part !== "object" || part === null) return undefined;
  claim.hold(claim.bytes + memoryOf([part], 0));
  if (claim.mayGrow) return undefined;
  return new Promise((resolve, reject) => claim.wait(roomWaitMs(limits), resolve, () => reject(REFUSAL)));
}

/** Waits until the claim has so many bytes, for a value that a command is about to make. */
export function makeRoom(claim: Claim, bytes: number, limits: Deadlines): Promise<void> | undefined {
  if (bytes <= claim.bytes) return undefined;
  return new Promise((resolve, reject) =>
    claim.fetch<boolean>(
      {
        waitMs: roomWaitMs(limits),
        run: (allowance, _waitedMs, done) => done(allowance.take(bytes, "expected") === undefined),
        sizeOf: (hasRoom) => (hasRoom ? bytes : undefined),
        refused: () => false,
      },
      (hasRoom) => (hasRoom ? resolve() : reject(REFUSAL)),
    ),
  );
}

/** Runs a script, which changes nothing by itself. If its reply has no room, it runs again when there is some. */
export function withRoomForReply<Result extends { readonly reply: string }>(
  account: Account,
  limits: Deadlines,
  run: () => Promise<Result>,
): Promise<Result> {
  type Outcome = { readonly result: Result } | { readonly thrown: unknown };
  return new Promise((resolve, reject) =>
    new Claim(account).fetch<Outcome>(
      {
        waitMs: roomWaitMs(limits),
        run: (_allowance, _waitedMs, done) =>
          void run().then(
            (result) => done({ result }),
            (thrown: unknown) => done({ thrown }),
          ),
        sizeOf: (outcome) => ("result" in outcome ? outcome.result.reply.length : undefined),
        refused: () => ({ thrown: REFUSAL }),
      },
      (outcome) => ("result" in outcome ? resolve(outcome.result) : reject(outcome.thrown)),
    ),
  );
}
