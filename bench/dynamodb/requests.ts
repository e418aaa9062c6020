/** The same reads and writes of the same items, as requests of DynamoDB's API and of our own. */
import { randomUUID } from "node:crypto";

const TABLE = "items";
export const BUCKET = "cells";

export type Requests = Readonly<Record<"PutItem" | "GetItem", (key: string) => string>>;

/** Neither server verifies a signature, but dynalite wants to see one. */
const AUTHORIZATION =
  "AWS4-HMAC-SHA256 Credential=bench/20260101/local/dynamodb/aws4_request, " +
  `SignedHeaders=content-type;host;x-amz-date;x-amz-target, Signature=${"0".repeat(64)}`;

function itemOf(key: string): object {
  return { id: { S: key }, price: { N: "19.99" }, isSold: { BOOL: false }, note: { S: "x".repeat(100) } };
}

function withBody(start: string, headers: readonly string[], json: object): string {
  const body = JSON.stringify(json);
  return [`${start} HTTP/1.1`, "Host: 127.0.0.1", ...headers, `Content-Length: ${body.length}`, "", body].join("\r\n");
}

function operation(name: string, members: object): string {
  const headers = [
    "Content-Type: application/x-amz-json-1.0",
    `X-Amz-Target: DynamoDB_20120810.${name}`,
    "X-Amz-Date: 20260101T000000Z",
    `Authorization: ${AUTHORIZATION}`,
    // SDKs send this header, and it makes a node remember each write.
    `amz-sdk-invocation-id: ${randomUUID()}`,
  ];
  return withBody("POST /", headers, { TableName: TABLE, ...members });
}

export const CREATE_TABLE: string = operation("CreateTable", {
  KeySchema: [{ AttributeName: "id", KeyType: "HASH" }],
  AttributeDefinitions: [{ AttributeName: "id", AttributeType: "S" }],
  BillingMode: "PAY_PER_REQUEST",
});

export const OF_DYNAMODB: Requests = {
  PutItem: (key) => operation("PutItem", { Item: itemOf(key) }),
  GetItem: (key) => operation("GetItem", { Key: { id: { S: key } }, ConsistentRead: true }),
};

const pathOf = (key: string): string => `/v1/buckets/${BUCKET}/keys/${key}?sort=-`;

export const OF_MURMUR: Requests = {
  PutItem: (key) => withBody(`PUT ${pathOf(key)}`, ["Content-Type: application/json"], itemOf(key)),
  GetItem: (key) => `GET ${pathOf(key)}&r=QUORUM HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`,
};
