/**
 * The access token that a command presents: of `--token-file`, else of MURMUR_TOKEN. There is no option for the token
 * itself, because every user of a machine can see the words of a command.
 */

import { existsSync } from "node:fs";
import { readSecret } from "../../machine/system/secret-files.js";
import { isLocalUrl } from "../../util/network.js";
import { failure, usage } from "../exit.js";
import { invocation, perInvocation } from "../invocation.js";

const given = perInvocation<{ file?: string; token?: string | undefined }>(() => ({}));

/** The file beside the cluster file from which `murmur backup` takes its token, unless it is given another. */
export const BACKUP_TOKEN_FILE = "backup.token";

/** Takes the token from the file of `--token-file`. This is called before the command runs. */
export function useTokenFile(path: string): void {
  given().file = path;
}

/** Takes the token from this file if it exists, and the user has given no token. */
export function useDefaultTokenFile(path: string): void {
  if (given().file === undefined && presentedToken() === undefined && existsSync(path)) useTokenFile(path);
}

/** The access token of the command, or undefined if it has none. */
export function presentedToken(): string | undefined {
  const own = given();
  own.token ??= own.file === undefined ? invocation().env.MURMUR_TOKEN?.trim() || undefined : tokenIn(own.file);
  return own.token;
}

/** The header with the token, for a request to this address. */
export function tokenHeaders(url: string): { readonly Authorization?: string } {
  const text = presentedToken();
  if (text === undefined) return {};
  if (!url.startsWith("https:") && !isLocalUrl(url)) {
    throw failure(`the token would travel unencrypted to ${url}: use an https:// address`);
  }
  return { Authorization: `Bearer ${text}` };
}

function tokenIn(path: string): string {
  try {
    const text = readSecret(path).toString("utf8").trim();
    if (/^[\x21-\x7e]+$/.test(text)) return text;
  } catch (error) {
    throw usage(`--token-file: ${(error as Error).message}`);
  }
  throw usage(`--token-file: expected a file with one token, as \`murmur token create\` prints it`);
}
