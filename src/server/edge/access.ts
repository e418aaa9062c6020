/**
 * Access control: which requests are served, by their tokens.
 *
 * Tokens come from the tokens file of this node and from the table that all nodes share. A revocation in the table wins
 * over both. The hash of a token is computed once, not for each request: recent headers are remembered until a token
 * changes.
 */

import { NO_SUCH_PATH, Problem } from "../../api/problem.js";
import type { WriteRequest } from "../../core/coordinator/requests.js";
import type { SharedTokens } from "../../core/node/node-api.js";
import type { Meter } from "../../core/ports.js";
import { SMALL_JSON_BYTES } from "../../util/json-bounds.js";
import type { BodyParser } from "./exchange.js";
import { hashOfToken, type Permission, parseToken, type Role, type TokenRecord } from "./tokens.js";

const REMEMBERED_MAX = 1000;
/**
 * Wrong tokens get their response after this time. It is shorter than the timeouts of clients, which need to see it.
 */
const REFUSAL_DELAY_MS = 200;
/** The most refusals that are delayed at a time. Without this bound, wrong tokens could take all memory. */
const DELAYED_REFUSALS_MAX = 256;
const BEARER = /^Bearer +([\x21-\x7e]+) *$/i;
const CHALLENGE = ["WWW-Authenticate", 'Bearer realm="murmur"'];
const NOT_KNOWN_YET = new Problem(
  "unavailable",
  "this node does not know this token yet: it has just started, and asks the other nodes; try again",
  ["Retry-After", "1"],
);
const HOW = "send the header `Authorization: Bearer TOKEN`; `murmur token create` makes a token";
const MINIMAL_CHANGE = "the response would have the new value; ask for none with return=minimal";
const MINIMAL_BATCH = "the results would have the new values; ask for none with the field return: minimal";

interface AccessOptions {
  readonly shared: SharedTokens;
  /** Requests without a token have all rights. */
  readonly allowsAnonymous: boolean;
  readonly meter: Meter;
  wallMs(): number;
}

/** What a request shows to get in. Every protocol gives its token the form of HTTP's header: `Bearer TOKEN`. */
export interface Credentials {
  readonly authorization?: string | undefined;
}

/** The items of a request for several keys. */
export interface Items {
  readonly reads?: readonly { readonly bucket: string }[];
  readonly writes?: readonly { readonly bucket: string }[];
  /** The writes whose results have their new values. */
  readonly shown?: readonly { readonly bucket: string }[];
}

/** The permission that every valid token has, unless it is only for backups. */
export const ANY_TOKEN: Permission = { role: "token", bucket: undefined };

type Reason = "missing" | "unknown" | "expired" | "role" | "not-known-yet";

export class Access {
  /** The DynamoDB table whose items a bucket holds. A role for the table also holds for its bucket. */
  tableOf: ((bucket: string) => string | undefined) | undefined;
  private fileTokens: readonly TokenRecord[] = [];
  private byHash = new Map<string, TokenRecord>();
  /** Recently used tokens, by the text of their header `Authorization`. Wrong tokens are not remembered. */
  private readonly recent = new Map<string, TokenRecord>();
  private delayedRefusals = 0;

  constructor(private readonly options: AccessOptions) {
    options.shared.follow(() => this.renew());
    this.renew();
  }

  /** Replaces the tokens of the tokens file. */
  setFileTokens(tokens: readonly TokenRecord[]): void {
    this.fileTokens = tokens;
    this.renew();
  }

  /** All valid tokens: those of the file, then the shared ones. */
  get tokens(): readonly (TokenRecord & { readonly source: "file" | "cluster" })[] {
    const { shared } = this.options;
    const revoked = new Set(shared.revokedIds());
    const fromFile = this.fileTokens.flatMap((token) =>
      revoked.has(token.id) ? [] : { ...token, source: "file" as const },
    );
    const fromTable = shared.lines().flatMap((line) => {
      const token = parseToken(line);
      return token === undefined ? [] : { ...token, source: "cluster" as const };
    });
    return [...fromFile, ...fromTable];
  }

  /** The token of a request that was let in, or undefined if it has none. */
  tokenOf({ authorization }: Credentials): TokenRecord | undefined {
    return authorization === undefined ? undefined : this.find(authorization);
  }

  /** Why a request is not served, or undefined if its token allows it. Without `needed`, it asks for nothing known. */
  refusal(credentials: Credentials, needed: Permission | undefined): Problem | undefined {
    const authorization = this.authorizationOf(credentials);
    if (needed?.role === "anyone") return undefined;
    if (authorization === undefined) {
      if (this.options.allowsAnonymous) {
        this.options.meter.count("murmur_access_anonymous_total");
        return undefined;
      }
      return this.refuse("missing", new Problem("unauthorized", `this node needs a token: ${HOW}`, CHALLENGE));
    }
    const token = this.find(authorization);
    if (token === undefined) return this.refuseUnknown(authorization);
    if (this.hasExpired(token)) return this.refuseExpired(token);
    if (needed === undefined) return NO_SUCH_PATH;
    return this.allows(token, needed) ? undefined : this.refuseRole(token, needed);
  }

  /**
   * Why the body of a request that was let in is not parsed: its token has none of these roles for any bucket. A small
   * body costs little, and is parsed so that its refusal can name the bucket.
   */
  bodyRefusal(credentials: Credentials, body: Uint8Array, roles: readonly Role[]): Problem | undefined {
    if (body.length <= SMALL_JSON_BYTES || roles.length === 0) return undefined;
    const token = this.tokenOf(credentials);
    if (token === undefined) return this.rolesRefusal(credentials, []);
    if (token.grants.some(({ role }) => role === "admin" || roles.includes(role))) return undefined;
    const needed = `${roles.join(" or ")} for any bucket`;
    const detail = `the token ${token.id} lacks the role ${needed}; \`murmur token create\` makes one with it`;
    return this.refuse("role", new Problem("forbidden", detail));
  }

  /** Why a request that was let in is not served: its token is not for the bucket of one of its items. */
  itemsRefusal(credentials: Credentials, { reads = [], writes = [], shown = [] }: Items): Problem | undefined {
    if (this.authorizationOf(credentials) === undefined) return undefined;
    const needs = (role: Role) => (item: { readonly bucket: string }) => ({ role, bucket: item.bucket });
    return (
      this.rolesRefusal(credentials, [...reads.map(needs("read")), ...writes.map(needs("write"))]) ??
      this.rolesRefusal(credentials, shown.map(needs("read")), MINIMAL_BATCH)
    );
  }

  /** Wraps the parser of a write, so that a change is refused if the token may not read the value in its response. */
  refusingNewValues(credentials: Credentials, parse: BodyParser<WriteRequest>): BodyParser<WriteRequest> {
    return (body) => {
      const write = parse(body);
      if (write instanceof Problem || write.isMinimal || !returnsNewValue(write.op)) return write;
      return this.rolesRefusal(credentials, [{ role: "read", bucket: write.bucket }], MINIMAL_CHANGE) ?? write;
    };
  }

  /**
   * Why a request that was let in is not served: its token lacks one of these roles, or is no longer valid. Whatever
   * outlives its request, such as a subscription, asks this before each delivery. `why` is for a write that needs the
   * role `read`: it says what the write would reveal, and how to do without that.
   */
  rolesRefusal(credentials: Credentials, needed: readonly Permission[], why?: string): Problem | undefined {
    const authorization = this.authorizationOf(credentials);
    if (authorization === undefined) return undefined;
    const token = this.find(authorization);
    if (token === undefined) return this.refuseUnknown(authorization);
    if (this.hasExpired(token)) return this.refuseExpired(token);
    const missing = needed.find((each) => !this.allows(token, each));
    return missing === undefined ? undefined : this.refuseRole(token, missing, why);
  }

  /** Whether a request that was let in has a role. Its lack does not count as a refusal. */
  hasRole(credentials: Credentials, needed: Permission): boolean {
    if (this.authorizationOf(credentials) === undefined) return true;
    const token = this.tokenOf(credentials);
    return token !== undefined && this.allows(token, needed);
  }

  /** Calls `refuse` now, or later if the token was wrong. */
  delay({ authorization }: Credentials, problem: Problem, refuse: () => void): void {
    const isGuess = problem.code === "unauthorized" && authorization !== undefined;
    if (!isGuess || this.delayedRefusals >= DELAYED_REFUSALS_MAX) return refuse();
    this.delayedRefusals++;
    setTimeout(() => {
      this.delayedRefusals--;
      refuse();
    }, REFUSAL_DELAY_MS);
  }

  /**
   * The header with the token. Programs may send other things in it, such as the password of a proxy. These go on while
   * requests need no token.
   */
  private authorizationOf({ authorization }: Credentials): string | undefined {
    const isOther = authorization !== undefined && this.options.allowsAnonymous && !BEARER.test(authorization);
    return isOther ? undefined : authorization;
  }

  private allows(token: TokenRecord, needed: Permission): boolean {
    if (allows(token, needed)) return true;
    const table = needed.bucket === undefined ? undefined : this.tableOf?.(needed.bucket);
    return table !== undefined && allows(token, { role: needed.role, bucket: table });
  }

  private find(authorization: string): TokenRecord | undefined {
    const known = this.recent.get(authorization);
    if (known !== undefined) return known;
    const [, text] = BEARER.exec(authorization) ?? [];
    const token = text === undefined ? undefined : this.byHash.get(hashOfToken(text));
    if (token === undefined) return undefined;
    if (this.recent.size >= REMEMBERED_MAX) this.recent.clear();
    this.recent.set(authorization, token);
    return token;
  }

  private hasExpired({ expiresAtMs }: TokenRecord): boolean {
    return expiresAtMs !== undefined && expiresAtMs <= this.options.wallMs();
  }

  private refuseUnknown(authorization: string): Problem {
    if (!BEARER.test(authorization)) {
      return this.refuse("unknown", new Problem("unauthorized", `this Authorization has no token: ${HOW}`, CHALLENGE));
    }
    if (this.options.shared.isBehind()) return this.refuse("not-known-yet", NOT_KNOWN_YET);
    const detail = "there is no such token: it was revoked, or mistyped; `murmur token list` shows the valid ones";
    return this.refuse("unknown", new Problem("unauthorized", detail, [...CHALLENGE.slice(0, 1), INVALID]));
  }

  private refuseExpired({ id }: TokenRecord): Problem {
    const detail = `the token ${id} has expired; \`murmur token create\` makes a new one`;
    return this.refuse("expired", new Problem("unauthorized", detail, CHALLENGE));
  }

  private refuseRole({ id }: TokenRecord, { role, bucket }: Permission, why?: string): Problem {
    if (role === "token")
      return this.refuse("role", new Problem("forbidden", `the token ${id} can only take the hold of a backup`));
    const needed = bucket === undefined ? `${role} for all buckets` : `${role}:${bucket}`;
    const remedy = why === undefined ? "; `murmur token create` makes one with it" : `, and ${why}`;
    const detail = `the token ${id} lacks the role ${needed}${remedy}`;
    return this.refuse("role", new Problem("forbidden", detail));
  }

  private refuse(reason: Reason, problem: Problem): Problem {
    this.options.meter.count("murmur_access_refused_total", { reason });
    return problem;
  }

  private renew(): void {
    this.recent.clear();
    this.byHash = new Map(this.tokens.map((token) => [token.hash, token]));
  }
}

/** A touch tells only whether its key exists, as a conditional put does. */
export function returnsNewValue({ kind }: WriteRequest["op"]): boolean {
  return kind !== "put" && kind !== "delete" && kind !== "touch";
}

const INVALID = 'Bearer realm="murmur", error="invalid_token"';

/** Whether a token has a role, for a bucket or (undefined) for all. `admin` includes the other roles. */
function allows({ grants }: TokenRecord, { role, bucket }: Permission): boolean {
  if (role === "token") return grants.some((grant) => grant.role !== "backup");
  for (const grant of grants) {
    if (grant.role !== role && grant.role !== "admin") continue;
    if (grant.buckets === undefined || (bucket !== undefined && grant.buckets.includes(bucket))) return true;
  }
  return false;
}
