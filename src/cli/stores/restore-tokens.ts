/**
 * The access tokens after `murmur restore`.
 *
 * Tokens are part of a backup, so one that was revoked since would be valid again. Therefore the restored stores get all
 * revocations that this machine can find: in the stores that are here, and in all backups of the folder. Others may be
 * lost with their disks, so the command names the tokens that are valid afterwards.
 */
import { existsSync, readdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { readFile, runsIn } from "../../backup/archive/files.js";
import { withBackup } from "../../backup/backup-entries.js";
import { type Backup, filesOf } from "../../backup/backup-folder.js";
import type { RestoredStore } from "../../backup/restored-store.js";
import type { ClusterConfig } from "../../core/config/cluster.js";
import { idOf, storedTokens, type Tokens, tokensRecord } from "../../core/replica/access-tokens/token-table.js";
import { clusterOf } from "../../server/data-directory.js";
import { grantText, parseToken, type TokenRecord } from "../../server/edge/tokens.js";
import { readTokens } from "../../server/tokens-file.js";
import { visible } from "../output/one-line.js";
import { print, say, shown } from "../output/terminal.js";
import { LOCKED_OUT } from "../token/token.js";

export interface RestoredTokens {
  readonly valid: readonly { readonly id: string; readonly roles: readonly string[] }[];
  /** The tokens that were revoked after the backup, and stay revoked. */
  readonly revoked: readonly string[];
  /** The tokens that were created after the backup. The restored nodes do not have them. */
  readonly lost: readonly string[];
  /** Why files that may have tokens or revocations could not be read. */
  readonly unread: readonly string[];
}

export interface TokenSources {
  readonly config: ClusterConfig;
  /** The value of `--data`. */
  readonly data: string | undefined;
  readonly dir: string;
  readonly backups: readonly Backup[];
  /** The nodes' archives, if they are replayed. */
  readonly nodeFolders: readonly string[];
}

/** Writes the known revocations into the new stores, before these are put in place. */
export function keepRevocations(
  plans: readonly { readonly files: readonly string[]; readonly store: RestoredStore }[],
  { config, data, dir, backups, nodeFolders }: TokenSources,
): RestoredTokens {
  const unread: string[] = [];
  const attempt = <Result>(file: string, read: () => readonly Result[]) => {
    try {
      return read();
    } catch (error) {
      const { message } = error as Error;
      unread.push(message.includes(file) ? message : `${file}: ${message}`);
      return [];
    }
  };
  const tablesIn = (files: readonly string[]) => files.flatMap((file) => attempt(file, () => tableIn(file, config)));
  const present = tablesIn(storesOf(config, [config.data, data ?? config.data]));
  const known = [...present, ...tablesIn(backupFiles(dir, backups))];
  const headers = nodeFolders.flatMap((folder) =>
    attempt(folder, () => [...runsIn(folder).values()])
      .flatMap((files) => files.slice(-1))
      .flatMap((last) => attempt(folder, () => [readFile(folder, last).header])),
  );
  const revoked = new Set([...known, ...headers].flatMap(({ revokedIds }) => revokedIds));
  const restored = plans.map(({ files, store }) => {
    const table = withBackup(files, storedTokens);
    const revokedIds = [...new Set([...revoked, ...table.revokedIds])];
    const lines = table.lines.filter((line) => !revoked.has(idOf(line)));
    if (revokedIds.length > table.revokedIds.length) store.put([tokensRecord({ lines, revokedIds })]);
    return table;
  });
  const { tokensFile } = config.security;
  const inFile = tokensFile === undefined ? [] : attempt(tokensFile, () => readTokens(tokensFile));
  const tokens = new Map([...inFile, ...recordsOf(restored)].map((token) => [token.id, token]));
  const isValid = ({ id, expiresAtMs = Number.POSITIVE_INFINITY }: TokenRecord) =>
    !revoked.has(id) && expiresAtMs > Date.now();
  const lost = recordsOf(present).filter((token) => isValid(token) && !tokens.has(token.id));
  return {
    valid: [...tokens.values()].filter(isValid).map(({ id, grants }) => ({ id, roles: grants.map(grantText) })),
    revoked: [...revoked].filter((id) => restored.some(({ revokedIds }) => !revokedIds.includes(id))).sort(),
    lost: [...new Set(lost.map(({ id }) => id))],
    unread: tokensFile === undefined ? [] : unread,
  };
}

export function sayTokens({ valid, revoked, lost, unread }: RestoredTokens): void {
  if (valid.length + revoked.length + lost.length + unread.length === 0) return;
  const names = valid.map(({ id, roles }) => `${shown(id)} (${roles.map(shown).join(" ")})`);
  print(`\nvalid tokens: ${names.join(", ") || "none"}`);
  for (const reason of unread) say(`tokens and revocations may be missing: ${visible(reason)}`);
  if (revoked.length > 0) say(`revoked since the backup, and still revoked: ${revoked.map(shown).join(", ")}`);
  if (lost.length > 0) say(`created since the backup, and not in the restored data: ${lost.map(shown).join(", ")}`);
  if (valid.length > 0) say("if one of the valid tokens was revoked on disks that are gone: murmur token revoke NAME");
  if (!valid.some(({ roles }) => roles.includes("admin"))) say(`no token of an administrator is left; ${LOCKED_OUT}`);
}

/** The stores of the cluster's nodes in these folders, and those that were moved aside, such as `n1.replaced-TIME`. */
function storesOf({ nodes }: ClusterConfig, folders: readonly string[]): string[] {
  const isOfNode = (name: string) => nodes.some(({ id }) => name === id || name.startsWith(`${id}.`));
  return [...new Set(folders.map((folder) => resolve(folder)))]
    .filter((folder) => existsSync(folder))
    .flatMap((folder) => readdirSync(folder).flatMap((name) => (isOfNode(name) ? join(folder, name, "store.db") : [])))
    .filter((file) => existsSync(file));
}

/** All files of these backups. Each has the whole table of tokens, if that has changed since the backup before it. */
function backupFiles(dir: string, backups: readonly Backup[]): string[] {
  const files = backups.flatMap(({ nodes }) => Object.entries(nodes).flatMap(([id, node]) => filesOf(dir, id, node)));
  return [...new Set(files)].filter((file) => existsSync(file));
}

/**
 * The table of tokens in a store. A store of another cluster gives none, because its tokens may have the same names.
 */
function tableIn(file: string, { cluster }: ClusterConfig): Tokens[] {
  return withBackup([file], (storage) => ((clusterOf(storage) ?? cluster) === cluster ? [storedTokens(storage)] : []));
}

function recordsOf(tables: readonly Tokens[]): TokenRecord[] {
  return tables.flatMap(({ lines }) => lines.flatMap((line) => parseToken(line) ?? []));
}
