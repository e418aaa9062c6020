/**
 * One request of DynamoDB's API, with the roles of its token. A role names a table as it names a bucket.
 */

import type { Edge } from "../edge/edge.js";
import type { HttpRequest } from "../http/server/http-call.js";
import type { HttpExchange } from "../http/server/http-exchange.js";
import { DynamoError } from "./errors.js";
import { errorOfProblem } from "./failures.js";
import type { OperationCall } from "./operation.js";
import type { TableCache } from "./tables/cache.js";
import type { Caller } from "./tables/lifecycle.js";
import { nameIn } from "./tables/names.js";
import type { Table } from "./tables/table.js";

export class RequestCall implements OperationCall {
  readonly startedMs: number = performance.now();
  readonly edge: Edge;
  readonly request: HttpRequest;

  constructor(
    readonly exchange: HttpExchange,
    readonly bodyBytes: number,
    private readonly tables: TableCache,
    /** Only requests that change tables have it. */
    readonly caller?: Caller,
  ) {
    this.edge = exchange.edge;
    this.request = exchange.request;
  }

  get catalogBucket(): string {
    return this.tables.catalogBucket;
  }

  table(nameOrArn: string, role: "read" | "write"): Table | Promise<Table> {
    const name = nameIn(nameOrArn);
    this.requireRole(role, name);
    return this.tables.cached(name) ?? this.tables.load(name).then(found);
  }

  requireRole(role: "read" | "write" | "admin", table: string, why?: string): void {
    const refusal = this.edge.access?.rolesRefusal(this.request.headers, [{ role, bucket: table }], why);
    if (refusal !== undefined) throw errorOfProblem(refusal);
  }

  /** Whether the token may see the table's definition. Mappers ask for it before they write, so either role will do. */
  maySee(table: string): boolean {
    const has = (role: "read" | "write") =>
      this.edge.access?.hasRole(this.request.headers, { role, bucket: table }) ?? true;
    return has("read") || has("write");
  }
}

function found(table: Table | undefined): Table {
  if (table === undefined) throw new DynamoError("ResourceNotFoundException", "Requested resource not found");
  return table;
}
