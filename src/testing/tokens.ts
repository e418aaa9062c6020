/**
 * The access tokens of a test cluster.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { hashOfToken, isTokenId, newToken, parseGrant, ROLES, tokenLine } from "../server/edge/tokens.js";

/** Roles by the name of their token, such as `{ shop: ['read', 'write:carts'] }`. */
export type TokenRoles = Readonly<Record<string, readonly string[]>>;

/** The name of the token with which the test cluster checks its own nodes, and changes its members. */
export const OWN_TOKEN = "murmurdb-testing";

/** Writes a tokens file into `folder`. Returns its path, and the tokens by name. */
export function writeTokens(folder: string, roles: TokenRoles): { file: string; tokens: Record<string, string> } {
  const tokens: Record<string, string> = {};
  const lines = Object.entries({ ...roles, [OWN_TOKEN]: ["admin"] }).map(([id, list]) => {
    const grants = Array.isArray(list) ? list.flatMap((role) => parseGrant(String(role)) ?? []) : [];
    if (!isTokenId(id) || grants.length === 0 || grants.length !== list.length) {
      throw new TypeError(`tokens.${id}: expected roles such as ['read', 'write:carts'], of ${ROLES.join(", ")}`);
    }
    const token = newToken();
    tokens[id] = token;
    return tokenLine({ id, hash: hashOfToken(token), grants });
  });
  const file = join(folder, "tokens");
  writeFileSync(file, `${lines.join("\n")}\n`, { mode: 0o600 });
  return { file, tokens };
}
