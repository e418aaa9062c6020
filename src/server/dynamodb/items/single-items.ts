/**
 * GetItem, PutItem, UpdateItem and DeleteItem.
 */
import { invalid } from "../errors.js";
import { GET_MEMBERS, UPDATE_ITEM_MEMBERS, WRITE_MEMBERS } from "../expressions/parameters.js";
import { project } from "../expressions/projection.js";
import { expressionsOf } from "../expressions/request.js";
import type { Update } from "../expressions/tree.js";
import { updatedNew, updatedOld } from "../expressions/update.js";
import type { Input, OperationCall, Output } from "../operation.js";
import { attributes, flag, oneOf, required, structure, type TypeOf, validate } from "../shapes.js";
import type { Item } from "../values/value.js";
import { Action, collectionMetricsOf } from "./actions.js";
import { capacityFor, sizeOf } from "./capacity.js";
import { type Cells, itemIn, jsonIn } from "./cells.js";
import type { Changes, Edit } from "./changes.js";
import { addressOfKey } from "./keys.js";
import {
  ReturnConsumedCapacity,
  ReturnItemCollectionMetrics,
  ReturnValuesOnConditionCheckFailure,
  TableName,
} from "./members.js";

const Key = required(attributes);
const ReturnValues = oneOf("ALL_NEW", "UPDATED_OLD", "ALL_OLD", "NONE", "UPDATED_NEW");
const COMMON = {
  TableName,
  ReturnConsumedCapacity,
  ReturnItemCollectionMetrics,
  ReturnValues,
  ReturnValuesOnConditionCheckFailure,
};
const GET = structure({ TableName, Key, ConsistentRead: flag, ReturnConsumedCapacity, ...GET_MEMBERS });
const WRITES = {
  Put: structure({ ...COMMON, Item: required(attributes), ...WRITE_MEMBERS }),
  Update: structure({ ...COMMON, Key, ...UPDATE_ITEM_MEMBERS }),
  Delete: structure({ ...COMMON, Key, ...WRITE_MEMBERS }),
};
type WriteKind = keyof typeof WRITES;

export async function getItem(cells: Cells, input: Input, call: OperationCall): Promise<Output> {
  const request = validate(GET, input);
  const { projection } = expressionsOf(request, GET_MEMBERS);
  const table = await call.table(request.TableName, "read");
  const isConsistent = request.ConsistentRead === true;
  const view = await cells.read(addressOfKey(table, request.Key), isConsistent);
  const capacity = capacityFor(request);
  if (projection === undefined && capacity === undefined) {
    return view.contents.length === 0 ? "{}" : `{"Item":${jsonIn(view)}}`;
  }
  const item = itemIn(view);
  return {
    Item: item && projection ? project(projection, item) : item,
    ConsumedCapacity: capacity?.addRead(table, sizeOf(item), isConsistent).reports()[0],
  };
}

export async function writeItem(changes: Changes, kind: WriteKind, input: Input, call: OperationCall): Promise<Output> {
  const request = validate<TypeOf<(typeof WRITES)[WriteKind]>>(WRITES[kind], input);
  const { ReturnValues: wanted = "NONE" } = request;
  if (kind !== "Update" && wanted !== "NONE" && wanted !== "ALL_OLD")
    throw invalid("ReturnValues can only be ALL_OLD or NONE");
  const expressions = expressionsOf(request, kind === "Update" ? UPDATE_ITEM_MEMBERS : WRITE_MEMBERS);
  const table = await call.table(request.TableName, "write");
  if (wanted !== "NONE")
    call.requireRole("read", table.name, "the response would have stored values; leave out ReturnValues");
  const capacity = capacityFor(request);
  const action = new Action(call, table, kind, request, expressions, wanted !== "NONE" || capacity !== undefined);
  // Only a batch may run in the background.
  const requester = call.exchange.background === undefined ? call.exchange.asRequester() : undefined;
  const edit = (await changes.make(action, requester))[0] as Edit;
  return {
    Attributes: returnedValues(wanted, edit, expressions.update, action.given),
    ConsumedCapacity: capacity?.addWrite(table, edit.before, edit.after).reports()[0],
    ItemCollectionMetrics: collectionMetricsOf(request, [action])?.[table.name]?.[0],
  };
}

function returnedValues(
  wanted: TypeOf<typeof ReturnValues>,
  { before, after }: Edit,
  update: Update | undefined,
  key: Item,
): Item | undefined {
  if (wanted === "ALL_OLD") return before;
  if (wanted === "ALL_NEW") return after;
  if (wanted === "NONE" || update === undefined) return undefined;
  const updated = (wanted === "UPDATED_OLD" ? updatedOld : updatedNew)(update, before ?? key);
  return Object.keys(updated).length === 0 ? undefined : updated;
}
