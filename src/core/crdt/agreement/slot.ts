/**
 * The slot of an agreed cell: what an unfinished transaction has left there. The rules are in
 * core/agreement/transactions/transaction-change.ts.
 */
import { MalformedBytes, type Reader, textOf, utf8, type Writer } from "../../../util/bytes.js";
import type { Content } from "../lattice.js";
import type { Delete, Put } from "../operation.js";
import { readStamp, type Stamp, writeStamp } from "../stamp.js";

/** For how long after its beginning a transaction may commit. Its name and its bars may be forgotten only later. */
export const TRANSACTION_AGE_MS_MAX = 30_000;

/** Keeps a cell as it is until the outcome of an attempt is known. */
export interface Lock {
  readonly kind: "lock";
  /** The version that the attempt gives to the cells that it writes. It also names the attempt. */
  readonly attempt: Stamp;
  /** The record in which the outcome lies. */
  readonly first: Uint8Array;
  /** The version of the coordinator's first attempt. Of two transactions, the older one has priority. */
  readonly since: Stamp;
  /** How old the lock may get before others finish its attempt. */
  readonly patienceMs: number;
  /** The change that waits for the commit, or undefined if the cell is only checked. */
  readonly op: Put | Delete | undefined;
  /** The fencing token of that change, or 0. */
  readonly fence: number;
}

/** Says at the first key that an attempt has committed, for as long as one of the other records may have its lock. */
export interface CommitRecord {
  readonly kind: "record";
  readonly attempt: Stamp;
  readonly others: readonly Uint8Array[];
}

export type Slot = Lock | CommitRecord;

const CODES = { record: 1, check: 2, delete: 3, put: 4 } as const;

/** Whether a change waits in the slot, so that the cell's value may be outdated already. */
export function hasWaitingChange(slot: Slot | undefined): slot is Lock {
  return slot?.kind === "lock" && slot.op !== undefined;
}

/** The value that waits in the slot, if one does. */
export function waitingContentOf(slot: Slot | undefined): Content | undefined {
  const op = slot?.kind === "lock" ? slot.op : undefined;
  return op?.kind === "put" ? { contentType: op.contentType, value: op.value } : undefined;
}

export function writeSlot(writer: Writer, slot: Slot): void {
  writer.u8(CODES[slot.kind === "record" ? "record" : (slot.op?.kind ?? "check")]);
  writeStamp(writer, slot.attempt);
  if (slot.kind === "record") {
    writer.varint(slot.others.length);
    for (const storageKey of slot.others) writer.long(storageKey);
    return;
  }
  const { first, since, patienceMs, fence, op } = slot;
  writeStamp(writer, since);
  writer.long(first).u32(patienceMs).u53(fence);
  if (op?.kind !== "put") return;
  writer.long(utf8(op.contentType)).long(op.value);
  if (op.expiresAtMs === undefined) writer.u8(0);
  else writer.u8(1).u53(op.expiresAtMs);
}

export function readSlot(reader: Reader): Slot {
  const code = reader.u8();
  const attempt = readStamp(reader);
  if (code === CODES.record) {
    const others: Uint8Array[] = [];
    for (let count = reader.varint(); count > 0; count--) others.push(reader.long());
    return { kind: "record", attempt, others };
  }
  const since = readStamp(reader);
  const first = reader.long();
  const patienceMs = reader.u32();
  const fence = reader.u53();
  return { kind: "lock", attempt, first, since, patienceMs, fence, op: readOp(reader, code) };
}

function readOp(reader: Reader, code: number): Lock["op"] {
  if (code === CODES.check) return undefined;
  if (code === CODES.delete) return { kind: "delete" };
  if (code !== CODES.put) throw new MalformedBytes("an unknown kind of slot");
  const contentType = textOf(reader.long());
  const value = reader.long();
  const expires = reader.u8();
  if (contentType === undefined || expires > 1) throw new MalformedBytes("a lock with a malformed value");
  return { kind: "put", contentType, value, expiresAtMs: expires === 1 ? reader.u53() : undefined };
}
