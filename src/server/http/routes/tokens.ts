/**
 * Administration of access tokens:
 *
 *     GET    /v1/tokens                            ids and roles, never a token
 *     POST   /v1/tokens?id=shop&role=read&role=write:carts&ttl=720h
 *     DELETE /v1/tokens/shop
 *
 * A change is sent to all nodes before the response, which names those that have not stored it.
 */

import { DURATION_SCHEMA, NAME_SCHEMA } from "../../../api/json-schemas.js";
import { badRequest, overloaded, Problem, quoted } from "../../../api/problem.js";
import { CREATED_TOKEN, REVOKED_TOKEN, TOKENS } from "../../../api/reports/reports.js";
import { YEAR_MS } from "../../../core/config/limits.js";
import { durationText, parseDurationMs } from "../../../util/text.js";
import type { Edge } from "../../edge/edge.js";
import {
  type Grant,
  grantText,
  hashOfToken,
  isTokenId,
  newToken,
  parseGrant,
  ROLES,
  tokenLine,
} from "../../edge/tokens.js";
import { type Route, route } from "./route.js";

/** The longest life of a token. Its expiry is written as a date of RFC 3339, whose year has four digits. */
const TTL_MS_MAX = 5000 * YEAR_MS;

const NO_TOKENS = new Problem(
  "forbidden",
  "this node needs no tokens: first set security.tokensFile in the cluster file; `murmur token create --file` makes a first token for it",
);

const COMMON = {
  role: "admin",
  problems: ["bad-request", "forbidden", "not-found", "overloaded"],
  refusal: ({ access }: Edge) => (access === undefined ? NO_TOKENS : undefined),
} as const;

export const TOKEN_ROUTES: readonly Route[] = [
  route({
    ...COMMON,
    method: "GET",
    path: "/v1/tokens",
    name: "getTokens",
    summary: "The access tokens, without the tokens themselves.",
    response: { schema: TOKENS, description: "All." },
    handle({ edge: { node, access } }) {
      const tokens = (access?.tokens ?? []).map(({ id, grants, expiresAtMs, source }) => {
        const expiresAt = expiresAtMs === undefined ? undefined : new Date(expiresAtMs).toISOString();
        return { id, roles: grants.map(grantText), source, expiresAt };
      });
      return { node: node.self, tokens, revoked: node.tokens().revokedIds() };
    },
  }),
  route({
    ...COMMON,
    method: "POST",
    path: "/v1/tokens",
    name: "createToken",
    summary: "Creates an access token.",
    subject: "a token",
    parameters: {
      id: {
        description: "Its name.",
        schema: NAME_SCHEMA,
        required: true,
        parse: ([id = ""]) => (isTokenId(id) ? id : badRequest("id takes 1 to 64 of A-Z a-z 0-9 _ . -")),
      },
      role: {
        description: "What it allows. It may be repeated.",
        schema: { type: "array", items: { type: "string", examples: [...ROLES, "write:carts,sessions"] } },
        required: true,
        parse: grantsOf,
      },
      ttl: { description: "After how long it expires. Default: never.", schema: DURATION_SCHEMA, parse: ttlMsOf },
    },
    response: { schema: CREATED_TOKEN, description: "The token." },
    handle({ edge, query: { id, role: grants, ttl: ttlMs } }) {
      const refusal = takenRefusal(edge, id);
      if (refusal !== undefined) return refusal;
      const token = newToken();
      const expiresAtMs = ttlMs === undefined ? undefined : edge.wallMs() + ttlMs;
      const line = tokenLine({ id, hash: hashOfToken(token), grants, expiresAtMs });
      const created = { node: edge.node.self, id, roles: grants.map(grantText), token };
      return new Promise((resolve) => {
        const isAdded = edge.node.tokens().add(line, (missing) => resolve({ ...created, missing }));
        if (!isAdded) resolve(overloaded("the table of tokens is full: revoke those that nobody uses"));
      });
    },
  }),
  route({
    ...COMMON,
    method: "DELETE",
    path: "/v1/tokens/{id}",
    name: "revokeToken",
    destroys: true,
    summary: "Revokes an access token permanently.",
    response: { schema: REVOKED_TOKEN, description: "Revoked." },
    handle({ edge, path }) {
      const id = path.slice(path.lastIndexOf("/") + 1);
      if (takenRefusal(edge, id) === undefined) return new Problem("not-found", `there is no token ${quoted(id)}`);
      const { node } = edge;
      return new Promise((resolve) => node.tokens().revoke(id, (missing) => resolve({ node: node.self, id, missing })));
    },
  }),
];

/** Why no new token can have this id, or undefined if no token has or had it. */
function takenRefusal({ node, access }: Edge, id: string): Problem | undefined {
  if (node.tokens().revokedIds().includes(id)) {
    const detail = `the token ${id} was revoked, and its id can never be used again; choose another id`;
    return new Problem("forbidden", detail);
  }
  if (!access?.tokens.some((token) => token.id === id)) return undefined;
  return new Problem("forbidden", `there is a token ${id} already; revoke it, or choose another id`);
}

function grantsOf(roles: readonly string[]): Grant[] | Problem {
  if (roles.length === 0) return badRequest(`role takes ${ROLES.join(", ")}, or a role for some buckets: write:carts`);
  const grants = roles.map((role) => parseGrant(role) ?? role);
  const unknown = grants.find((grant) => typeof grant === "string");
  if (unknown === undefined) return grants as Grant[];
  return badRequest(`role takes ${ROLES.join(", ")}, such as read or write:carts,sessions, not ${quoted(unknown)}`);
}

function ttlMsOf([text]: readonly string[]): number | undefined | Problem {
  if (text === undefined) return undefined;
  const ttlMs = parseDurationMs(text);
  if (!ttlMs) return badRequest(`ttl takes a duration such as 12h or 720h, not ${quoted(text)}`);
  if (ttlMs <= TTL_MS_MAX) return ttlMs;
  return badRequest(`ttl is at most ${durationText(TTL_MS_MAX)}; leave it out for a token that never expires`);
}
