/**
 * BatchGetItem and BatchWriteItem. A batch is checked as a whole before any of it runs. The items that fail then are
 * returned as unprocessed, unless all have failed.
 */

import type { ReadOutcome } from "../../../core/coordinator/requests.js";
import { isLarge } from "../../../core/queue/queue-rule.js";
import { isObject } from "../../../util/json-value.js";
import { DynamoError, excerpt, invalid } from "../errors.js";
import { GET_MEMBERS } from "../expressions/parameters.js";
import { type Projection, project } from "../expressions/projection.js";
import { expressionsOf } from "../expressions/request.js";
import type { Input, OperationCall, Output } from "../operation.js";
import { attributes, flag, list, map, required, structure, type TypeOf, validateInSlices } from "../shapes.js";
import { tableName } from "../tables/names.js";
import type { Table } from "../tables/table.js";
import type { Item } from "../values/value.js";
import { Action, collectionMetricsOf } from "./actions.js";
import { capacityFor, sizeOf } from "./capacity.js";
import { type Cells, jsonIn } from "./cells.js";
import type { Changes, Edit } from "./changes.js";
import { NodeFailure, throttled } from "./failures.js";
import { type Address, addressOfKey, hasDuplicates } from "./keys.js";
import { ReturnConsumedCapacity, ReturnItemCollectionMetrics } from "./members.js";

const READS_MAX = 100;
const WRITES_MAX = 25;
const DUPLICATES = "Provided list of item keys contains duplicates";

const TABLE_READS = structure({ Keys: required(list(attributes, { min: 1 })), ConsistentRead: flag, ...GET_MEMBERS });
const BATCH_GET = structure({
  RequestItems: required(map(TABLE_READS, { key: tableName, max: READS_MAX })),
  ReturnConsumedCapacity,
});
const WRITE = structure({
  PutRequest: structure({ Item: required(attributes) }),
  DeleteRequest: structure({ Key: required(attributes) }),
});
const BATCH_WRITE = structure({
  RequestItems: required(map(list(WRITE), { key: tableName, max: WRITES_MAX })),
  ReturnConsumedCapacity,
  ReturnItemCollectionMetrics,
});

/** The part of a BatchGetItem for one table, which it names by `name`. */
interface TableReads {
  readonly name: string;
  readonly table: Table;
  readonly request: TypeOf<typeof TABLE_READS>;
  readonly projection: Projection | undefined;
  /** The JSON of each item. */
  readonly found: string[];
  readonly unprocessed: Item[];
}

export async function batchGetItem(cells: Cells, input: Input, call: OperationCall): Promise<Output> {
  checkCounts(input, "BatchGetItem", READS_MAX, countOfReads);
  const batch = await validateInSlices(BATCH_GET, input, cells.slices);
  const parts: TableReads[] = [];
  for (const [name, request] of Object.entries(batch.RequestItems)) {
    const { projection } = expressionsOf(request, GET_MEMBERS);
    parts.push({ name, table: await call.table(name, "read"), request, projection, found: [], unprocessed: [] });
  }
  const reads = parts.flatMap((part) =>
    part.request.Keys.map((given) => ({ ...addressOfKey(part.table, given), given, part })),
  );
  if (hasDuplicates(reads)) throw invalid(DUPLICATES);
  const isConsistent = ({ part }: Address & { part: TableReads }) => part.request.ConsistentRead === true;
  const outcomes = await cells.asRequests(reads.length, () => cells.readMany(reads, isConsistent));
  if (outcomes[0]?.ok === false && !outcomes.some(({ ok }) => ok)) throw new NodeFailure(outcomes[0].failure);
  const capacity = capacityFor(batch);
  for (const [at, read] of reads.entries()) {
    const { table, projection, found, unprocessed } = read.part;
    const outcome = outcomes[at] as ReadOutcome;
    if (!outcome.ok) {
      unprocessed.push(read.given);
      continue;
    }
    await cells.slices.run(() => {
      const json = jsonIn(outcome.view);
      const item = json && (projection || capacity) ? (JSON.parse(json) as Item) : undefined;
      if (json !== undefined) found.push(item && projection ? JSON.stringify(project(projection, item)) : json);
      capacity?.addRead(table, sizeOf(item), isConsistent(read));
    });
  }
  const left = parts.filter(({ unprocessed }) => unprocessed.length > 0);
  const responses = parts.map(({ name, found }) => `${JSON.stringify(name)}:[${found.join(",")}]`);
  const rest = JSON.stringify({
    UnprocessedKeys: Object.fromEntries(left.map((part) => [part.name, { ...part.request, Keys: part.unprocessed }])),
    ConsumedCapacity: capacity?.reports(),
  });
  return `{"Responses":{${responses.join(",")}},${rest.slice(1)}`;
}

export async function batchWriteItem(changes: Changes, input: Input, call: OperationCall): Promise<Output> {
  checkCounts(input, "BatchWriteItem", WRITES_MAX, countOfWrites);
  const { slices } = changes.cells;
  const batch = await validateInSlices(BATCH_WRITE, input, slices);
  const capacity = capacityFor(batch);
  const writes: { name: string; request: TypeOf<typeof WRITE>; action: Action }[] = [];
  for (const [name, requests] of Object.entries(batch.RequestItems)) {
    const table = await call.table(name, "write");
    for (const request of requests) {
      const [only, other] = Object.values(request);
      if (only === undefined || other !== undefined)
        throw invalid("A WriteRequest must contain exactly one of PutRequest and DeleteRequest");
      const kind = request.PutRequest ? "Put" : "Delete";
      const action = await slices.run(() => new Action(call, table, kind, only, {}, capacity !== undefined));
      writes.push({ name, request, action });
    }
  }
  const actions = writes.map(({ action }) => action);
  if (hasDuplicates(actions.map(({ address }) => address))) throw invalid(DUPLICATES);
  const results = await makeAll(changes, actions, call);
  const unprocessed = new Map<string, object[]>();
  let failures = 0;
  for (const [at, { name, request, action }] of writes.entries()) {
    const result = results[at] as PromiseSettledResult<readonly Edit[]>;
    if (result.status === "fulfilled")
      await slices.run(() => capacity?.addWrite(action.table, result.value[0]?.before, result.value[0]?.after));
    else if (++failures === writes.length || !(result.reason instanceof DynamoError)) throw result.reason;
    else unprocessed.getOrInsert(name, []).push(request);
  }
  return {
    UnprocessedItems: Object.fromEntries(unprocessed),
    ItemCollectionMetrics: collectionMetricsOf(batch, actions),
    ConsumedCapacity: capacity?.reports(),
  };
}

/** Each item counts as a request under way. The items may wait, since `murmur import --table` sends them. */
function makeAll(
  changes: Changes,
  actions: readonly Action[],
  { edge, exchange }: OperationCall,
): Promise<PromiseSettledResult<readonly Edit[]>[]> {
  const noRoom = exchange.reserve(0, Math.min(actions.length, edge.batchItemsMax) - 1);
  if (noRoom !== undefined) throw throttled(noRoom.detail);
  if (isLarge(actions.length)) exchange.size = "large";
  const requester = exchange.asRequester();
  return Promise.allSettled(actions.map((action) => changes.make(action, requester)));
}

/** Counts the items before they are looked at. DynamoDB words these refusals unlike those of other constraints. */
function checkCounts(
  input: Input,
  operation: string,
  countMax: number,
  countOf: (name: string, json: unknown) => number,
): void {
  const byTable = input.RequestItems ?? {};
  if (!isObject(byTable)) return;
  const names = Object.keys(byTable);
  if (names.length === 0) throw invalid(`The requestItems parameter is required for ${operation}`);
  const count = names.reduce((sum, name) => sum + countOf(name, byTable[name]), 0);
  if (count > countMax) throw invalid(`Too many items requested for the ${operation} call`);
}

function countOfReads(name: string, json: unknown): number {
  const count = isObject(json) && Array.isArray(json.Keys) ? json.Keys.length : 0;
  if (count <= READS_MAX) return count;
  throw invalid(
    `1 validation error detected: Value at 'RequestItems.${excerpt(name)}.member.Keys' failed to satisfy constraint: Member must have length less than or equal to ${READS_MAX}`,
  );
}

function countOfWrites(name: string, json: unknown): number {
  if (!Array.isArray(json)) return 0;
  if (json.length > 0 && json.length <= WRITES_MAX) return json.length;
  throw invalid(
    `1 validation error detected: Value '{${excerpt(name)}=[${json.length === 0 ? "" : "..."}]}' at 'requestItems' failed to satisfy constraint: Map value must satisfy constraint: [Member must have length less than or equal to ${WRITES_MAX}, Member must have length greater than or equal to 1]`,
  );
}
