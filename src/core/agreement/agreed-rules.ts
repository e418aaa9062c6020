/**
 * The rules that single changes of an agreed cell (agreed-change.ts) share with the steps of transactions
 * (transaction-change.ts). Pure.
 */

import { unreachable } from "../../util/assert.js";
import type { Limits } from "../config/limits.js";
import { type Agreed, NO_VERSION, NOTHING } from "../crdt/agreement/agreed.js";
import { type KnownChanges, NO_CHANGES } from "../crdt/agreement/known-changes.js";
import { ID_REUSED } from "../crdt/idempotency/idempotency.js";
import type { ChangeId, Delete, Put } from "../crdt/operation.js";
import { compareStamps, type Stamp } from "../crdt/stamp.js";
import type { Condition, ProposeReply } from "../rpc/agreement-messages.js";

export interface AgreedResponse {
  readonly status: ProposeReply["status"];
  readonly version: Stamp;
}

export type Judgement =
  | {
      readonly kind: "next";
      readonly state: Agreed;
      /** The response, unless it is `done` with the version of the request. */
      readonly response?: AgreedResponse;
    }
  | ({ readonly kind: "same" } & AgreedResponse);

export interface JudgingContext {
  /** The stamp of the next state. */
  readonly ballot: Stamp;
  /** The time by which values expire and old ids are forgotten, in milliseconds since 1970. */
  readonly nowMs: number;
  readonly limits: Limits;
  /** The cell's pages of ids. For a request with an id, they must be all that the state names: see id-pages.ts. */
  readonly pages?: { find(list: IdList, id: ChangeId): Found } | undefined;
}

/** The ids of single writes, or the names of transactions. */
export type IdList = "known" | "calls";
export type Found = ReturnType<KnownChanges["find"]>;

/** The earlier change with this id, in the state or in its pages. */
export function findId(state: Agreed, list: IdList, id: ChangeId, { pages }: JudgingContext): Found {
  return state[list]?.find(id) ?? (state.pages && pages?.find(list, id));
}

/**
 * How many ids of a cell are kept for as long as `idKeptMs`; beyond that, an id is kept only while its request may
 * still be repeated. A busy cell moves those into pages (id-pages.ts), because each change writes its state again.
 */
export const OLD_IDS_MAX = 16;

/** For how long after a single write its id must be found. */
export function idNeededMs({ requestDeadlineMsMax, idKeptMs }: Limits): number {
  return Math.min(requestDeadlineMsMax, idKeptMs);
}

/** A cell that never had a state. */
export const UNTOUCHED: Agreed = { ...NOTHING, stamp: NO_VERSION, version: NO_VERSION, fence: 0, known: NO_CHANGES };

/** The state with another content. Its ballot, its ids, and all that transactions have left in it stay. */
export function written(current: Agreed, op: Put | Delete, version: Stamp, fence: number): Agreed {
  const content = op.kind === "put" ? { tombstone: false, contentType: op.contentType, value: op.value } : NOTHING;
  const expiresAtMs = op.kind === "put" ? op.expiresAtMs : undefined;
  return { ...current, ...content, expiresAtMs, version, fence: Math.max(fence, current.fence) };
}

/** The part of a state on which conditions depend. */
export type Versioned = Pick<Agreed, "tombstone" | "version">;

export function holds(condition: Condition, current: Versioned | undefined): boolean {
  const hasValue = current?.tombstone === false;
  switch (condition.kind) {
    case "always":
      return true;
    case "absent":
      return !hasValue;
    case "present":
      return hasValue;
    case "versions":
    case "keeping":
    case "renewing":
      return hasValue && condition.versions.some((each) => compareStamps(each, current.version) === 0);
    case "unchanged":
      return compareStamps(condition.version, current?.version ?? NO_VERSION) === 0;
    default:
      return unreachable(condition);
  }
}

/** Why a condition does not hold, for people. */
export function unmetText(condition: Condition, state: Versioned | undefined): string {
  if (state?.tombstone !== false) return "the key has no value";
  return condition.kind === "absent" ? "the key has a value already" : "the key has another version now";
}

export const REFUSAL_DETAILS = {
  fenced: "the key has seen a higher fencing token: another holder has the lock now",
  "id-reused": ID_REUSED,
} as const;
