/**
 * `murmur upgrade-store`: folds the redo logs of stopped nodes, and copies their stores into the newest format.
 */
import { join } from "node:path";
import { DiskBroken, StorageOpenError } from "../../machine/storage/errors.js";
import { type Upgraded, upgradeStore } from "../../machine/storage/upgrade.js";
import { EXIT, type ExitCode } from "../exit.js";
import { grouped, print, printJson, say, sayFailure } from "../output/terminal.js";
import { nodesHere, type StoreOptions } from "./backup.js";

const MIB = 1024 * 1024;

export function upgradeStores(ids: readonly string[], options: StoreOptions): ExitCode {
  const { config, nodes } = nodesHere(ids, options);
  const done: object[] = [];
  for (const node of nodes) {
    try {
      const tell = (sentence: string) => say(`${node}: ${sentence}`);
      const upgraded = upgradeStore(join(options.data ?? config.data, node), { info: tell, warn: tell });
      done.push({ node, ...upgraded });
      if (!options.json) print(`${node} ${inWords(upgraded)}`);
    } catch (error) {
      if (!(error instanceof StorageOpenError || error instanceof DiskBroken)) throw error;
      sayFailure(`${node} is not upgraded: ${error.message}`);
    }
  }
  const ok = done.length === nodes.length;
  if (options.json) printJson({ ok, nodes: done });
  return ok ? EXIT.ok : EXIT.failure;
}

function inWords({ isCopied, isLogFolded, format, formatBefore, bytesBefore, bytes }: Upgraded): string {
  if (!isCopied && isLogFolded) return `has format ${format}, and no longer needs its redo log`;
  if (!isCopied) return `has format ${format} already`;
  const size = (count: number) => `${grouped(Math.ceil(count / MIB))} MiB`;
  if (format === formatBefore)
    return `keeps format ${format}, and has the tables of a new store now, ${size(bytes)}; it had ${size(bytesBefore)}`;
  return `has format ${format} now, ${size(bytes)}; it had format ${formatBefore}, ${size(bytesBefore)}`;
}
