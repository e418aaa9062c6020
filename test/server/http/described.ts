/**
 * Holds requests and answers against `/openapi.json`: an answer has the status, the type and the fields that are described
 * there, and no others.
 */
import assert from "node:assert/strict";
import { Ajv2020, type ValidateFunction } from "ajv/dist/2020.js";
import formats from "ajv-formats";
import type { Answer } from "./harness.js";

type Json = Readonly<Record<string, unknown>>;
type Content = Readonly<Record<string, { readonly schema?: Json }>>;

interface Parameter {
  readonly name: string;
  readonly in: string;
  readonly schema: Json;
}

interface DescribedOperation {
  readonly parameters?: readonly Parameter[];
  readonly requestBody?: { readonly content: Content };
  readonly responses: Readonly<Record<string, { readonly content?: Content }>>;
}

export interface Description {
  readonly paths: Readonly<Record<string, Readonly<Record<string, DescribedOperation>>>>;
  readonly components: Json;
}

export class Described {
  private readonly ajv = new Ajv2020({ strict: false, allErrors: true });
  private readonly validators = new Map<object, ValidateFunction>();

  constructor(private readonly description: Description) {
    formats.default(this.ajv);
  }

  /** All operations, such as `get /v1/cluster`. */
  get operations(): string[] {
    return Object.entries(this.description.paths).flatMap(([path, item]) =>
      Object.keys(item).flatMap((method) => (method === "parameters" ? [] : `${method} ${path}`)),
    );
  }

  /** Checks an answer to `operation`, which is one of `operations`. */
  checkAnswer(operation: string, { status, headers, body }: Pick<Answer, "status" | "headers" | "body">): void {
    const { responses } = this.at(operation);
    const response = responses[status] ?? responses.default;
    assert.ok(response !== undefined, `${operation}: ${status} is not described`);
    if (body.length === 0) return;
    const type = String(headers["content-type"]).replace(/;.*/, "");
    const media = response.content?.[type] ?? response.content?.["*/*"];
    assert.ok(media !== undefined, `${operation}: ${status} with ${type} is not described`);
    if (!type.endsWith("json")) return;
    this.check(`${operation}: the answer`, media.schema as Json, JSON.parse(String(body)), true);
  }

  /** Checks that a legal body is accepted by the description. */
  checkBody(operation: string, body: unknown): void {
    const schema = this.at(operation).requestBody?.content["application/json"]?.schema as Json;
    this.check(`${operation}: the body`, schema, body, false);
  }

  /** Checks that a legal value of a query parameter is accepted by the description. */
  checkParameter(operation: string, name: string, value: string): void {
    const parameter = this.at(operation).parameters?.find((each) => each.in === "query" && each.name === name);
    assert.ok(parameter !== undefined, `${operation}: ${name} is not described`);
    const { schema } = parameter;
    this.check(`${operation}: ${name}`, schema, schema.type === "string" ? value : JSON.parse(value), false);
  }

  /** `isClosed`: fields without a description are errors too. */
  private check(label: string, schema: Json, value: unknown, isClosed: boolean): void {
    const validate = this.validators.getOrInsertComputed(schema, () => this.compile(schema, isClosed));
    assert.ok(validate(value), `${label}: ${this.ajv.errorsText(validate.errors)}: ${JSON.stringify(value)}`);
  }

  /** References are to the components of the whole description. */
  private compile(schema: Json, isClosed: boolean): ValidateFunction {
    const whole = { components: this.description.components, allOf: [schema] };
    return this.ajv.compile(isClosed ? (closed(whole) as Json) : whole);
  }

  private at(operation: string): DescribedOperation {
    const [method, path] = operation.split(" ") as [string, string];
    const described = this.description.paths[path]?.[method];
    assert.ok(described !== undefined, `${operation} is not described`);
    return described;
  }
}

/** Returns a copy of the schema whose objects allow no other fields. */
function closed(schema: unknown): unknown {
  if (Array.isArray(schema)) return schema.map(closed);
  if (typeof schema !== "object" || schema === null) return schema;
  const copy = Object.fromEntries(Object.entries(schema).map(([name, value]) => [name, closed(value)]));
  return copy.type === "object" && "properties" in copy ? { additionalProperties: false, ...copy } : copy;
}
