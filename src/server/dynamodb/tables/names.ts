/**
 * The names of tables and indexes, their ARNs, and the names under which they are stored.
 */

import { randomBytes } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import { type Shape, text } from "../shapes.js";
import { credentialOf } from "../wire.js";

/** A cluster has no account, so its ARNs have the one of AWS's examples. */
export const ACCOUNT = "123456789012";
const ARN = /^arn:[a-z-]+:dynamodb:[\w-]*:\d*:table\/([\w.-]{3,255})$/;
const PATTERN = "[a-zA-Z0-9_.-]+";
/** With its suffix, a stored name has at most the 64 characters of a bucket's or an index's name. */
const STEM_LENGTH_MAX = 51;
const SUFFIX_BYTES = 6;

export const plainName: Shape<string> = text({ min: 3, max: 255, pattern: PATTERN });
export const indexName: Shape<string> = plainName;

/** The name of a table, or its ARN. */
export const tableName: Shape<string> = (json, path, findings) =>
  typeof json === "string" && isArn(json) ? json : plainName(json, path, findings);

export function isArn(name: string): boolean {
  return ARN.test(name);
}

/** The name of the table that a request means. The region and the account of an ARN do not matter. */
export function nameIn(nameOrArn: string): string {
  return ARN.exec(nameOrArn)?.[1] ?? nameOrArn;
}

/** The region for which the client has signed. `credentialsRefusal` keeps it in a header when it replaces a signature. */
export function regionOf(headers: IncomingHttpHeaders): string {
  const region = String(credentialOf(headers)[2] ?? headers["x-amz-region-set"] ?? "");
  return /^[\w-]{1,64}$/.test(region) ? region : "us-east-1";
}

export function arnOf(name: string, region: string): string {
  return `arn:aws:dynamodb:${region}:${ACCOUNT}:table/${name}`;
}

/** A name that no bucket has had, so a node with an outdated definition cannot reach a new table of the same name. */
export function newBucketName(name: string): string {
  return `${name.slice(0, STEM_LENGTH_MAX)}.${randomBytes(SUFFIX_BYTES).toString("hex")}`;
}

export function newIndexName(kind: "gsi" | "lsi" | "ttl", name: string): string {
  return newBucketName(`${kind}-${name}`).replace(/[^\w-]/g, "-");
}
