/**
 * The output of an export: stdout or a file. The file gets its name when it is complete. Until then, the data are in
 * `FILE.unfinished`, and `FILE.murmur-export` has the progress, with which `--resume` continues.
 */

import { once } from "node:events";
import {
  closeSync,
  fsyncSync,
  ftruncateSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { gzipSync } from "node:zlib";
import { PRIVATE_FILE } from "../../machine/system/private-paths.js";
import { usage } from "../exit.js";
import { invocation } from "../invocation.js";
import { say, shellWord } from "../output/terminal.js";
import { keepOutputPrivate } from "../setup/private-files.js";

/** What must be the same when an export is resumed. */
export interface ExportIdentity {
  readonly cluster: string;
  readonly bucket: string;
  readonly format: string;
  readonly columns?: string | undefined;
  /** The value of `--to`. */
  readonly reader?: string | undefined;
  /** The times of the nodes' backups, or undefined if the running cluster is read. */
  readonly backup?: string | undefined;
}

export interface ExportProgress {
  /** The position from which the export continues (position.ts); undefined: from the beginning. */
  readonly after: string | undefined;
  readonly records: number;
}

export interface Output {
  readonly begin: ExportProgress;
  /** Adds the text of a page. `progress`: where an export continues after it. */
  write(text: string, progress: ExportProgress): Promise<void>;
  /** Called when all pages are written. */
  finish(): void;
  /** Tells the user how to continue after a failure. */
  resumeHint(): string | undefined;
}

export class Stdout implements Output {
  private last: string | undefined;

  constructor(readonly begin: ExportProgress) {
    keepOutputPrivate();
  }

  async write(text: string, { after }: ExportProgress): Promise<void> {
    if (text !== "" && !invocation().stdout.write(text)) await once(invocation().stdout, "drain");
    this.last = after;
  }

  finish(): void {}

  resumeHint(): string | undefined {
    return this.last === undefined ? undefined : `--after ${shellWord(this.last)} gives the rest`;
  }
}

export class OutputFile implements Output {
  readonly begin: ExportProgress;
  private readonly file: number;
  private bytes = 0;
  private last: string | undefined;
  private readonly unfinished: string;
  private readonly state: string;

  constructor(
    private readonly path: string,
    private readonly identity: ExportIdentity,
    isResumed: boolean,
  ) {
    this.unfinished = `${path}.unfinished`;
    this.state = `${path}.murmur-export`;
    const found = isResumed ? this.load() : undefined;
    if (isResumed && found === undefined) say(`no earlier run to resume (${this.state}): starting from the first key`);
    try {
      // A file that was left would keep its own mode.
      if (found === undefined) rmSync(this.unfinished, { force: true });
      this.file = openSync(this.unfinished, found === undefined ? "w" : "r+", PRIVATE_FILE);
    } catch (error) {
      throw usage(`--output: ${(error as Error).message}`);
    }
    this.bytes = found?.bytes ?? 0;
    ftruncateSync(this.file, this.bytes);
    this.begin = found ?? { after: undefined, records: 0 };
    this.last = this.begin.after;
  }

  async write(text: string, progress: ExportProgress): Promise<void> {
    // Each page is compressed alone. Several gzip parts in a row are one valid file.
    const bytes = this.path.endsWith(".gz") ? gzipSync(text) : Buffer.from(text);
    for (let written = 0; written < bytes.length;) {
      written += writeSync(this.file, bytes, written, bytes.length - written, this.bytes + written);
    }
    this.bytes += bytes.length;
    const state = { ...this.identity, ...progress, bytes: this.bytes };
    writeFileSync(`${this.state}.new`, `${JSON.stringify(state)}\n`, { mode: PRIVATE_FILE });
    renameSync(`${this.state}.new`, this.state);
    this.last = progress.after;
  }

  finish(): void {
    fsyncSync(this.file);
    closeSync(this.file);
    renameSync(this.unfinished, this.path);
    rmSync(this.state, { force: true });
  }

  resumeHint(): string | undefined {
    return this.last === undefined ? undefined : "the same command with --resume goes on";
  }

  private load(): (ExportProgress & { readonly bytes: number }) | undefined {
    let text: string;
    try {
      text = readFileSync(this.state, "utf8");
    } catch {
      return undefined;
    }
    const found = JSON.parse(text) as ExportIdentity & ExportProgress & { readonly bytes: number };
    const other = Object.entries(this.identity).find(([name, value]) => found[name as keyof ExportIdentity] !== value);
    // Before the first page there is no place to continue from: the export begins again, and so does its file.
    if (other === undefined) return found.after === undefined ? undefined : found;
    throw usage(`${this.state} is of an export with another ${other[0]}; start again without --resume`);
  }
}
