/**
 * The errors for mistakes in the function of `transaction` or `update`.
 */
import { BadRequestError, badRequest } from "../errors.js";
import type { TransactionKey } from "./types.js";

const REMEDIES = {
  transaction: "write it with tx.put or tx.delete, and pass tx to helpers instead of nesting transactions",
  update: "return the new value instead of writing it",
};

/** Its code is not `conflict`, and it has `mayHaveApplied`, so that no caller takes it for a reason to try again. */
export function spoiledRead(
  call: keyof typeof REMEDIES,
  { bucket, key, sort }: TransactionKey,
  cause?: unknown,
): BadRequestError {
  const cell = sort === undefined ? "" : `the cell ${JSON.stringify(sort)} of `;
  const place = `${cell}the key ${JSON.stringify(key)} in the bucket ${bucket}`;
  const detail =
    `the function of this ${call} has read ${place}, and has itself written it outside the ${call}. ` +
    `That write is not undone, and each further run would repeat it, so the ${call} is given up; ${REMEDIES[call]}`;
  return new BadRequestError({ code: "bad-request", detail, mayHaveApplied: true, cause });
}

export function forgottenAwait(hasCommitted: boolean): BadRequestError {
  const outcome = hasCommitted ? "only its earlier writes are committed" : "the transaction is not committed";
  const detail = `tx was still in use after its function had returned, and ${outcome}; await each tx.get, and each helper that takes tx`;
  return new BadRequestError({ code: "bad-request", detail, mayHaveApplied: hasCommitted });
}

const NOT_AWAITED: PropertyDescriptor = {
  get() {
    throw badRequest("tx.get and tx.getMany return a promise; await it before you use its result");
  },
};

/** Without this guard, `tx.get(…).value ?? 0` would take a full account for an empty one. */
export function guardedRead<Read>(read: Promise<Read>): Promise<Read> {
  return Object.defineProperties(read, {
    found: NOT_AWAITED,
    value: NOT_AWAITED,
    version: NOT_AWAITED,
    expiresAt: NOT_AWAITED,
    valueOf: NOT_AWAITED,
  });
}

/** The same guard for a list of `count` reads, as in `tx.getMany(…)[0]?.value ?? 0`. */
export function guardedReads<Read>(reads: Promise<Read[]>, count: number): Promise<Read[]> {
  for (let index = 0; index < count; index++) void Object.defineProperty(reads, index, NOT_AWAITED);
  return Object.defineProperty(reads, "length", NOT_AWAITED);
}
