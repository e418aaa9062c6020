/**
 * Builds or updates the definition of a table from a request. These functions throw where DynamoDB refuses.
 */
import { randomUUID } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { DynamoError, invalid, invalidParameter } from "../errors.js";
import { type Capacities, type Definition, type IndexDefinition, keyAttributesOf, type Tag } from "./definition.js";
import { arnOf, newBucketName, newIndexName } from "./names.js";
import type { CreateTable, IndexRequest, UpdateTable } from "./requests.js";
import {
  capacitiesOf,
  checkBilling,
  checkIndexes,
  GLOBAL_INDEXES_MAX,
  globalIndexOf,
  keysOf,
  LOCAL_INDEXES_MAX,
  listed,
  localIndexOf,
  typesOf,
} from "./schema.js";
import { withStreamAndEncryption } from "./stand-in.js";
import type { KeyAttribute } from "./table.js";

const TAGS_MAX = 50;
const TOO_MANY_GLOBAL = `GlobalSecondaryIndex count exceeds the per-table limit of ${GLOBAL_INDEXES_MAX}`;

export function created(request: CreateTable, region: string, nowMs: number): Definition {
  const { LocalSecondaryIndexes: locals = [], GlobalSecondaryIndexes: globals = [] } = request;
  const types = typesOf(request.AttributeDefinitions);
  if (types.size < request.KeySchema.length)
    throw invalid("Invalid KeySchema: Some index key attribute have no definition");
  const { partitionKey, sortKey } = keysOf(request.KeySchema, types);
  const keys = { partitionKey: partitionKey[0] as KeyAttribute, sortKey: sortKey[0] };
  for (const list of ["LocalSecondaryIndexes", "GlobalSecondaryIndexes"] as const) {
    if (request[list]?.length === 0) throw invalidParameter(`List of ${list} is empty`);
  }
  if (globals.length > GLOBAL_INDEXES_MAX) throw invalidParameter(TOO_MANY_GLOBAL);
  if (locals.length > LOCAL_INDEXES_MAX) {
    throw invalidParameter(`Number of LocalSecondaryIndexes exceeds per-table limit of ${LOCAL_INDEXES_MAX}`);
  }
  const name = request.TableName;
  const isProvisioned = request.BillingMode !== "PAY_PER_REQUEST";
  const table: Definition = {
    name,
    bucket: newBucketName(name),
    id: randomUUID(),
    arn: arnOf(name, region),
    createdMs: nowMs,
    ...keys,
    indexes: [
      ...locals.map((each) => localIndexOf(each, types, keys)),
      ...globals.map((each) => globalIndexOf(each, types)),
    ],
    capacities: capacitiesOf(request),
    onDemandSinceMs: isProvisioned ? undefined : nowMs,
    tableClass: request.TableClass,
    isProtected: request.DeletionProtectionEnabled ?? false,
    tags: [],
  };
  checkIndexes(table.indexes);
  const used = keyAttributesOf(table).map((each) => each.name);
  if (used.length < types.size) {
    throw invalidParameter(
      table.indexes.length === 0
        ? "Number of attributes in KeySchema does not exactly match number of attributes defined in AttributeDefinitions"
        : `Some AttributeDefinitions are not used. AttributeDefinitions: ${listed(types.keys())}, keys used: ${listed(used)}`,
    );
  }
  checkBilling(table, isProvisioned);
  return tagged(withStreamAndEncryption(table, request, nowMs), request.Tags ?? []);
}

export function updated(before: Definition, request: UpdateTable, nowMs: number): Definition {
  const wasProvisioned = before.capacities.ProvisionedThroughput !== undefined;
  const isProvisioned = request.BillingMode === undefined ? wasProvisioned : request.BillingMode === "PROVISIONED";
  // The capacities of one billing mode end with it.
  const kept = (old: Capacities): Capacities =>
    isProvisioned === wasProvisioned ? old : { WarmThroughput: old.WarmThroughput };
  const indexes = before.indexes.map((index) => ({ ...index, capacities: kept(index.capacities) }));
  const table: Definition = {
    ...before,
    indexes: updatedIndexes({ ...before, indexes }, request),
    capacities: capacitiesOf(request, kept(before.capacities)),
    onDemandSinceMs: wasProvisioned && !isProvisioned ? nowMs : before.onDemandSinceMs,
    tableClass: request.TableClass ?? before.tableClass,
    isProtected: request.DeletionProtectionEnabled ?? before.isProtected,
  };
  checkIndexes(table.indexes);
  checkBilling(table, isProvisioned);
  checkHasEffect(before, request);
  return withStreamAndEncryption(table, request, nowMs);
}

function checkHasEffect(before: Definition, request: UpdateTable): void {
  const { TableName, AttributeDefinitions, GlobalSecondaryIndexUpdates = [], ...settings } = request;
  const { BillingMode, ProvisionedThroughput: asked, ...others } = settings;
  if (GlobalSecondaryIndexUpdates.length > 0 || Object.keys(others).length > 0) return;
  if (asked === undefined && BillingMode === undefined) {
    throw invalid(
      "At least one of ProvisionedThroughput, BillingMode, UpdateStreamEnabled, GlobalSecondaryIndexUpdates or SSESpecification or ReplicaUpdates is required",
    );
  }
  if (asked === undefined || !isDeepStrictEqual(asked, before.capacities.ProvisionedThroughput)) return;
  const figures = (["ReadCapacityUnits", "WriteCapacityUnits"] as const).map(
    (name) => `Current ${name} provisioned for the table: ${asked[name]}. Requested ${name}: ${asked[name]}.`,
  );
  throw invalid(
    `The provisioned throughput for the table will not change. The requested value equals the current value. ${figures.join(" ")}`,
  );
}

function updatedIndexes(table: Definition, request: UpdateTable): readonly IndexDefinition[] {
  const { GlobalSecondaryIndexUpdates: updates = [] } = request;
  const names = updates.flatMap((update) => Object.values(update).map((action) => action.IndexName));
  if (updates.some((update) => Object.keys(update).length !== 1)) {
    throw invalidParameter("A GlobalSecondaryIndexUpdate must have exactly one of Create, Update and Delete");
  }
  if (new Set(names).size < names.length) {
    throw invalidParameter("Only one global secondary index update per index is allowed simultaneously");
  }
  if (updates.filter((update) => update.Update === undefined).length > 1) {
    const message = "Subscriber limit exceeded: Only 1 online index can be created or deleted simultaneously per table";
    throw new DynamoError("LimitExceededException", message);
  }
  return updates.reduce((indexes, { Create, Update }, at) => {
    if (Create !== undefined) return indexes.concat(addedIndex(table, Create, request));
    const index = indexes.find(({ name, isGlobal }) => isGlobal && name === names[at]);
    if (index === undefined) {
      throw new DynamoError("ResourceNotFoundException", `Requested resource not found: Index: ${names[at]} not found`);
    }
    const after = Update === undefined ? [] : { ...index, capacities: capacitiesOf(Update, index.capacities) };
    return indexes.flatMap((each) => (each === index ? after : each));
  }, table.indexes);
}

function addedIndex(table: Definition, index: IndexRequest, request: UpdateTable): IndexDefinition {
  if (table.indexes.some(({ name }) => name === index.IndexName)) {
    throw invalid("Attempting to create an index which already exists");
  }
  if (table.indexes.filter(({ isGlobal }) => isGlobal).length >= GLOBAL_INDEXES_MAX) {
    throw new DynamoError("LimitExceededException", TOO_MANY_GLOBAL);
  }
  const types = typesOf(request.AttributeDefinitions ?? []);
  const retyped = keyAttributesOf(table).find(({ name, type }) => (types.get(name) ?? type) !== type);
  if (retyped !== undefined) {
    throw invalidParameter(`Cannot change the type of the key attribute ${retyped.name}, which is ${retyped.type}`);
  }
  return globalIndexOf(index, types);
}

export function withTimeToLive(table: Definition, attribute: string, isEnabled: boolean): Definition {
  const present = table.timeToLive?.attribute;
  if (present !== undefined && present !== attribute) {
    throw invalid(`TimeToLive is active on a different AttributeName: current AttributeName is ${present}`);
  }
  if (isEnabled === (present !== undefined))
    throw invalid(`TimeToLive is already ${isEnabled ? "enabled" : "disabled"}`);
  return { ...table, timeToLive: isEnabled ? { attribute, storedName: newIndexName("ttl", attribute) } : undefined };
}

export function tagged(table: Definition, added: readonly Tag[]): Definition {
  if (added.some(({ Key }) => Key.startsWith("aws:"))) throw invalidParameter("A tag key cannot begin with aws:");
  if (new Set(added.map(({ Key }) => Key)).size < added.length) throw invalidParameter("Duplicate tag keys");
  const tags = [...new Map([...table.tags, ...added].map((tag) => [tag.Key, tag])).values()];
  if (tags.length > TAGS_MAX) throw invalidParameter(`A table has at most ${TAGS_MAX} tags`);
  return { ...table, tags };
}

export function untagged(table: Definition, keys: readonly string[]): Definition {
  return { ...table, tags: table.tags.filter(({ Key }) => !keys.includes(Key)) };
}
