/**
 * `murmur token create | list | revoke`: the access tokens of a running cluster, or with `--file` the first tokens in a
 * tokens file, which needs no running cluster.
 */
import { appendFileSync, existsSync } from "node:fs";
import type { TokensReport } from "../../api/reports/reports.js";
import { readSecret } from "../../machine/system/secret-files.js";
import {
  type Grant,
  hashOfToken,
  isTokenId,
  newToken,
  parseGrant,
  parseTokens,
  ROLES,
  tokenLine,
} from "../../server/edge/tokens.js";
import { parseDurationMs } from "../../util/text.js";
import { askJson, type ClusterOptions, openCluster } from "../connection/cluster.js";
import { CommandFailure, EXIT, type ExitCode, usage } from "../exit.js";
import { paint, print, printJson, say, shown, table } from "../output/terminal.js";
import { keepOutputPrivate } from "../setup/private-files.js";

interface CreateOptions extends ClusterOptions {
  readonly role: readonly string[];
  readonly ttl?: string;
  readonly file?: string;
}

interface Changed {
  readonly id: string;
  /** The nodes that have not stored the change yet. */
  readonly missing: readonly string[];
}

export async function createToken(id: string, options: CreateOptions): Promise<ExitCode> {
  const { role, ttl, file } = options;
  if (!isTokenId(id)) throw usage(`a token's name is 1 to 64 of A-Z a-z 0-9 _ . -, not ${JSON.stringify(id)}`);
  const grants = role.map(grantOf);
  const ttlMs = ttl === undefined ? undefined : parseDurationMs(ttl);
  if (ttl !== undefined && !ttlMs) throw usage(`--ttl: expected a duration such as 12h or 720h, found ${ttl}`);
  keepOutputPrivate();
  if (file !== undefined) {
    const token = addTo(file, id, grants, ttlMs);
    if (options.json) printJson({ id, roles: role, token, file });
    else print(token);
    say(`added ${id} to ${shown(file)}; keep the token, it is not shown again`);
    return EXIT.ok;
  }
  const query = new URLSearchParams({ id, ...(ttl === undefined ? {} : { ttl }) });
  for (const each of role) query.append("role", each);
  const cluster = await openCluster(options);
  const created = await askJson<Changed & { readonly token: string }>(cluster, {
    method: "POST",
    path: `/v1/tokens?${query}`,
  });
  if (options.json) printJson(created);
  else print(created.token);
  say(`created ${id}; keep the token, it is not shown again`);
  sayMissing(created);
  return EXIT.ok;
}

/** Advice for an operator who has no admin token left, but can write the tokens file. It needs no restart. */
export const LOCKED_OUT =
  "`murmur token create NEW-NAME --role admin --file FILE` adds one to the nodes' security.tokensFile, which they read again by themselves";

export async function revokeToken(
  id: string,
  options: ClusterOptions & { readonly force?: boolean },
): Promise<ExitCode> {
  const cluster = await openCluster(options);
  const { tokens } = await askJson<TokensReport>(cluster, "/v1/tokens");
  const admins = tokens.filter(({ roles, expiresAt }) => {
    return roles.includes("admin") && (expiresAt === undefined || Date.parse(expiresAt) > Date.now());
  });
  const others = admins.filter((token) => token.id !== id);
  const isLast = admins.length > 0 && others.length === 0;
  if (isLast && !options.force) {
    const remedy = "first `murmur token create NAME --role admin`, or revoke it with --force";
    const sentence = `${shown(id)} is the last token of an administrator, and nobody could create or revoke tokens without it: ${remedy}`;
    throw new CommandFailure(EXIT.failure, sentence, { code: "last-admin", id });
  }
  const path = `/v1/tokens/${encodeURIComponent(id)}`;
  const revoked = await askJson<Changed>(cluster, { method: "DELETE", path, isRepeatable: true });
  if (options.json) printJson(revoked);
  else print(`revoked ${shown(id)}; no token can have this name again`);
  sayMissing(revoked);
  const ends = others.map(({ expiresAt }) => expiresAt);
  if (isLast) say(`no token of an administrator is left; ${LOCKED_OUT}`);
  else if (others.length < admins.length && !ends.includes(undefined)) {
    say(`the last token of an administrator now expires at ${ends.sort().at(-1)}`);
  }
  return EXIT.ok;
}

export async function listTokens(options: ClusterOptions): Promise<ExitCode> {
  const report = await askJson<TokensReport>(await openCluster(options), "/v1/tokens");
  if (options.json) {
    printJson(report);
    return EXIT.ok;
  }
  const heads = ["token", "roles", "expires", "from"].map((head) => paint("bold", head));
  const rows = report.tokens.map(({ id, roles, expiresAt, source }) => {
    return [shown(id), roles.map(shown).join(" "), expiresAt ?? "never", source === "file" ? "tokens file" : "cluster"];
  });
  if (rows.length > 0) print(table([heads, ...rows]));
  else say("there are no tokens");
  if (report.revoked.length > 0) say(`revoked: ${report.revoked.map(shown).join(", ")}`);
  return EXIT.ok;
}

function sayMissing({ missing }: Changed): void {
  for (const node of missing)
    say(`${shown(node)} has not stored this: it is down, or its disk is full. It gets it from the others later`);
}

function grantOf(role: string): Grant {
  const grant = parseGrant(role);
  if (grant !== undefined) return grant;
  throw usage(`--role: expected ${ROLES.join(", ")}, or a role for some buckets such as write:carts, found ${role}`);
}

/** Adds a line to a tokens file. Returns the new token. */
function addTo(file: string, id: string, grants: readonly Grant[], ttlMs: number | undefined): string {
  const text = readTokensFile(file);
  if (parseTokens(text, file).some((token) => token.id === id)) {
    throw usage(`${file} has a token ${id} already; choose another name, or delete its line unless it was revoked`);
  }
  const token = newToken();
  const expiresAtMs = ttlMs === undefined ? undefined : Date.now() + ttlMs;
  const line = tokenLine({ id, hash: hashOfToken(token), grants, expiresAtMs });
  appendFileSync(file, `${text === "" || text.endsWith("\n") ? "" : "\n"}${line}\n`, { mode: 0o600 });
  return token;
}

function readTokensFile(file: string): string {
  if (!existsSync(file)) return "";
  try {
    return readSecret(file).toString("utf8");
  } catch (error) {
    throw usage(`--file: ${(error as Error).message}`);
  }
}
