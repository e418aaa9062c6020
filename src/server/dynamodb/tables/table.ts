/**
 * A table as the operations on items see it.
 *
 * A table is an agreed bucket of type `row`. Each item is one cell, which holds DynamoDB's JSON of it.
 */

export type KeyType = "S" | "N" | "B";

export interface KeyAttribute {
  readonly name: string;
  readonly type: KeyType;
}

export interface Projection {
  readonly type: "ALL" | "KEYS_ONLY" | "INCLUDE";
  /** The attributes beside the keys, for the type `INCLUDE`. */
  readonly attributes: readonly string[];
}

export interface TableIndex {
  readonly name: string;
  /** The name of the bucket's index that holds the entries. */
  readonly storedName: string;
  readonly isGlobal: boolean;
  /** One attribute, or up to four in a global index. */
  readonly partitionKey: readonly KeyAttribute[];
  /** One attribute in a local index, and up to four in a global one. */
  readonly sortKey: readonly KeyAttribute[];
  readonly projection: Projection;
}

export interface Table {
  readonly name: string;
  readonly bucket: string;
  readonly partitionKey: KeyAttribute;
  readonly sortKey?: KeyAttribute | undefined;
  /** The secondary indexes, including those that are still being built. */
  readonly indexes: readonly TableIndex[];
}
