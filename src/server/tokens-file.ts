/**
 * Access control of a node: reads its tokens file, and reads it again whenever it changes.
 */
import type { SecurityConfig } from "../core/config/cluster.js";
import type { SharedTokens } from "../core/node/node-api.js";
import type { Cancel, Clock, Log, Meter } from "../core/ports.js";
import { readSecret, watchFiles } from "../machine/system/secret-files.js";
import { Access } from "./edge/access.js";
import { parseTokens, type TokenRecord } from "./edge/tokens.js";

interface Ports {
  readonly clock: Clock;
  readonly meter: Meter;
  readonly log: Log;
}

export interface OpenAccess {
  /** The access control, or undefined if requests need no token. */
  readonly access: Access | undefined;
  readonly close: Cancel;
}

/** Throws an error with the remedy if the tokens file cannot be used. */
export function openAccess(
  { tokensFile, anonymous = false }: SecurityConfig,
  shared: SharedTokens,
  { clock, meter, log }: Ports,
): OpenAccess {
  if (tokensFile === undefined) return { access: undefined, close: () => {} };
  const tokens = readTokens(tokensFile);
  const access = new Access({ shared, allowsAnonymous: anonymous, meter, wallMs: () => clock.wallMs() });
  access.setFileTokens(tokens);
  if (anonymous) log.warn("requests without a token are served too, because security.anonymous is true");
  const readAgain = () => {
    try {
      access.setFileTokens(readTokens(tokensFile));
      log.info("the tokens file was read again", { file: tokensFile });
    } catch (error) {
      log.warn(`the former tokens stay valid: ${(error as Error).message}`);
    }
  };
  return { access, close: watchFiles(clock, [tokensFile], readAgain, log) };
}

export function readTokens(path: string): TokenRecord[] {
  try {
    return parseTokens(readSecret(path).toString("utf8"), path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    const create = `\`murmur token create admin --role admin --file ${path}\``;
    const remedy = `copy it from another node, or make the first one: ${create}`;
    throw new Error(`there is no tokens file ${path}; ${remedy}`);
  }
}
