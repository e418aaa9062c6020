/** Requests of DynamoDB's API without an SDK, so that tests see the wire. */
import assert from "node:assert/strict";

type Json = ReturnType<typeof JSON.parse>;

export class RawDynamo {
  constructor(
    readonly url: string,
    private readonly headers: Readonly<Record<string, string>> = {},
  ) {}

  async send(operation: string, input: object | string = {}): Promise<{ response: Response; json: Json }> {
    const headers = { "x-amz-target": `DynamoDB_20120810.${operation}`, ...this.headers };
    const body = typeof input === "string" ? input : JSON.stringify(input);
    const response = await fetch(this.url, { method: "POST", headers, body });
    return { response, json: await response.json() };
  }

  async ok(operation: string, input: object = {}): Promise<Json> {
    const { response, json } = await this.send(operation, input);
    assert.equal(response.status, 200, `${operation}: ${JSON.stringify(json)}`);
    return json;
  }

  /** The type and the message of the error, or `ok`. */
  async result(operation: string, input: object | string = {}): Promise<string> {
    const { response, json } = await this.send(operation, input);
    return response.ok ? "ok" : `${json.__type.split("#")[1]}: ${json.message}`;
  }
}

export function keySchema(hash: string, ...ranges: readonly string[]): object[] {
  return [hash, ...ranges].map((AttributeName, at) => ({ AttributeName, KeyType: at === 0 ? "HASH" : "RANGE" }));
}

export function defined(types: Readonly<Record<string, string>>): { AttributeDefinitions: object[] } {
  const entries = Object.entries(types);
  return { AttributeDefinitions: entries.map(([AttributeName, AttributeType]) => ({ AttributeName, AttributeType })) };
}

/** A CreateTable with the key `id`. */
export function tableNamed(TableName: string, more: object = {}): object {
  return { TableName, KeySchema: keySchema("id"), ...defined({ id: "S" }), BillingMode: "PAY_PER_REQUEST", ...more };
}

export const BY_COLOR = { IndexName: "byColor", KeySchema: keySchema("color"), Projection: { ProjectionType: "ALL" } };
export const WITH_INDEX = { ...defined({ id: "S", color: "S" }), GlobalSecondaryIndexes: [BY_COLOR] };
export const RED_ITEMS = {
  IndexName: "byColor",
  KeyConditionExpression: "color = :red",
  ExpressionAttributeValues: { ":red": { S: "red" } },
};
