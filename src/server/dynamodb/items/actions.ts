/**
 * What a put, an update, a delete or a condition check does with one item, be it alone, in a batch or in a transaction.
 */

import type { Limits } from "../../../core/config/limits.js";
import type { Delete, Put } from "../../../core/crdt/operation.js";
import { utf8 } from "../../../util/bytes.js";
import { JSON_TYPE } from "../../../util/json-value.js";
import { DynamoError, invalid } from "../errors.js";
import { holds, testsValues } from "../expressions/condition.js";
import type { Expressions } from "../expressions/request.js";
import { applyUpdate, checkKeyUntouched, createsItem } from "../expressions/update.js";
import type { OperationCall } from "../operation.js";
import type { Table } from "../tables/table.js";
import { ITEM_BYTES_MAX, itemBytes } from "../values/size.js";
import type { Item } from "../values/value.js";
import type { Edit, ItemChange, Target } from "./changes.js";
import { type Address, addressOfItem, addressOfKey, checkIndexKeys, pick } from "./keys.js";

export type ActionKind = "Put" | "Update" | "Delete" | "ConditionCheck";

export interface ActionRequest {
  readonly Item?: Item;
  readonly Key?: Item;
  readonly ReturnValuesOnConditionCheckFailure?: "ALL_OLD" | "NONE";
}

export const CONDITION_FAILED = "ConditionalCheckFailedException";
const FAILED_ITEM = "a refusal would have the stored item; leave out ReturnValuesOnConditionCheckFailure";
/** With `begins_with` or `<`, a few requests that change nothing would find out any value. */
const TESTED_VALUES =
  "the outcome of this condition would reveal stored values; use only attribute_exists and attribute_not_exists";
const DELETE: Delete = { kind: "delete" };

export function putOf(item: Item, expiresAtMs?: number): Put {
  return { kind: "put", contentType: JSON_TYPE, value: utf8(JSON.stringify(item)), expiresAtMs };
}

export function unedited(before: Item | undefined): Edit {
  return { before, after: before, op: undefined };
}

/** The constructor checks all that does not depend on the stored item. By itself, an action is a change with one target. */
export class Action implements Target, ItemChange {
  /** The item of a put, and otherwise the key. */
  readonly given: Item;
  readonly address: Address;
  readonly isBlind: boolean;
  readonly targets: readonly Target[] = [this];
  readonly bytes: number;
  private readonly returnsFailedItem: boolean;
  private readonly limits: Limits;
  /** What a put stores, which does not depend on the stored item. */
  readonly put: Pick<Edit, "op" | "writtenBytes"> | undefined;

  /** `needsOld` says that the response depends on the item that is replaced. */
  constructor(
    call: OperationCall,
    readonly table: Table,
    private readonly kind: ActionKind,
    request: ActionRequest,
    private readonly expressions: Partial<Expressions>,
    needsOld: boolean,
  ) {
    const given = (request.Item ?? request.Key) as Item;
    this.given = given;
    this.bytes = call.bodyBytes;
    this.limits = call.edge.limits;
    this.returnsFailedItem = request.ReturnValuesOnConditionCheckFailure === "ALL_OLD";
    if (this.returnsFailedItem) call.requireRole("read", table.name, FAILED_ITEM);
    if (expressions.condition !== undefined && testsValues(expressions.condition)) {
      call.requireRole("read", table.name, TESTED_VALUES);
    }
    this.address = kind === "Put" ? addressOfItem(table, given) : addressOfKey(table, given);
    this.isBlind = !needsOld && kind !== "Update" && expressions.condition === undefined;
    if (expressions.update !== undefined) checkKeyUntouched(expressions.update, Object.keys(given));
    this.put = kind === "Put" ? this.checkedPut(given) : undefined;
  }

  evaluate(items: readonly (Item | undefined)[]): readonly Edit[] {
    return [this.edit(items[0])];
  }

  edit(before: Item | undefined): Edit {
    const { kind, given } = this;
    const { condition, update } = this.expressions;
    if (condition !== undefined && !holds(condition, before)) {
      throw new DynamoError(
        CONDITION_FAILED,
        "The conditional request failed",
        this.returnsFailedItem ? { Item: before } : {},
      );
    }
    if (kind === "Put") return { before, after: given, op: this.put?.op, writtenBytes: this.put?.writtenBytes };
    if (kind === "Delete") return { before, after: undefined, op: this.isBlind || before ? DELETE : undefined };
    if (kind === "ConditionCheck" || (before === undefined && update && !createsItem(update))) return unedited(before);
    const base = before ?? given;
    const after = update === undefined ? base : applyUpdate(update, base);
    return { before, after, ...this.checkedPut(after, before ?? {}) };
  }

  private checkedPut(item: Item, before?: Item): Pick<Edit, "op" | "writtenBytes"> {
    checkIndexKeys(this.table, item, before);
    const writtenBytes = itemBytes(item);
    if (writtenBytes > ITEM_BYTES_MAX) {
      throw invalid(`Item size ${before ? "to update " : ""}has exceeded the maximum allowed size`);
    }
    const { valueBytesMax, stateBytesMax } = this.limits;
    if (writtenBytes > valueBytesMax) throw beyondLimit(`it has ${writtenBytes}`, `valueBytesMax is ${valueBytesMax}`);
    // JSON is up to nine times as large, but for numbers with many zeros. Nodes have room for a state of either limit.
    const op = putOf(item);
    if (op.value.length <= Math.max(valueBytesMax, stateBytesMax)) return { op, writtenBytes };
    throw beyondLimit(`its JSON has ${op.value.length}`, `stateBytesMax is ${stateBytesMax}`);
  }
}

function beyondLimit(size: string, limit: string): DynamoError {
  return invalid(`Item size has exceeded the maximum allowed size: ${size} bytes, and the cluster's limit ${limit}`);
}

/**
 * The `ItemCollectionMetrics` of each table with a local index. Programs watch them to stay below DynamoDB's limit of a
 * collection. There is no such limit here, so the estimate is always the lowest.
 */
export function collectionMetricsOf(
  request: { readonly ReturnItemCollectionMetrics?: "SIZE" | "NONE" },
  actions: readonly Action[],
): Record<string, object[]> | undefined {
  if (request.ReturnItemCollectionMetrics !== "SIZE") return undefined;
  const byTable = new Map<string, Map<string, object>>();
  for (const { table, given } of actions) {
    if (table.indexes.every(({ isGlobal }) => isGlobal)) continue;
    const metrics = { ItemCollectionKey: pick(given, [table.partitionKey.name]), SizeEstimateRangeGB: [0, 1] };
    byTable.getOrInsertComputed(table.name, () => new Map()).set(JSON.stringify(metrics), metrics);
  }
  if (byTable.size === 0) return undefined;
  return Object.fromEntries(Array.from(byTable, ([name, metrics]) => [name, [...metrics.values()]]));
}
