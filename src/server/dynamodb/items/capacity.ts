/**
 * The capacity units that DynamoDB would charge for a request. They are only reported: nothing is throttled by them.
 */
import type { Table, TableIndex } from "../tables/table.js";
import { areEqual } from "../values/compare.js";
import { itemBytes } from "../values/size.js";
import type { Item } from "../values/value.js";
import { projectedBy, tupleIn } from "./keys.js";

const READ_UNIT_BYTES = 4096;
const WRITE_UNIT_BYTES = 1024;
const TRANSACTION_FACTOR = 2;

interface CapacityRequest {
  readonly ReturnConsumedCapacity?: "INDEXES" | "TOTAL" | "NONE";
}

/** The member under which a transaction reports its units a second time. */
type TransactionUnits = "ReadCapacityUnits" | "WriteCapacityUnits";

interface Units {
  ofTable: number;
  readonly ofGlobal: Map<string, number>;
  readonly ofLocal: Map<string, number>;
}

export function wantsCapacity({ ReturnConsumedCapacity = "NONE" }: CapacityRequest): boolean {
  return ReturnConsumedCapacity !== "NONE";
}

/** Returns undefined unless the request asks for a report. */
export function capacityFor(request: CapacityRequest, inTransaction?: TransactionUnits): Capacity | undefined {
  return wantsCapacity(request) ? new Capacity(request.ReturnConsumedCapacity === "INDEXES", inTransaction) : undefined;
}

/** Rounds a size up to whole read units. */
export function inReadUnits(bytes: number): number {
  return Math.ceil(bytes / READ_UNIT_BYTES) * READ_UNIT_BYTES;
}

export function sizeOf(item: Item | undefined): number {
  return item === undefined ? 0 : itemBytes(item);
}

class Capacity {
  private readonly byTable = new Map<string, Units>();

  constructor(
    private readonly isByIndex: boolean,
    private readonly inTransaction: TransactionUnits | undefined,
  ) {}

  addRead(table: Table, bytes: number, isConsistent: boolean, index?: TableIndex): this {
    this.add(table, index, Math.max(1, Math.ceil(bytes / READ_UNIT_BYTES)) * (isConsistent ? 1 : 0.5));
    return this;
  }

  addWrite(table: Table, before: Item | undefined, after: Item | undefined): this {
    this.add(table, undefined, Math.max(1, writeUnits(before), writeUnits(after)));
    for (const index of table.indexes) {
      const units = indexWriteUnits(table, index, before, after);
      if (units > 0) this.add(table, index, units);
    }
    return this;
  }

  /** One `ConsumedCapacity` for each table. */
  reports(): object[] {
    return Array.from(this.byTable, ([TableName, { ofTable, ofGlobal, ofLocal }]) => ({
      TableName,
      ...this.shown([...ofGlobal.values(), ...ofLocal.values()].reduce((sum, units) => sum + units, ofTable)),
      ...(this.isByIndex && {
        Table: this.shown(ofTable),
        GlobalSecondaryIndexes: this.shownByName(ofGlobal),
        LocalSecondaryIndexes: this.shownByName(ofLocal),
      }),
    }));
  }

  private add({ name }: Table, index: TableIndex | undefined, added: number): void {
    const units = this.byTable.getOrInsert(name, { ofTable: 0, ofGlobal: new Map(), ofLocal: new Map() });
    const ofIndexes = index?.isGlobal ? units.ofGlobal : units.ofLocal;
    if (index === undefined) units.ofTable += this.inTransaction ? TRANSACTION_FACTOR * added : added;
    else ofIndexes.set(index.name, (ofIndexes.get(index.name) ?? 0) + added);
  }

  private shown(units: number): object {
    return { CapacityUnits: units, ...(this.inTransaction && { [this.inTransaction]: units }) };
  }

  private shownByName(byName: ReadonlyMap<string, number>): object | undefined {
    if (byName.size === 0) return undefined;
    return Object.fromEntries(Array.from(byName, ([name, units]) => [name, this.shown(units)]));
  }
}

function writeUnits(item: Item | undefined): number {
  return Math.ceil(sizeOf(item) / WRITE_UNIT_BYTES);
}

/** An entry that moves is deleted and written. One that stays costs a write only if the index shows a change. */
function indexWriteUnits(table: Table, index: TableIndex, before: Item | undefined, after: Item | undefined): number {
  const [old, next] = [before, after].map((item) => {
    const tuple = item && tupleIn(index, item);
    return item && tuple && { place: JSON.stringify(tuple), shown: projectedBy(table, index, item) };
  });
  if (old === undefined || old.place !== next?.place) return writeUnits(old?.shown) + writeUnits(next?.shown);
  return areEqual({ M: old.shown }, { M: next.shown }) ? 0 : Math.max(writeUnits(old.shown), writeUnits(next.shown));
}
