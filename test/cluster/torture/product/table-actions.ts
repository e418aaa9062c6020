/** What an operator does to the table of DynamoDB's API. */
import { happens } from "../../../../src/util/seeded-random.js";
import { INDEX, type Settings, TABLE } from "./buckets.js";
import { WHOLE_BUCKET } from "./model.js";
import type { Operator, Order } from "./operator.js";
import { TABLE_ARN } from "./settings-check.js";

const TableName = TABLE;
const KEY = { AttributeName: "k", AttributeType: "S" };
const TAG = { AttributeName: "tag", AttributeType: "S" };
const GLOBAL_INDEX = {
  IndexName: INDEX,
  KeySchema: [{ AttributeName: "tag", KeyType: "HASH" }],
  Projection: { ProjectionType: "ALL" },
};

export async function create(operator: Operator): Promise<void> {
  if (!operator.bucket.settings.isDropped) return;
  const hasIndex = happens(operator.random, 0.5);
  const input = {
    TableName,
    BillingMode: "PAY_PER_REQUEST",
    KeySchema: [{ AttributeName: "k", KeyType: "HASH" }],
    AttributeDefinitions: hasIndex ? [KEY, TAG] : [KEY],
    ...(hasIndex && { GlobalSecondaryIndexes: [GLOBAL_INDEX] }),
  };
  await operator.change({ hasIndex }, () => orderCreation(operator, input));
}

export function orderCreation(operator: Operator, input: object): Promise<unknown> {
  return operator.order([(doors) => doors.dynamodb("CreateTable", input)], { endsWith: /already exists/ });
}

export function drop(operator: Operator): Promise<void> {
  const options = { mayComeLate: true, endsWith: /ResourceNotFound/ };
  const order = () => operator.order([(doors) => doors.dynamodb("DeleteTable", { TableName })], options);
  return operator.change({ isDropped: true }, () => operator.bucket.model.write([{ scope: WHOLE_BUCKET }], order));
}

export async function recreate(operator: Operator): Promise<void> {
  await drop(operator);
  await create(operator);
}

/** No item has the attribute of the time to live, so switching it on must delete nothing. */
export function set(operator: Operator): Promise<void> {
  const { hasTag, hasTimeToLive } = operator.bucket.settings;
  if (happens(operator.random, 0.5)) {
    const input = { TableName, TimeToLiveSpecification: { AttributeName: "until", Enabled: !hasTimeToLive } };
    return change(operator, { hasTimeToLive: !hasTimeToLive }, (doors) => doors.dynamodb("UpdateTimeToLive", input));
  }
  return change(operator, { hasTag: !hasTag }, (doors) =>
    hasTag
      ? doors.dynamodb("UntagResource", { ResourceArn: TABLE_ARN, TagKeys: ["team"] })
      : doors.dynamodb("TagResource", { ResourceArn: TABLE_ARN, Tags: [{ Key: "team", Value: "shop" }] }),
  );
}

export function index(operator: Operator): Promise<void> {
  const hasIndex = !operator.bucket.settings.hasIndex;
  const update = hasIndex
    ? { AttributeDefinitions: [TAG], GlobalSecondaryIndexUpdates: [{ Create: GLOBAL_INDEX }] }
    : { GlobalSecondaryIndexUpdates: [{ Delete: { IndexName: INDEX } }] };
  return change(operator, { hasIndex }, (doors) => doors.dynamodb("UpdateTable", { TableName, ...update }));
}

/** DynamoDB's API refuses a change that has been made. The check of the settings tells whether that was the reason. */
function change(operator: Operator, changes: Settings, way: Order): Promise<void> {
  const options = { mayComeLate: true, endsWith: /ValidationException|ResourceNotFound/ };
  return operator.change({ ...operator.bucket.settings, ...changes }, () => operator.order([way], options));
}
