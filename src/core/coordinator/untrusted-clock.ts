/**
 * What a coordinator refuses while its clock has jumped and no peer has confirmed it: all that sets or depends on an
 * expiry. The rest goes on, so that a node which is cut off stays writable. See core/membership/jump-round.ts.
 */
import type { Level } from "../config/limits.js";
import { expiryOf, NEVER_MS, type Op } from "../crdt/operation.js";
import type { AnyEdit } from "../crdt/redis/redis-dependent-edits.js";
import { type Failure, failureBeforeSending } from "./requests.js";

const DETAIL =
  "the clock of this node has jumped and no peer has confirmed it, so the node cannot set or judge an expiry: use another node, or set the clock right";

export function untrustedClockFailure(level: Level): Failure {
  return failureBeforeSending("clock-skew", level, DETAIL);
}

export function setsExpiry(op: Op): boolean {
  if (op.kind === "put") return op.expiresAtMs !== undefined;
  if (op.kind === "edit-redis") return op.edits.some((edit) => expiryOfEdit(edit) !== undefined);
  return (expiryOf(op)?.atMs ?? NEVER_MS) !== NEVER_MS;
}

function expiryOfEdit(edit: AnyEdit): number | undefined {
  if (edit.kind === "set") return edit.expiresAtMs;
  return edit.kind === "expire" || edit.kind === "get-expire" ? edit.atMs : undefined;
}
