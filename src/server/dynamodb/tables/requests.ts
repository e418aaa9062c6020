/**
 * The shapes of the requests about tables.
 */

import { isObject } from "../../../util/json-value.js";
import {
  checkedBy,
  flag,
  integer,
  list,
  oneOf,
  required,
  type Shape,
  structure,
  type TypeOf,
  text,
} from "../shapes.js";
import { unsupportedParameter } from "../unsupported.js";
import { indexName, plainName, tableName } from "./names.js";

const TableName = required(tableName);
const IndexName = required(indexName);
const attributeName = text({ min: 1, max: 255 });
const AttributeName = required(attributeName);
const ResourceArn = required(text({ min: 1, max: 1283 }));
const tagKey = text({ min: 1, max: 128 });
const tags = list(structure({ Key: required(tagKey), Value: required(text({ max: 256 })) }));

/** Parameters that are refused by name, unless they are empty lists. */
function unsupported(...names: readonly string[]): Record<never, Shape<void>> {
  const refusing = (name: string) =>
    checkedBy((json) => {
      if (!Array.isArray(json) || json.length > 0) throw unsupportedParameter(name);
    });
  return Object.fromEntries(names.map((name) => [name, refusing(name)]));
}

/** The switch of a feature that does not exist here. Tools send it as `false` even if their users never named it. */
function off(name: string): Shape<void> {
  const refusing = checkedBy((isOn) => {
    if (isOn) throw unsupportedParameter(name);
  });
  return (json, path, findings) => refusing(flag(json, path, findings), path, findings);
}

/** A feature that only a stand-in takes. Tools send anything beside a switch that is off, so that is not looked at. */
function switched<Feature>(name: string, shape: Shape<Feature>): Shape<Feature> {
  return (json, path, findings) =>
    shape(isObject(json) && json[name] !== true ? { [name]: json[name] } : json, path, findings);
}

const keyElement = structure({ AttributeName, KeyType: required(oneOf("HASH", "RANGE")) });
export type KeySchema = readonly TypeOf<typeof keyElement>[];

function keySchema(max: number): Shape<KeySchema> {
  const shape = list(keyElement, { min: 1, max });
  const word = (json: unknown) => (typeof json === "string" ? json : null);
  // DynamoDB's message about a list that is too long shows the elements in this form.
  const shown = (each: unknown) =>
    isObject(each)
      ? `KeySchemaElement(attributeName=${word(each.AttributeName)}, keyType=${word(each.KeyType)})`
      : each;
  return (json, path, findings) =>
    shape(Array.isArray(json) && json.length > max ? json.slice(0, 2 * max).map(shown) : json, path, findings);
}

const attributeDefinitions = list(structure({ AttributeName, AttributeType: required(oneOf("B", "N", "S")) }));
export type AttributeDefinitions = TypeOf<typeof attributeDefinitions>;

const units = integer({ min: 1 });
const CAPACITIES = {
  ProvisionedThroughput: structure({ WriteCapacityUnits: required(units), ReadCapacityUnits: required(units) }),
  OnDemandThroughput: structure({
    MaxReadRequestUnits: integer({ min: -1 }),
    MaxWriteRequestUnits: integer({ min: -1 }),
  }),
  WarmThroughput: structure({ ReadUnitsPerSecond: units, WriteUnitsPerSecond: units }),
};

const Projection = required(
  structure({
    ProjectionType: oneOf("ALL", "INCLUDE", "KEYS_ONLY"),
    NonKeyAttributes: list(attributeName, { min: 1, max: 20 }),
  }),
);
const localIndex = structure({ IndexName, KeySchema: required(keySchema(2)), Projection });
const globalIndex = structure({ IndexName, KeySchema: required(keySchema(8)), Projection, ...CAPACITIES });
export type IndexRequest = TypeOf<typeof globalIndex>;

const SETTINGS = {
  BillingMode: oneOf("PROVISIONED", "PAY_PER_REQUEST"),
  ...CAPACITIES,
  TableClass: oneOf("STANDARD", "STANDARD_INFREQUENT_ACCESS"),
  DeletionProtectionEnabled: flag,
  StreamSpecification: switched(
    "StreamEnabled",
    structure({
      StreamEnabled: required(flag),
      StreamViewType: oneOf("NEW_IMAGE", "OLD_IMAGE", "NEW_AND_OLD_IMAGES", "KEYS_ONLY"),
    }),
  ),
  SSESpecification: switched(
    "Enabled",
    structure({ Enabled: flag, SSEType: oneOf("AES256", "KMS"), KMSMasterKeyId: text({ max: 2048 }) }),
  ),
  ...unsupported("GlobalTableSettingsReplicationMode"),
};

export const CREATE_TABLE = structure({
  AttributeDefinitions: required(attributeDefinitions),
  TableName,
  KeySchema: required(keySchema(2)),
  LocalSecondaryIndexes: list(localIndex),
  GlobalSecondaryIndexes: list(globalIndex),
  Tags: tags,
  ...SETTINGS,
  ...unsupported("ResourcePolicy", "GlobalTableSourceArn", "VectorIndexes"),
});
export type CreateTable = TypeOf<typeof CREATE_TABLE>;

export const UPDATE_TABLE = structure({
  AttributeDefinitions: attributeDefinitions,
  TableName,
  GlobalSecondaryIndexUpdates: list(
    structure({
      Create: globalIndex,
      Update: structure({ IndexName, ...CAPACITIES }),
      Delete: structure({ IndexName }),
    }),
  ),
  ...SETTINGS,
  DisassociationProtectionEnabled: off("DisassociationProtectionEnabled"),
  ...unsupported("ReplicaUpdates", "MultiRegionConsistency", "GlobalTableWitnessUpdates", "VectorIndexUpdates"),
});
export type UpdateTable = TypeOf<typeof UPDATE_TABLE>;

export const ONE_TABLE = structure({ TableName });
export const LISTED_MAX = 100;
export const LIST_TABLES = structure({
  ExclusiveStartTableName: plainName,
  Limit: integer({ min: 1, max: LISTED_MAX }),
});
export const UPDATE_TIME_TO_LIVE = structure({
  TableName,
  TimeToLiveSpecification: required(structure({ Enabled: required(flag), AttributeName })),
});
const recovery = switched(
  "PointInTimeRecoveryEnabled",
  structure({ PointInTimeRecoveryEnabled: required(flag), RecoveryPeriodInDays: integer({ min: 1, max: 35 }) }),
);
export type Recovery = TypeOf<typeof recovery>;
export const UPDATE_CONTINUOUS_BACKUPS = structure({ TableName, PointInTimeRecoverySpecification: required(recovery) });
export const LIST_BACKUPS = structure({ TableName: tableName, Limit: integer({ min: 1, max: LISTED_MAX }) });
export const LIST_TAGS = structure({ ResourceArn });
export const TAG_RESOURCE = structure({ ResourceArn, Tags: required(tags) });
export const UNTAG_RESOURCE = structure({ ResourceArn, TagKeys: required(list(tagKey)) });
