/**
 * Access tokens, and the lines of a tokens file.
 *
 * A token is a random text that its user keeps. Nodes keep only its hash, so that nobody can take a token from a node's
 * disk. Each line of a file has the token's id, its hash, and what it allows:
 *
 *     ops   sha256:9f86d0…  admin
 *     shop  sha256:60303a…  read write:carts,sessions until:2027-01-31T00:00:00Z
 */

import { createHash, randomBytes } from "node:crypto";
import { parseTimeMs } from "../../util/times.js";

export const ROLES = ["read", "write", "admin", "metrics", "backup"] as const;
export type Role = (typeof ROLES)[number];

/** What a token allows: a role, in all buckets or in some. */
export interface Grant {
  readonly role: Role;
  /** The buckets in which the role holds, or undefined for all buckets. */
  readonly buckets: readonly string[] | undefined;
}

export interface TokenRecord {
  readonly id: string;
  /** The SHA-256 of the token in hex. A random text of 256 bits needs no slower hash. */
  readonly hash: string;
  readonly grants: readonly Grant[];
  /** When the token expires, in milliseconds since 1970, or undefined if it never does. */
  readonly expiresAtMs?: number | undefined;
}

const TOKEN_BYTES = 32;
export const TOKEN_PREFIX = "murmur_";
const HASH = /^sha256:([0-9a-f]{64})$/;
/** The prefix of a token's expiry time, which is the last word of its line. */
const UNTIL = "until:";
const NAME = /^(?!\.+$)[A-Za-z0-9_.-]{1,64}$/;

/** A new token. The prefix helps scanners to find tokens that were published by mistake. */
export function newToken(): string {
  return `${TOKEN_PREFIX}${randomBytes(TOKEN_BYTES).toString("base64url")}`;
}

export function hashOfToken(token: string): string {
  return createHash("sha256").update(token).digest("hex");
}

/** Parses a grant such as `read` or `write:carts,sessions`. Returns undefined if the text is not one. */
export function parseGrant(text: string): Grant | undefined {
  const [name, list, ...more] = text.split(":");
  const role = ROLES.find((each) => each === name);
  const buckets = list?.split(",");
  if (role === undefined || more.length > 0 || buckets?.some((bucket) => !NAME.test(bucket))) return undefined;
  // The hold of a backup concerns the whole cluster.
  if (role === "backup" && buckets !== undefined) return undefined;
  return { role, buckets };
}

export function grantText({ role, buckets }: Grant): string {
  return buckets === undefined ? role : `${role}:${buckets.join(",")}`;
}

export function tokenLine({ id, hash, grants, expiresAtMs }: TokenRecord): string {
  const until = expiresAtMs === undefined ? [] : [`${UNTIL}${new Date(expiresAtMs).toISOString()}`];
  return [id, `sha256:${hash}`, ...grants.map(grantText), ...until].join(" ");
}

/** Whether a text can be the id of a token. */
export function isTokenId(text: string): boolean {
  return NAME.test(text);
}

/** Parses one line of a tokens file. Returns undefined if it is not valid. */
export function parseToken(line: string): TokenRecord | undefined {
  const [id = "", hashed = "", ...words] = line.trim().split(/\s+/);
  const [, hash] = HASH.exec(hashed) ?? [];
  const until = words.at(-1)?.startsWith(UNTIL) ? words.pop()?.slice(UNTIL.length) : undefined;
  const expiresAtMs = until === undefined ? undefined : parseTimeMs(until);
  const grants = words.flatMap((grant) => parseGrant(grant) ?? []);
  const isDated = until === undefined || expiresAtMs !== undefined;
  const isWhole = grants.length > 0 && grants.length === words.length && isDated;
  if (!NAME.test(id) || hash === undefined || !isWhole) return undefined;
  return { id, hash, grants, ...(expiresAtMs === undefined ? {} : { expiresAtMs }) };
}

/** The tokens of a file. Throws an error that names the first wrong line. Lines with `#` are comments. */
export function parseTokens(text: string, path: string): TokenRecord[] {
  return text.split(/\r?\n/).flatMap((line, index) => {
    const bare = line.replace(/(^|\s)#.*$/, "");
    if (bare.trim() === "") return [];
    const token = parseToken(bare);
    if (token !== undefined) return token;
    const expiry = bare.includes(UNTIL) ? `, and a time with its zone as in ${UNTIL}2030-01-01T00:00:00Z` : "";
    throw new Error(`${path}:${index + 1}: expected an id, sha256:HASH and roles such as read or write:carts${expiry}`);
  });
}

/** The role that a route needs. With `anyone` no token is needed, and with `token` any role but `backup` is enough. */
export type RequiredRole = Role | "anyone" | "token";

/** Whether requests that need this role belong on a node's port for administration, and into its log. */
export function isAdministration(role: RequiredRole | undefined): boolean {
  return role === "admin" || role === "backup";
}

export interface Permission {
  readonly role: RequiredRole;
  /** The bucket in which the role is needed, or undefined if it is needed for all buckets. */
  readonly bucket: string | undefined;
}
