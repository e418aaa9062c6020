/**
 * A table as DescribeTable shows it, and as CreateTable takes it.
 */

import { type Capacities, type Definition, type IndexDefinition, keyAttributesOf } from "./definition.js";
import { inertDescription } from "./stand-in.js";
import type { KeyAttribute } from "./table.js";
import type { TableSizes } from "./tally.js";

/** The warm throughput that DynamoDB reports for a new table which is billed per request. */
const ON_DEMAND_UNITS = { ReadCapacityUnits: 12_000, WriteCapacityUnits: 4000 };

/** What is known of a table beside its definition. */
export interface Condition {
  readonly status: "CREATING" | "ACTIVE" | "DELETING";
  /** The stored names of the indexes that are not built yet. */
  readonly unbuilt: readonly string[];
  readonly sizes?: TableSizes | undefined;
}

export function descriptionOf(table: Definition, condition: Condition): object {
  const { capacities, onDemandSinceMs, tableClass } = table;
  const size = condition.sizes?.get("");
  const indexes = (areGlobal: boolean) => {
    const chosen = table.indexes.filter(({ isGlobal }) => isGlobal === areGlobal);
    return chosen.length === 0 ? undefined : chosen.map((index) => indexDescription(table, index, condition));
  };
  return {
    TableName: table.name,
    TableArn: table.arn,
    TableId: table.id,
    TableStatus: condition.status,
    CreationDateTime: table.createdMs / 1000,
    ...keysDescription(table),
    LocalSecondaryIndexes: indexes(false),
    GlobalSecondaryIndexes: indexes(true),
    ItemCount: size?.items ?? 0,
    TableSizeBytes: size?.bytes ?? 0,
    BillingModeSummary: onDemandSinceMs && {
      BillingMode: capacities.ProvisionedThroughput === undefined ? "PAY_PER_REQUEST" : "PROVISIONED",
      LastUpdateToPayPerRequestDateTime: onDemandSinceMs / 1000,
    },
    ...capacitiesDescription(capacities),
    TableClassSummary: tableClass && { TableClass: tableClass },
    DeletionProtectionEnabled: table.isProtected,
    ...inertDescription(table),
  };
}

/** The CreateTable request that makes an equal table, but for its time to live and what only a stand-in takes. */
export function creationOf(table: Definition): object {
  const { capacities, tags } = table;
  const indexes = (areGlobal: boolean) => {
    const chosen = table.indexes.filter(({ isGlobal }) => isGlobal === areGlobal);
    const requests = chosen.map((index) => ({
      IndexName: index.name,
      KeySchema: keySchemaOf(index.partitionKey, index.sortKey),
      Projection: projectionOf(index),
      ...(areGlobal && index.capacities),
    }));
    return requests.length === 0 ? undefined : requests;
  };
  return {
    TableName: table.name,
    ...keysDescription(table),
    LocalSecondaryIndexes: indexes(false),
    GlobalSecondaryIndexes: indexes(true),
    BillingMode: capacities.ProvisionedThroughput === undefined ? "PAY_PER_REQUEST" : "PROVISIONED",
    ...capacities,
    TableClass: table.tableClass,
    DeletionProtectionEnabled: table.isProtected || undefined,
    Tags: tags.length === 0 ? undefined : tags,
  };
}

function keysDescription(table: Definition): object {
  return {
    AttributeDefinitions: keyAttributesOf(table).map(({ name, type }) => ({
      AttributeName: name,
      AttributeType: type,
    })),
    KeySchema: keySchemaOf([table.partitionKey], table.sortKey === undefined ? [] : [table.sortKey]),
  };
}

function projectionOf({ projection: { type, attributes } }: IndexDefinition): object {
  return { ProjectionType: type, NonKeyAttributes: type === "INCLUDE" ? attributes : undefined };
}

function indexDescription(table: Definition, index: IndexDefinition, condition: Condition): object {
  const size = condition.sizes?.get(index.name);
  const common = {
    IndexName: index.name,
    IndexArn: `${table.arn}/index/${index.name}`,
    KeySchema: keySchemaOf(index.partitionKey, index.sortKey),
    Projection: projectionOf(index),
    ItemCount: size?.items ?? 0,
    IndexSizeBytes: size?.bytes ?? 0,
  };
  if (!index.isGlobal) return common;
  const status = condition.unbuilt.includes(index.storedName)
    ? { IndexStatus: "CREATING", Backfilling: true }
    : { IndexStatus: condition.status };
  return { ...common, ...status, ...capacitiesDescription(index.capacities) };
}

function keySchemaOf(partitionKey: readonly KeyAttribute[], sortKey: readonly KeyAttribute[]): object[] {
  return [
    ...partitionKey.map(({ name }) => ({ AttributeName: name, KeyType: "HASH" })),
    ...sortKey.map(({ name }) => ({ AttributeName: name, KeyType: "RANGE" })),
  ];
}

function capacitiesDescription({ ProvisionedThroughput, OnDemandThroughput, WarmThroughput }: Capacities): object {
  const warm = ProvisionedThroughput ?? ON_DEMAND_UNITS;
  return {
    ProvisionedThroughput: {
      NumberOfDecreasesToday: 0,
      ReadCapacityUnits: 0,
      WriteCapacityUnits: 0,
      ...ProvisionedThroughput,
    },
    OnDemandThroughput,
    // Terraform waits until this status is ACTIVE.
    WarmThroughput: {
      ReadUnitsPerSecond: warm.ReadCapacityUnits,
      WriteUnitsPerSecond: warm.WriteCapacityUnits,
      ...WarmThroughput,
      Status: "ACTIVE",
    },
  };
}
