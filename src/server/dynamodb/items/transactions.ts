/**
 * TransactGetItems and TransactWriteItems.
 */
import { TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX } from "../../../core/agreement/transactions/transaction-api.js";
import type { TimeSlices } from "../../edge/queues/time-slices.js";
import { DynamoError, invalid } from "../errors.js";
import { CONDITION_MEMBERS, PROJECTION_MEMBERS, UPDATE_MEMBERS } from "../expressions/parameters.js";
import { project } from "../expressions/projection.js";
import { type Expressions, expressionsOf } from "../expressions/request.js";
import type { Input, OperationCall, Output } from "../operation.js";
import { attributes, list, required, structure, type TypeOf, text, validateInSlices } from "../shapes.js";
import type { Table } from "../tables/table.js";
import { Action, type ActionKind, type ActionRequest, CONDITION_FAILED, collectionMetricsOf } from "./actions.js";
import { capacityFor, sizeOf, wantsCapacity } from "./capacity.js";
import { type Cells, itemIn } from "./cells.js";
import { type Changes, CONTENDED, type Edit, type ItemChange } from "./changes.js";
import { addressOfKey, hasDuplicates, SchemaMismatch } from "./keys.js";
import {
  ReturnConsumedCapacity,
  ReturnItemCollectionMetrics,
  ReturnValuesOnConditionCheckFailure,
  TableName,
} from "./members.js";
import { wasRepeated, withReceipt } from "./receipts.js";

const COUNT = { min: 1, max: TRANSACTION_KEYS_MAX };
const DUPLICATES = "Transaction request cannot include multiple operations on one item";

const Key = required(attributes);
const TRANSACT_GET = structure({
  TransactItems: required(
    list(structure({ Get: required(structure({ TableName, Key, ...PROJECTION_MEMBERS })) }), COUNT),
  ),
  ReturnConsumedCapacity,
});
const COMMON = { TableName, ReturnValuesOnConditionCheckFailure, ...CONDITION_MEMBERS };
const WRITE = structure({
  ConditionCheck: structure({ ...COMMON, Key, ConditionExpression: required(CONDITION_MEMBERS.ConditionExpression) }),
  Put: structure({ ...COMMON, Item: required(attributes) }),
  Delete: structure({ ...COMMON, Key }),
  Update: structure({ ...COMMON, Key, UpdateExpression: required(UPDATE_MEMBERS.UpdateExpression) }),
});
const TRANSACT_WRITE = structure({
  TransactItems: required(list(WRITE, COUNT)),
  ReturnConsumedCapacity,
  ReturnItemCollectionMetrics,
  ClientRequestToken: text({ min: 1, max: 36 }),
});

interface Reason {
  readonly Code: string;
  readonly Message?: string;
}

const CONFLICT: Reason = { Code: "TransactionConflict", Message: "Transaction is ongoing for the item" };

interface ParsedWrite {
  readonly kind: ActionKind;
  readonly request: ActionRequest & { readonly TableName: string };
  readonly expressions: Expressions;
}

export async function transactGetItems(cells: Cells, input: Input, call: OperationCall): Promise<Output> {
  const request = await validateInSlices(TRANSACT_GET, input, cells.slices);
  const gets = request.TransactItems.map(({ Get }) => Get);
  const projections = gets.map((get) => expressionsOf(get, PROJECTION_MEMBERS).projection);
  const tables: Table[] = [];
  for (const get of gets) tables.push(await call.table(get.TableName, "read"));
  const addresses = allOrCancel(gets, SchemaMismatch, (get, at) => addressOfKey(tables[at] as Table, get.Key));
  if (hasDuplicates(addresses)) throw invalid(DUPLICATES);
  const views = await cells.asRequests(gets.length, () => cells.readTogether(addresses));
  const capacity = capacityFor(request, "ReadCapacityUnits");
  let bytes = 0;
  const Responses = views.map((view, at) => {
    const item = itemIn(view);
    const projection = projections[at];
    bytes += sizeOf(item);
    checkSize(bytes);
    capacity?.addRead(tables[at] as Table, sizeOf(item), true);
    return { Item: item && projection ? project(projection, item) : item };
  });
  return { Responses, ConsumedCapacity: capacity?.reports() };
}

export async function transactWriteItems(changes: Changes, input: Input, call: OperationCall): Promise<Output> {
  const { slices } = changes.cells;
  const request = await validateInSlices(TRANSACT_WRITE, input, slices);
  const writes: ParsedWrite[] = [];
  for (const write of request.TransactItems) writes.push(await slices.run(() => parsed(write)));
  const actions = await actionsOf(writes, wantsCapacity(request), call, slices);
  const token = request.ClientRequestToken;
  const change: ItemChange = {
    targets: actions,
    bytes: call.bodyBytes,
    evaluate(items) {
      const edits = allOrCancel(actions, DynamoError, (action, at) => action.edit(items[at]));
      checkSize(edits.reduce((sum, { writtenBytes = 0 }) => sum + writtenBytes, 0));
      return edits;
    },
  };
  const edits = await changes.cells
    .asRequests(actions.length, () => changes.make(token ? withReceipt(change, token, request, call) : change))
    .catch((thrown: unknown) => {
      throw thrown === CONTENDED ? cancelled(actions.map(() => CONFLICT)) : thrown;
    });
  const isRepeated = token !== undefined && wasRepeated(edits);
  const capacity = capacityFor(request, isRepeated ? "ReadCapacityUnits" : "WriteCapacityUnits");
  for (const [at, { table }] of actions.entries()) {
    const { before, after } = edits[at] as Edit;
    if (isRepeated) capacity?.addRead(table, sizeOf(before), true);
    else capacity?.addWrite(table, before, after);
  }
  return { ConsumedCapacity: capacity?.reports(), ItemCollectionMetrics: collectionMetricsOf(request, actions) };
}

function parsed(write: TypeOf<typeof WRITE>): ParsedWrite {
  const [only, other] = Object.entries(write);
  if (only === undefined || other !== undefined)
    throw invalid("TransactItems can only contain one of Check, Put, Update or Delete");
  const [kind, request] = only;
  const expressions = expressionsOf(request, kind === "Update" ? UPDATE_MEMBERS : CONDITION_MEMBERS);
  return { kind: kind as ActionKind, request, expressions };
}

async function actionsOf(
  writes: readonly ParsedWrite[],
  needsOld: boolean,
  call: OperationCall,
  slices: TimeSlices,
): Promise<Action[]> {
  const tables: Table[] = [];
  for (const { kind, request } of writes)
    tables.push(await call.table(request.TableName, kind === "ConditionCheck" ? "read" : "write"));
  const prepared = await Promise.allSettled(
    writes.map(({ kind, request, expressions }, at) =>
      slices.run(() => new Action(call, tables[at] as Table, kind, request, expressions, needsOld)),
    ),
  );
  const actions = allOrCancel(prepared, SchemaMismatch, (result) => {
    if (result.status === "rejected") throw result.reason;
    return result.value;
  });
  if (hasDuplicates(actions.map(({ address }) => address))) throw invalid(DUPLICATES);
  checkSize(actions.reduce((sum, { put }) => sum + (put?.writtenBytes ?? 0), 0));
  return actions;
}

function checkSize(bytes: number): void {
  if (bytes > TRANSACTION_BYTES_MAX) throw invalid("Transaction request cannot be larger than 4 MB");
}

/** Works on every part. If any throws an error of the class `cancelling`, the transaction is cancelled with all reasons. */
function allOrCancel<Part, Result>(
  parts: readonly Part[],
  cancelling: typeof DynamoError | typeof SchemaMismatch,
  work: (part: Part, at: number) => Result,
): Result[] {
  const results: Result[] = [];
  const reasons = parts.map((part, at): Reason => {
    try {
      results.push(work(part, at));
      return { Code: "None" };
    } catch (thrown) {
      if (!(thrown instanceof cancelling)) throw thrown;
      const Code = thrown.type === CONDITION_FAILED ? "ConditionalCheckFailed" : "ValidationError";
      return { Code, Message: thrown.message, ...thrown.fields };
    }
  });
  if (results.length < parts.length) throw cancelled(reasons);
  return results;
}

function cancelled(reasons: readonly Reason[]): DynamoError {
  const codes = reasons.map(({ Code }) => Code).join(", ");
  const message = `Transaction cancelled, please refer cancellation reasons for specific reasons [${codes}]`;
  return new DynamoError("TransactionCanceledException", message, { CancellationReasons: reasons });
}
