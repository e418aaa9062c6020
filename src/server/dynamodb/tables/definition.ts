/**
 * The definition of a table, as the catalog stores it in JSON. Later releases must be able to read these fields.
 */
import type { KeyAttribute, Table, TableIndex } from "./table.js";

/** Capacities are stored and reported in DynamoDB's form, because tools compare them with their plans. None is enforced. */
export interface Capacities {
  readonly ProvisionedThroughput?:
    | { readonly ReadCapacityUnits: number; readonly WriteCapacityUnits: number }
    | undefined;
  readonly OnDemandThroughput?:
    | { readonly MaxReadRequestUnits?: number; readonly MaxWriteRequestUnits?: number }
    | undefined;
  readonly WarmThroughput?: { readonly ReadUnitsPerSecond?: number; readonly WriteUnitsPerSecond?: number } | undefined;
}

export interface IndexDefinition extends TableIndex {
  readonly capacities: Capacities;
}

export interface Tag {
  readonly Key: string;
  readonly Value: string;
}

/** What a table declares without any effect: see stand-in.ts. */
export interface Inert {
  readonly stream?: { readonly viewType: string; readonly sinceMs: number } | undefined;
  /** The key for encryption at rest. */
  readonly keyArn?: string | undefined;
  readonly recovery?: { readonly days: number; readonly sinceMs: number } | undefined;
}

export interface Definition extends Table {
  readonly id: string;
  readonly arn: string;
  readonly createdMs: number;
  readonly indexes: readonly IndexDefinition[];
  /** The table is billed per request if these lack a `ProvisionedThroughput`. */
  readonly capacities: Capacities;
  /** When the table last became billed per request. */
  readonly onDemandSinceMs?: number | undefined;
  readonly tableClass?: string | undefined;
  readonly isProtected: boolean;
  readonly tags: readonly Tag[];
  /** The attribute with the time at which an item expires, and the bucket's index on it. */
  readonly timeToLive?: { readonly attribute: string; readonly storedName: string } | undefined;
  readonly inert?: Inert | undefined;
}

export function keyOf({ partitionKey, sortKey }: Pick<Table, "partitionKey" | "sortKey">): KeyAttribute[] {
  return sortKey === undefined ? [partitionKey] : [partitionKey, sortKey];
}

/** The attributes in the keys of the table and of its indexes, each once, in the order of their names. */
export function keyAttributesOf(table: Table): KeyAttribute[] {
  const all = [...keyOf(table), ...table.indexes.flatMap((index) => [...index.partitionKey, ...index.sortKey])];
  return [...new Map(all.map((each) => [each.name, each])).values()].sort((a, b) => (a.name < b.name ? -1 : 1));
}
