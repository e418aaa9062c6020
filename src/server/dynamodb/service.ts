/**
 * DynamoDB's API on one node: it runs the operation that a request names, and sends its response or its error.
 */

import { asBuffer, textOf } from "../../util/bytes.js";
import { isObject } from "../../util/json-value.js";
import { DYNAMODB_ITEMS, DYNAMODB_TABLES, jsonExcess } from "../edge/json-limits.js";
import type { Role } from "../edge/tokens.js";
import type { HttpEdge } from "../http/server/http-edge.js";
import type { HttpExchange } from "../http/server/http-exchange.js";
import { waitedHeader } from "../http/server/priority-headers.js";
import { sendTogether } from "../http/server/responses.js";
import type { Survey } from "../survey/survey.js";
import { RequestCall } from "./call.js";
import { DynamoError, invalid, malformed } from "./errors.js";
import { errorOfProblem } from "./failures.js";
import { itemOperations } from "./items/operations.js";
import type { Input, Output } from "./operation.js";
import { callKey, Retries } from "./retries.js";
import { scopeOf } from "./slow-scope.js";
import { TableCache } from "./tables/cache.js";
import type { Caller } from "./tables/lifecycle.js";
import { tableOperations } from "./tables/operations.js";
import { Upkeep } from "./tables/upkeep.js";
import { unsupportedOperation } from "./unsupported.js";
import { errorResponse, responseHeaders, type Target, type WireError } from "./wire.js";

const INTERNAL: WireError = { type: "InternalServerError", message: "see the log of this node", status: 500 };

export class Service {
  private readonly operations: ReadonlyMap<string, (input: Input, call: RequestCall) => Output | Promise<Output>>;
  private readonly tables: TableCache;
  private readonly upkeep: Upkeep;
  private readonly retries = new Retries();

  constructor(
    private readonly edge: HttpEdge,
    survey: Survey,
  ) {
    this.tables = new TableCache(edge);
    this.upkeep = new Upkeep(edge);
    this.operations = new Map(Object.entries({ ...itemOperations(edge), ...tableOperations(survey) }));
  }

  /** Responds to a request whose body has been read. It rejects only if the node must end. */
  async respond(exchange: HttpExchange, target: Target, body: Uint8Array, caller?: Caller): Promise<void> {
    const { edge, response } = exchange;
    // Clients choose the name, so only known ones become labels.
    const operation = this.operations.has(target.name) ? target.name : "unsupported";
    let result = "ok";
    try {
      const output = await this.run(exchange, target, body, caller);
      const bytes = output instanceof Uint8Array ? output : Buffer.from(jsonOf(output));
      sendTogether(edge, response, 200, [...responseHeaders(bytes), ...waitedHeader(exchange.background)], bytes);
    } catch (thrown) {
      const error = thrown instanceof DynamoError ? thrown : this.unexpected(operation, thrown);
      const received = errorResponse(error);
      sendTogether(edge, response, received.status, received.headers, received.body);
      result = error.type;
    }
    edge.meter.count("murmur_dynamodb_requests_total", { operation, result });
  }

  /** Does the background work. It is called every `intervalMs`. */
  tick(intervalMs: number): void {
    this.retries.age(intervalMs);
    void this.upkeep.run(intervalMs);
  }

  private run(
    exchange: HttpExchange,
    target: Target,
    body: Uint8Array,
    caller: Caller | undefined,
  ): Output | Promise<Output> {
    const { edge, request, response } = exchange;
    const { name, changes } = target;
    const operation = this.operations.get(name);
    if (operation === undefined) throw unsupportedOperation(name);
    const denied = edge.access?.bodyRefusal(request.headers, body, rolesFor(target));
    if (denied !== undefined) throw errorOfProblem(denied);
    const input = inputOf(body, target);
    edge.slowHttp.describe(response, () => ({
      protocol: "dynamodb",
      operation: name,
      scope: scopeOf(name, input, this.tables),
    }));
    const call = new RequestCall(exchange, body.length, this.tables, caller);
    const id = changes && request.headers["amz-sdk-invocation-id"];
    if (typeof id !== "string") return operation(input, call);
    const key = callKey(id, name, edge.access?.tokenOf(request.headers)?.id ?? "", body);
    return this.retries.once(key, async () => jsonOf(await operation(input, call)));
  }

  private unexpected(operation: string, thrown: unknown): WireError {
    this.edge.internalErrors.report("dynamodb", thrown, operation);
    return INTERNAL;
  }
}

/** The roles of which an operation needs at least one, whatever its input. Some about tables need none. */
function rolesFor({ name, kind, changes }: Target): readonly Role[] {
  // A transaction may consist of checks alone.
  if (name === "TransactWriteItems") return ["read", "write"];
  if (changes !== undefined) return [changes === "tables" ? "admin" : "write"];
  return kind === undefined ? [] : ["read"];
}

function inputOf(body: Uint8Array, { kind }: Target): Input {
  const excess = jsonExcess(body, kind === undefined ? DYNAMODB_TABLES : DYNAMODB_ITEMS);
  if (excess !== undefined) throw invalid(`The request ${excess}`);
  let json: unknown;
  try {
    json = JSON.parse(textOf(body) ?? "");
  } catch {
    throw malformed("The request is not JSON in UTF-8");
  }
  if (!isObject(json)) throw malformed("The request must be an object");
  return json;
}

function jsonOf(output: Output): string {
  if (typeof output === "string") return output;
  return output instanceof Uint8Array ? asBuffer(output).toString() : JSON.stringify(output);
}
