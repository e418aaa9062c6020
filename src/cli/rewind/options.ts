/**
 * The options of `murmur bucket rewind`, and the command that gives them again.
 */
import { checkBucket } from "../arguments.js";
import type { ClusterOptions } from "../connection/cluster.js";
import { usage } from "../exit.js";
import { commandLine } from "../output/terminal.js";
import type { AsOfOptions } from "../stores/as-of.js";
import type { InconsistentOptions } from "../stores/inconsistent.js";

/** The options that choose what the bucket goes back to. */
export interface PastOptions extends AsOfOptions, InconsistentOptions {
  readonly fromBackup?: readonly string[] | undefined;
  readonly at?: string | undefined;
  readonly until?: string | undefined;
  readonly revert?: string | undefined;
  readonly force?: boolean | undefined;
}

export interface RewindOptions extends ClusterOptions, PastOptions {
  readonly into?: string | undefined;
  readonly prefix?: string | undefined;
  readonly resume?: boolean | undefined;
  readonly writersStopped?: boolean | undefined;
  readonly dryRun?: boolean;
  readonly undo: boolean;
  readonly yes?: boolean;
  readonly consistency?: string | undefined;
  readonly tokenFile?: string | undefined;
  readonly ca?: string | undefined;
}

/** The name of a table may be longer than that of a bucket. */
const TABLE_NAME = /^[\w.-]{3,255}$/;

export function checkOptions(name: string, options: RewindOptions): void {
  const { fromBackup, asOf, until, revert, into, prefix, resume } = options;
  for (const each of [name, into ?? name]) if (!TABLE_NAME.test(each)) checkBucket(each);
  if (prefix === "") throw usage("--prefix is empty, and all keys would be rewound: leave it out if you mean that");
  if (fromBackup === undefined && asOf === undefined)
    throw usage("name the time with --as-of TIME, or a folder of backups with --from-backup DIR");
  if (options.source !== undefined && asOf === undefined) throw usage("--source goes with --as-of TIME");

  const option = until !== undefined ? "--until" : revert !== undefined ? "--revert" : undefined;
  if (option === undefined && resume) throw usage("--resume goes with --until; any other rewind is simply run again");
  if (option !== undefined && asOf === undefined) throw usage(`${option} goes with --as-of TIME`);
  if (option !== undefined && into !== undefined)
    throw usage(`${option} corrects the bucket itself, and --into makes a whole copy: leave out one of them`);
}

/** The command asks its question again, so it has no `--yes`. */
export function rewindCommand(name: string, options: RewindOptions): string {
  const { fromBackup, asOf, at, until, revert, into, force, resume, undo, archive, source } = options;
  const { writersStopped, allowInconsistent, prefix, consistency, config, node, tokenFile, ca } = options;
  const past = { "from-backup": fromBackup, "as-of": asOf, at, until, revert };
  const others = { archive, source, prefix, consistency, config, node, "token-file": tokenFile, ca };
  const risks = { force, "allow-inconsistent": allowInconsistent };
  const flags = { ...risks, resume, "writers-stopped": writersStopped, "no-undo": !undo };
  return commandLine("bucket rewind", [name], { ...past, into, ...flags, ...others });
}
