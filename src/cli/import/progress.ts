/**
 * The progress of an import, and its checkpoint. Records are settled in any order, so a
 * later run may skip only the beginning of the file up to the first record without a result.
 */

import { readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tryParseJson } from "../../util/exact-json.js";
import { append } from "../../util/long-lists.js";
import { usage } from "../exit.js";
import type { Batch, Rejected } from "./batches.js";

/** Identifies an import: `--resume` refuses the checkpoint of any other one. */
export interface ImportIdentity {
  readonly cluster: string;
  readonly bucket: string;
  readonly keyField: string;
  /** The other options that say what a record becomes. Checkpoints of earlier releases do not have them. */
  readonly shape: string;
  readonly fileBytes: number;
  readonly fileChangedMs: number;
}

export interface Progress {
  /** Where the first record without a result begins. In a JSON array `line` is the number of the item. */
  readonly place: { readonly line: number };
  /** How many records are stored. */
  readonly records: number;
  readonly failed: number;
}

/** The progress of an earlier run. */
export interface Checkpoint extends Progress {
  /** The beginning of the import's idempotency keys, the same in all its runs. */
  readonly name: string;
  /**
   * The most records in a batch. Batches must stay the same, because the idempotency key of a sum depends on its batch.
   */
  readonly batch?: number;
  /** The most records in a window that is sorted. Without it the batches follow the file, as in earlier releases. */
  readonly window?: number | undefined;
  /** The length of the file of rejected records at that time. */
  readonly rejectedBytes?: number;
  /** Why the import must not add to counters without `--add`. */
  readonly doubt?: string | undefined;
}

/** The beginning of the file in which every record has a result: `stored` or `failed`. */
export class ImportProgress implements Progress {
  place: { readonly line: number };
  records: number;
  failed: number;
  /** The batches that were sent and are not counted yet, in the order of the file. */
  private readonly sent: { readonly batch: Batch; rejected?: readonly Rejected[] }[] = [];
  /** The results of the present window so far. They count only when the window is complete. */
  private window = { stored: 0, rejected: [] as Rejected[] };

  /** `onRejected` gets the rejected records in the order of the file. */
  constructor(
    from: Progress,
    private readonly onRejected: (rejected: Rejected) => void,
  ) {
    this.place = from.place;
    this.records = from.records;
    this.failed = from.failed;
  }

  /** How many records are stored, with those of the present window. */
  get stored(): number {
    return this.records + this.window.stored;
  }

  /** The stored and the failed records, with those of the present window. */
  get counts(): Pick<Progress, "records" | "failed"> {
    return { records: this.stored, failed: this.failed + this.window.rejected.length };
  }

  /** How many records were sent from the first batch without a result on. */
  get ahead(): number {
    return this.sent.reduce((sum, { batch }) => sum + batch.records, 0);
  }

  /** Adds the next batch of the file. Call the returned function once, with the records that were rejected. */
  begin(batch: Batch): (rejected: readonly Rejected[]) => void {
    const entry: (typeof this.sent)[number] = { batch };
    this.sent.push(entry);
    return (rejected) => {
      entry.rejected = rejected;
      this.advance();
    };
  }

  private advance(): void {
    for (let head = this.sent[0]; head?.rejected !== undefined; head = this.sent[0]) {
      const { batch, rejected } = head;
      this.sent.shift();
      this.window.stored += batch.records - rejected.length;
      append(this.window.rejected, rejected);
      if (batch.next !== undefined) this.closeWindow(batch.next);
    }
  }

  private closeWindow(next: number): void {
    const { stored, rejected } = this.window;
    this.window = { stored: 0, rejected: [] };
    this.place = { line: next };
    this.records += stored;
    this.failed += rejected.length;
    for (const each of rejected.sort((a, b) => a.place - b.place)) this.onRejected(each);
  }
}

/** Writes a new file and renames it, so that a crash leaves either the old checkpoint or the new one. */
export function saveCheckpoint(path: string, identity: ImportIdentity, checkpoint: Checkpoint): void {
  const newPath = `${path}.new`;
  writeFileSync(newPath, `${JSON.stringify({ ...identity, ...checkpoint })}\n`, { flush: true });
  renameSync(newPath, path);
}

export function canSaveCheckpoint(path: string): boolean {
  try {
    writeFileSync(`${path}.new`, "");
    rmSync(`${path}.new`);
    return true;
  } catch {
    return false;
  }
}

export function checkpointAgeMs(path: string): number {
  return Date.now() - statSync(path).mtimeMs;
}

export function removeCheckpoint(path: string): void {
  rmSync(path, { force: true });
}

/** A new import would repeat the records of an earlier run, and its checkpoint would replace any other file. */
export function expectNoCheckpoint(path: string): void {
  const found = statSync(path, { throwIfNoEntry: false });
  if (found === undefined || (found.isFile() && found.size === 0)) return;
  const isOwn = found.isFile() && found.size <= CHECKPOINT_BYTES_MAX;
  if (isOwn && parseCheckpoint(readFileSync(path, "utf8"))?.place !== undefined) {
    throw usage(
      `an earlier import has left the checkpoint ${path}: add --resume to continue it, or delete that file to store all records again`,
    );
  }
  throw usage(`--state: ${path} exists and is not a checkpoint; choose another file`);
}

const CHECKPOINT_BYTES_MAX = 65_536;

/** The checkpoint of an earlier run of this import, or undefined. */
export function loadCheckpoint(path: string, identity: ImportIdentity): Checkpoint | undefined {
  let text: string;
  try {
    text = readFileSync(path, "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw usage(`${path}: ${(error as Error).message}`);
  }
  const saved = parseCheckpoint(text);
  for (const [name, value] of Object.entries(identity)) {
    if (saved?.[name as keyof ImportIdentity] === value || (name === "shape" && saved?.shape === undefined)) continue;
    throw usage(
      `${path} is not a checkpoint of this import (${MISMATCHES[name as keyof ImportIdentity]}); to start again, delete it and leave out --resume`,
    );
  }
  return saved;
}

const MISMATCHES: Readonly<Record<keyof ImportIdentity, string>> = {
  cluster: "it belongs to another cluster",
  bucket: "it is for another bucket",
  keyField: "it has another --key",
  shape:
    "it has another --from, --key-separator, --sort, --pad-sort, --value, --columns, --header-line, --encoding, --types, --decimal, --null, --skip, --nest or --ttl",
  fileBytes: "the file has changed since then",
  fileChangedMs: "the file has changed since then",
};

function parseCheckpoint(text: string): (ImportIdentity & Checkpoint) | undefined {
  return tryParseJson(text) as (ImportIdentity & Checkpoint) | undefined;
}
