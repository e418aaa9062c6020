/**
 * How a request of DynamoDB's API is recognized, and the form of its responses. The HTTP server needs this much before
 * it reads a body, so this file and endpoint.ts are the only ones of the folder that every node loads.
 */
import { randomUUID } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import { crc32 } from "node:zlib";
import type { Problem, ProblemCode } from "../../api/problem.js";

const TARGET = "x-amz-target";
const API = "DynamoDB_20120810.";

export const BODY_BYTES_MAX: number = 16 * 1024 * 1024;

interface RequestHead {
  readonly method?: string | undefined;
  readonly url?: string | undefined;
  readonly headers: IncomingHttpHeaders;
}

export function isDynamoRequest(request: RequestHead): boolean {
  return request.url === "/" && request.method === "POST" && request.headers[TARGET] !== undefined;
}

export interface Target {
  /** The name of the operation, or the whole header if that names another API. */
  readonly name: string;
  /** The kind of work for admission control. Requests about tables have none, like other administration. */
  readonly kind?: "read" | "write" | "many";
  /** What the operation changes. */
  readonly changes?: "items" | "tables";
}

const KNOWN: readonly Target[] = [
  { name: "GetItem", kind: "read" },
  { name: "PutItem", kind: "write", changes: "items" },
  { name: "UpdateItem", kind: "write", changes: "items" },
  { name: "DeleteItem", kind: "write", changes: "items" },
  { name: "Query", kind: "many" },
  { name: "Scan", kind: "many" },
  { name: "BatchGetItem", kind: "many" },
  { name: "TransactGetItems", kind: "many" },
  { name: "BatchWriteItem", kind: "many", changes: "items" },
  { name: "TransactWriteItems", kind: "many", changes: "items" },
  { name: "CreateTable", changes: "tables" },
  { name: "UpdateTable", changes: "tables" },
  { name: "DeleteTable", changes: "tables" },
  { name: "UpdateTimeToLive", changes: "tables" },
  { name: "TagResource", changes: "tables" },
  { name: "UntagResource", changes: "tables" },
];
const TARGETS = new Map(KNOWN.map((target) => [API + target.name, target]));
/** Only a stand-in stores what this asks for. Other nodes can only leave off what is off, which anybody may ask. */
const STAND_IN_TARGET: Target = { name: "UpdateContinuousBackups", changes: "tables" };

export function targetOf({ headers }: RequestHead, isStandIn: boolean = false): Target {
  const header = headers[TARGET] as string;
  if (isStandIn && header === API + STAND_IN_TARGET.name) return STAND_IN_TARGET;
  return TARGETS.get(header) ?? { name: header.startsWith(API) ? header.slice(API.length) : `"${header}"` };
}

/** The parts of a signature's `Credential`: the access key id, the day, the region, and more. */
export function credentialOf({ authorization = "" }: IncomingHttpHeaders): readonly string[] {
  return /Credential=([^,\s]*)/.exec(authorization)?.[1]?.split("/") ?? [];
}

export function responseHeaders(body: Uint8Array): string[] {
  return [
    "Content-Type",
    "application/x-amz-json-1.0",
    "Content-Length",
    String(body.length),
    "x-amzn-RequestId",
    randomUUID(),
    "x-amz-crc32",
    String(crc32(body)),
  ];
}

export interface WireError {
  readonly type: string;
  readonly message: string;
  readonly status: number;
  readonly fields?: object;
}

const NAMESPACES: Readonly<Record<string, string>> = {
  ValidationException: "com.amazon.coral.validate",
  SerializationException: "com.amazon.coral.service",
  UnknownOperationException: "com.amazon.coral.service",
  UnrecognizedClientException: "com.amazon.coral.service",
  AccessDeniedException: "com.amazon.coral.service",
};

export interface ErrorResponse {
  readonly status: number;
  readonly headers: string[];
  readonly body: Uint8Array | string;
}

export function errorResponse({ type, message, status, fields }: WireError): ErrorResponse {
  const namespace = NAMESPACES[type] ?? "com.amazonaws.dynamodb.v20120810";
  // The API's model spells the message of these errors with a capital, and some SDKs read only that spelling.
  const text = /^(TransactionCanceled|TransactionInProgress|IdempotentParameterMismatch)/.test(type)
    ? { Message: message }
    : { message };
  const body = Buffer.from(JSON.stringify({ __type: `${namespace}#${type}`, ...text, ...fields }));
  return { status, headers: responseHeaders(body), body };
}

const CLIENT_ERRORS: Partial<Record<ProblemCode, string>> = {
  unauthorized: "UnrecognizedClientException",
  forbidden: "AccessDeniedException",
  "unknown-host": "AccessDeniedException",
  overloaded: "ThrottlingException",
};

/** A problem in DynamoDB's terms. SDKs repeat a request after `ThrottlingException`, 500 and 503. */
export function wireErrorOf({ code, detail: message, status, counts }: Problem): WireError {
  if (counts?.mayHaveApplied || code === "internal") return { type: "InternalServerError", message, status: 500 };
  const type = CLIENT_ERRORS[code] ?? (status < 500 ? "ValidationException" : undefined);
  if (type === undefined) return { type: "ServiceUnavailable", message, status: 503 };
  return { type, message, status: 400 };
}
