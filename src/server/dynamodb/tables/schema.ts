/**
 * DynamoDB's rules for the keys and the indexes of a table.
 */
import { excerpt, invalid, invalidParameter } from "../errors.js";
import type { Capacities, Definition, IndexDefinition } from "./definition.js";
import { newIndexName } from "./names.js";
import type { AttributeDefinitions, IndexRequest, KeySchema } from "./requests.js";
import type { KeyAttribute, KeyType, Projection, Table, TableIndex } from "./table.js";

export const GLOBAL_INDEXES_MAX = 20;
export const LOCAL_INDEXES_MAX = 5;
/** The most attributes in the partition key of a global index, and in its sort key. */
const KEY_ATTRIBUTES_MAX = 4;
const PROJECTED_MAX = 100;

export type Types = ReadonlyMap<string, KeyType>;
type Keys = Pick<TableIndex, "partitionKey" | "sortKey">;

export function typesOf(definitions: AttributeDefinitions): Types {
  const types = new Map(definitions.map((each) => [each.AttributeName, each.AttributeType]));
  if (types.size < definitions.length) throw invalid("Cannot have two attributes with the same name");
  if (types.keys().some((name) => /\p{Surrogate}/u.test(name))) {
    throw invalidParameter("The name of a key attribute has half of a surrogate pair");
  }
  return types;
}

export function listed(names: Iterable<string>): string {
  return `[${excerpt([...names].join(", "))}]`;
}

/** The keys of a schema, each of which may have `attributesMax` attributes. */
export function keysOf(schema: KeySchema, types: Types, attributesMax = 1): Keys {
  const names = schema.map((each) => each.AttributeName);
  if (names.some((name) => !types.has(name))) {
    throw invalidParameter(
      `Some index key attributes are not defined in AttributeDefinitions. Keys: ${listed(names)}, AttributeDefinitions: ${listed(types.keys())}`,
    );
  }
  if (schema[0]?.KeyType !== "HASH")
    throw invalid("Invalid KeySchema: The first KeySchemaElement is not a HASH key type");
  if (new Set(names).size < names.length) {
    throw invalid("Both the Hash Key and the Range Key element in the KeySchema have the same name");
  }
  const hashes = schema.filter((each) => each.KeyType === "HASH").length;
  if (attributesMax === 1 && hashes > 1) {
    throw invalid("Invalid KeySchema: The second KeySchemaElement is not a RANGE key type");
  }
  if (schema.slice(hashes).some((each) => each.KeyType === "HASH")) {
    throw invalid("Invalid KeySchema: All HASH key elements must precede the RANGE key elements");
  }
  if (Math.max(hashes, names.length - hashes) > attributesMax) {
    throw invalid(`Invalid KeySchema: An index has at most ${attributesMax} HASH and ${attributesMax} RANGE keys`);
  }
  const attributes = names.map((name): KeyAttribute => ({ name, type: types.get(name) as KeyType }));
  return { partitionKey: attributes.slice(0, hashes), sortKey: attributes.slice(hashes) };
}

export function globalIndexOf(request: IndexRequest, types: Types): IndexDefinition {
  return indexOf(request, keysOf(request.KeySchema, types, KEY_ATTRIBUTES_MAX), true);
}

export function localIndexOf(
  request: IndexRequest,
  types: Types,
  table: Pick<Table, "partitionKey" | "sortKey">,
): IndexDefinition {
  if (table.sortKey === undefined) {
    throw invalidParameter(
      "Table KeySchema does not have a range key, which is required when specifying a LocalSecondaryIndex",
    );
  }
  const keys = keysOf(request.KeySchema, types);
  const [own, ofTable] = [keys.partitionKey[0]?.name, table.partitionKey.name];
  if (keys.sortKey.length === 0) {
    throw invalidParameter(`Index KeySchema does not have a range key for index: ${request.IndexName}`);
  }
  if (own !== ofTable) {
    throw invalidParameter(
      `Index KeySchema does not have the same leading hash key as table KeySchema for index: ${request.IndexName}. index hash key: ${own}, table hash key: ${ofTable}`,
    );
  }
  return indexOf(request, keys, false);
}

function indexOf(request: IndexRequest, keys: Keys, isGlobal: boolean): IndexDefinition {
  const name = request.IndexName;
  const storedName = newIndexName(isGlobal ? "gsi" : "lsi", name);
  return { name, storedName, isGlobal, ...keys, projection: projectionOf(request), capacities: capacitiesOf(request) };
}

function projectionOf({ Projection: { ProjectionType: type, NonKeyAttributes = [] } }: IndexRequest): Projection {
  if (type === undefined) throw invalidParameter("Unknown ProjectionType: null");
  const hasAttributes = NonKeyAttributes.length > 0;
  if (hasAttributes !== (type === "INCLUDE")) {
    throw invalidParameter(
      `ProjectionType is ${type}, but NonKeyAttributes is ${hasAttributes ? "" : "not "}specified`,
    );
  }
  if (new Set(NonKeyAttributes).size < NonKeyAttributes.length) {
    throw invalidParameter(`Duplicate attribute in NonKeyAttributes: ${listed(NonKeyAttributes)}`);
  }
  return { type, attributes: NonKeyAttributes };
}

/** The capacities of a request, and those from `before` that it leaves out. */
export function capacitiesOf(request: Capacities, before: Capacities = {}): Capacities {
  const merged = <Part>(old: Part, given: Part): Part => (given === undefined ? old : { ...old, ...given });
  return {
    ProvisionedThroughput: request.ProvisionedThroughput ?? before.ProvisionedThroughput,
    OnDemandThroughput: merged(before.OnDemandThroughput, request.OnDemandThroughput),
    WarmThroughput: merged(before.WarmThroughput, request.WarmThroughput),
  };
}

/** Checks that the capacities of the table and its indexes fit the billing mode. */
export function checkBilling({ capacities, indexes }: Definition, isProvisioned: boolean): void {
  if (isProvisioned !== (capacities.ProvisionedThroughput !== undefined)) {
    throw invalidParameter(
      isProvisioned
        ? "ReadCapacityUnits and WriteCapacityUnits must both be specified when BillingMode is PROVISIONED"
        : "Neither ReadCapacityUnits nor WriteCapacityUnits can be specified when BillingMode is PAY_PER_REQUEST",
    );
  }
  for (const { name, isGlobal, capacities: own } of indexes) {
    if (!isGlobal || isProvisioned === (own.ProvisionedThroughput !== undefined)) continue;
    throw invalidParameter(
      isProvisioned
        ? `ProvisionedThroughput must be specified for index: ${name}`
        : `ProvisionedThroughput should not be specified for index: ${name} when BillingMode is PAY_PER_REQUEST`,
    );
  }
  const all = [capacities, ...indexes.map((index) => index.capacities)];
  if (isProvisioned && all.some((each) => each.OnDemandThroughput !== undefined)) {
    throw invalidParameter("OnDemandThroughput cannot be specified when BillingMode is PROVISIONED");
  }
}

/** Checks the rules that concern all indexes of a table together. */
export function checkIndexes(indexes: readonly TableIndex[]): void {
  const twice = indexes.find(({ name }, at) => indexes.findIndex((each) => each.name === name) < at);
  if (twice !== undefined) throw invalidParameter(`Duplicate index name: ${twice.name}`);
  const projected = indexes.flatMap(({ projection }) => projection.attributes).length;
  if (projected <= PROJECTED_MAX) return;
  throw invalidParameter(
    `Number of projected attributes in all indexes exceeds limit of ${PROJECTED_MAX}, number of projected attributes: ${projected}`,
  );
}
