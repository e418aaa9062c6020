/** One table in a simulated cluster, with the operations on items at each node. */
import { setImmediate as nextTurn } from "node:timers/promises";
import type { Limits } from "../../../../src/core/config/limits.js";
import type { DynamoError } from "../../../../src/server/dynamodb/errors.js";
import { indexFieldsOf } from "../../../../src/server/dynamodb/items/index-fields.js";
import { indexKeyOf } from "../../../../src/server/dynamodb/items/keys.js";
import { itemOperations } from "../../../../src/server/dynamodb/items/operations.js";
import type { OperationCall, Operations } from "../../../../src/server/dynamodb/operation.js";
import type { KeyAttribute, Table, TableIndex } from "../../../../src/server/dynamodb/tables/table.js";
import type { Item } from "../../../../src/server/dynamodb/values/value.js";
import { Edge } from "../../../../src/server/edge/edge.js";
import type { ReportSource } from "../../../../src/server/edge/report-source.js";
import { BUCKET, IndexedCluster } from "../../../core/indexed-cluster.js";

export const TableName = "Orders";
const AGREED_ROWS = { type: "row", cells: "register", isAgreed: true };
const SILENT = { info() {}, warn() {}, error() {}, debug() {} };
/** The operations wait in real time, which a busy machine must not use up. */
const PATIENT = { requestDeadlineMs: 60_000, requestDeadlineMsMax: 600_000 };

/** The members of an answer, or those of an error with its type in `error`. */
export interface Answer {
  readonly error?: string;
  readonly message?: string;
  readonly Item?: Item;
  readonly Items?: Item[];
  readonly Attributes?: Item;
  readonly LastEvaluatedKey?: Item;
  readonly [member: string]: unknown;
}

export function globalIndex(name: string, partitionKey: KeyAttribute[], sortKey: KeyAttribute[] = []): TableIndex {
  return { name, storedName: name, isGlobal: true, partitionKey, sortKey, projection: { type: "ALL", attributes: [] } };
}

export class SimTable {
  readonly cluster: IndexedCluster;
  /** The roles that requests have asked for. */
  readonly roles: string[] = [];
  readonly edges: Edge[];
  private readonly operations: Operations[];
  private table: Table;
  private pending = 0;

  constructor(schema: Partial<Table> = {}, nodes = 1, limits: Partial<Limits> = {}) {
    const cluster = new IndexedCluster({
      nodes,
      limits,
      partitions: 8,
      buckets: { [BUCKET]: AGREED_ROWS, catalog: AGREED_ROWS },
    });
    this.cluster = cluster;
    this.table = { name: TableName, bucket: BUCKET, partitionKey: { name: "pk", type: "S" }, ...schema, indexes: [] };
    for (const index of schema.indexes ?? []) this.addIndex(index);
    this.edges = cluster.ids.map((id) => {
      const config = { ...cluster.config, buckets: new Map(cluster.config.buckets) };
      return new Edge({
        node: cluster.member(id),
        reports: {} as ReportSource,
        config,
        limits: { ...config.limits, ...PATIENT },
        meter: cluster.meter(id),
        log: SILENT,
        wallMs: () => cluster.clock.wallMs(),
      });
    });
    this.operations = this.edges.map(itemOperations);
  }

  addIndex(index: TableIndex): void {
    this.table = { ...this.table, indexes: [...this.table.indexes, index] };
    this.cluster.build(indexFieldsOf(indexKeyOf(index)), index.storedName);
  }

  /** Sends a request to the node with this number. Simulated time passes while any request is under way. */
  async send(operation: string, request: object, at = 0): Promise<Answer> {
    const body = JSON.stringify({ TableName, ...request });
    const call: OperationCall = {
      edge: this.edges[at] as Edge,
      exchange: {
        reserve: () => undefined,
        asRequester: () => ({ onWaited() {} }),
        background: undefined,
        size: undefined,
      },
      startedMs: 0,
      bodyBytes: body.length,
      catalogBucket: "catalog",
      requireRole: (role) => void this.roles.push(role),
      table: (name, role) => {
        call.requireRole(role, name);
        return this.table;
      },
    };
    if (this.pending++ === 0) void this.passTime();
    try {
      const output = await this.operations[at]?.[operation]?.(JSON.parse(body), call);
      return JSON.parse(typeof output === "string" ? output : JSON.stringify(output));
    } catch (thrown) {
      const { type, message, fields } = thrown as DynamoError;
      if (type === undefined) throw thrown;
      return { error: type, message, ...fields };
    } finally {
      setImmediate(() => this.pending--);
    }
  }

  async put(...items: Item[]): Promise<void> {
    const answers = await Promise.all(items.map((Item) => this.send("PutItem", { Item })));
    for (const { message } of answers) if (message !== undefined) throw new Error(message);
  }

  /** The items of each page. */
  async pages(operation: "Query" | "Scan", request: object = {}): Promise<Item[][]> {
    const page = await this.send(operation, request);
    if (page.Items === undefined) throw new Error(page.message);
    const { Items, LastEvaluatedKey: ExclusiveStartKey } = page;
    return [Items, ...(ExclusiveStartKey ? await this.pages(operation, { ...request, ExclusiveStartKey }) : [])];
  }

  private async passTime(): Promise<void> {
    for (await nextTurn(); this.pending > 0; await nextTurn()) this.cluster.run(1);
  }
}
