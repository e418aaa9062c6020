/**
 * The requests and outcomes of transactions over several keys or cells of agreed buckets.
 */

import type { Allowance } from "../../coordinator/allowance.js";
import type { Checked, Failed, ReadRequest } from "../../coordinator/requests.js";
import type { Context } from "../../crdt/causal-context.js";
import type { View } from "../../crdt/lattice.js";
import type { ChangeId, Delete, Put } from "../../crdt/operation.js";
import type { Condition } from "../../rpc/agreement-messages.js";
import type { Caller } from "../../rpc/ticket-messages.js";

/** The most keys of one transaction, and the most bytes of the values that it writes. */
export const TRANSACTION_KEYS_MAX = 100;
export const TRANSACTION_BYTES_MAX: number = 4 * 1024 * 1024;

export type TransactionKey = Pick<ReadRequest, "bucket" | "key" | "sort">;

export interface TransactionCheck extends TransactionKey {
  readonly condition: Condition;
}

export interface TransactionWrite extends TransactionKey {
  /** A delete removes whatever is there. */
  readonly op: Put | Delete;
  readonly condition?: Condition | undefined;
  /** A fencing token. The transaction is refused if the key has seen a higher one. */
  readonly fence?: number | undefined;
}

/** A key may occur only once in `writes` and `checks` together. Either list may be empty. */
export interface TransactRequest extends Checked {
  readonly writes: readonly TransactionWrite[];
  readonly checks: readonly TransactionCheck[];
  /** The name of the call. A call that is repeated under its name, through any node, counts once. */
  readonly id?: ChangeId | undefined;
  /** When the call was first sent, in milliseconds since 1970 by the cluster's clock. The default is now. */
  readonly beganMs?: number | undefined;
  /** Whether the caller knows that this name was never sent before. A refusal then need not be recorded. */
  readonly isFirst?: boolean | undefined;
  /** The client's call, if it reads and tries again after a refusal. */
  readonly caller?: Caller | undefined;
  /** If set, the request changes nothing. It is refused when its `caller` gets the ticket for this kind of write. */
  readonly onlyWaits?: "transaction" | "put" | undefined;
  /** In place of `TRANSACTION_KEYS_MAX`, for a protocol whose clients send more. */
  readonly keysMax?: number | undefined;
  /** In place of `TRANSACTION_BYTES_MAX`, for a protocol that counts the size of its values otherwise. */
  readonly bytesMax?: number | undefined;
  /** The memory for the reads of a transaction that has no writes. */
  readonly allowance?: Allowance | undefined;
  readonly timeoutMs: number;
}

/** A write or check that has stopped its transaction. */
export interface FailedItem {
  readonly list: "writes" | "checks";
  readonly index: number;
  readonly kind: "unmet" | "fenced";
  readonly detail: string;
  /** The context of the key's present version. */
  readonly context: Context;
}

export type TransactOutcome =
  /** All written keys have the version of this context. It is empty if there were no writes. */
  | { readonly ok: true; readonly context: Context }
  /**
   * `failed` comes with the kinds `unmet` and `fenced`. It is empty if the call was refused earlier under the same
   * name, and its conditions hold by now.
   */
  | (Failed & { readonly failed?: readonly FailedItem[] });

export interface ReadTogetherRequest extends Checked, Pick<TransactRequest, "keysMax"> {
  readonly keys: readonly TransactionKey[];
  readonly allowance?: Allowance | undefined;
  readonly timeoutMs: number;
}

/** The values that the keys had at one moment, in the order of the request. */
export type ReadTogetherOutcome = { readonly ok: true; readonly views: readonly View[] } | Failed;
