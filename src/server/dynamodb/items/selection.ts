/**
 * What Query and Scan have in common: which table or index they read, where they start, and what they return of an item.
 */
import { excerpt, invalid, invalidParameter } from "../errors.js";
import { projectedNames } from "../expressions/projection.js";
import type { Expressions } from "../expressions/request.js";
import type { OperationCall } from "../operation.js";
import { attributes, flag, integer, oneOf, type structure, type TypeOf } from "../shapes.js";
import { indexName } from "../tables/names.js";
import type { Table, TableIndex } from "../tables/table.js";
import type { Item } from "../values/value.js";
import {
  addressOfItem,
  type Cell,
  hasExactly,
  keyAttributesOf,
  NOT_THE_SCHEMA,
  namesProjectedBy,
  tupleIn,
} from "./keys.js";
import { ReturnConsumedCapacity, TableName } from "./members.js";

export const PAGE_MEMBERS = {
  TableName,
  IndexName: indexName,
  ReturnConsumedCapacity,
  Select: oneOf("SPECIFIC_ATTRIBUTES", "COUNT", "ALL_ATTRIBUTES", "ALL_PROJECTED_ATTRIBUTES"),
  Limit: integer({ min: 1 }),
  ConsistentRead: flag,
  ExclusiveStartKey: attributes,
};

type PageRequest = TypeOf<ReturnType<typeof structure<typeof PAGE_MEMBERS>>>;

/** The place of the `ExclusiveStartKey`, whose item need not exist. The tuple is empty unless an index is read. */
export interface Start extends Cell {
  readonly tuple: readonly string[];
}

export interface Selection extends Pick<Expressions, "filter" | "projection"> {
  readonly request: PageRequest;
  readonly table: Table;
  readonly index: TableIndex | undefined;
  readonly start: Start | undefined;
  readonly isConsistent: boolean;
}

export async function selectionOf(
  request: PageRequest,
  { filter, projection }: Expressions,
  call: OperationCall,
): Promise<Selection> {
  checkSelect(request, projection !== undefined);
  const table = await call.table(request.TableName, "read");
  const index = table.indexes.find(({ name }) => name === request.IndexName);
  if (index === undefined && request.IndexName !== undefined)
    throw invalid(`The table does not have the specified index: ${request.IndexName}`);
  const start = request.ExclusiveStartKey && startOf(table, index, request.ExclusiveStartKey);
  const selection = { request, table, index, start, filter, projection, isConsistent: request.ConsistentRead === true };
  if (index?.isGlobal) checkGlobalRead(selection, index);
  return selection;
}

function checkSelect(request: PageRequest, hasProjection: boolean): void {
  const { Select } = request;
  if (Select === "SPECIFIC_ATTRIBUTES" && !hasProjection) {
    throw invalid("Must specify the AttributesToGet or ProjectionExpression when choosing to get SPECIFIC_ATTRIBUTES");
  }
  if (Select !== undefined && Select !== "SPECIFIC_ATTRIBUTES" && hasProjection) {
    const member = "AttributesToGet" in request ? "AttributesToGet" : "ProjectionExpression";
    throw invalid(
      `Cannot specify the ${member} when choosing to get ${Select === "COUNT" ? "only the Count" : Select}`,
    );
  }
  if (Select === "ALL_PROJECTED_ATTRIBUTES" && request.IndexName === undefined) {
    throw invalid("ALL_PROJECTED_ATTRIBUTES can be used only when Querying using an IndexName");
  }
}

/** These reads would work here. They are refused so that a program which is tested here also runs on DynamoDB. */
function checkGlobalRead({ request, table, projection, isConsistent }: Selection, index: TableIndex): void {
  if (isConsistent) throw invalid("Consistent reads are not supported on global secondary indexes");
  if (index.projection.type === "ALL") return;
  if (request.Select === "ALL_ATTRIBUTES") {
    throw invalidParameter(
      `Select type ALL_ATTRIBUTES is not supported for global secondary index ${index.name} because its projection type is not ALL`,
    );
  }
  const shown = namesProjectedBy(table, index);
  const hidden = projection === undefined ? [] : projectedNames(projection).filter((name) => !shown.includes(name));
  if (hidden.length > 0)
    throw invalidParameter(`Global secondary index ${index.name} does not project [${excerpt(hidden.join(", "))}]`);
}

function startOf(table: Table, index: TableIndex | undefined, key: Item): Start {
  const tuple = index === undefined ? [] : tupleIn(index, key);
  if (tuple !== undefined && hasExactly(key, keyAttributesOf(table, index)))
    return { ...addressOfItem(table, key), tuple };
  throw invalid(`The provided starting key is invalid: ${NOT_THE_SCHEMA}`);
}
