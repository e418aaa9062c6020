/**
 * What an export reads: the running cluster (from-cluster.ts), or a backup (from-backup.ts).
 */
import type { Write } from "./exported.js";

/** A place at which the lines so far are written, and from which a later run can go on. */
export interface PageEnd {
  readonly after: string | undefined;
  /** How far the export has come, from 0 to 1. */
  readonly share: number;
}

export interface ExportSource {
  readonly cluster: string;
  /** The times of the nodes' backups, if a backup is read. */
  readonly backup?: string;
  /** The instant that `--as-of` has named. */
  readonly asOf?: string | undefined;
  readonly type: string;
  /** The bucket's content behind the `after` of a page's end, or all of it. */
  read(after: string | undefined): AsyncIterable<Write | PageEnd>;
  /** Tells the user what else there is to know about a finished export of so many records. */
  sayFindings(records: number): Promise<void> | void;
  /** Prints the commands that give the bucket its settings again. */
  saySettings(records: number): Promise<void> | void;
  close?(): void;
}
