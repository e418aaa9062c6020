/**
 * One Yjs document in two buckets: `recent` takes updates as siblings, and `folded` has all before them (yjs-head.ts).
 *
 *     write   a put without a context, so that it replaces nothing. It is repeated freely: an update may come twice
 *     join    many siblings are replaced by their merge
 *     fold    large siblings are applied to the head, by compare-and-set. Only then a marker replaces them
 *     read    `recent` first, then the head: updates move only in that direction, so none is missed
 *
 * Each sibling begins with a marker: the generation of the head that has what the sibling has replaced. Who dies between
 * two steps leaves duplicates, never gaps. Both buckets have the name as key, so the same nodes own both parts, and their
 * backups fit together.
 *
 * A fold blocks the document's server while it runs.
 */
import { performance } from "node:perf_hooks";
import * as Y from "yjs";
import { asBuffer } from "../../util/bytes.js";
import type { Bucket } from "../client.js";
import { MurmurError } from "../errors.js";
import { backOff, CALL, retryInOutage } from "./retry.js";
import { deleteHead, deletePieces, foreignValue, type Head, readHead, writeHead } from "./yjs-head.js";
import { deleteHistoryNote, hasDeletedContent, isHistoryNoted, noteHistory } from "./yjs-history.js";
import { applyAll, merged, NOTHING, withoutFaults } from "./yjs-updates.js";

/** Siblings are joined from this number on. It stays well below `siblingsWarn`, also while several servers write. */
const JOINED_SIBLINGS_MIN = 12;
/** Each put moves all siblings between their replicas, and each fold the whole document: larger ones fold later. */
const FOLD_BYTES_MIN = 16 * 1024;
const FOLD_BYTES_MAX = 128 * 1024;
const FOLD_SHARE = 1 / 64;
/** How long an update is tried before its caller gets the error. */
const WRITE_MS_MAX = 10_000;
/** So many writers may fill the key again before a write gets in. More refusals mean that the limits are too low. */
const REFUSALS_MAX = 20;

const FORMAT = 1;
const MARKER_BYTES = 6;

interface LogDeps {
  readonly recent: Bucket;
  readonly folded: Bucket;
  checkBuckets(): Promise<void>;
  /** Whether this writer wants deleted content to be kept. */
  keepsHistory(): boolean;
  onStored(): void;
  /** A faulty update was left out, or a join or fold has failed, which a later write tries again. */
  onError(error: Error): void;
}

interface Recent {
  readonly marker: number;
  readonly updates: readonly Uint8Array[];
  readonly context: string;
}

export interface Read {
  /** The updates that are new to the reader. */
  readonly updates: readonly Uint8Array[];
  /** What the store had, so that the next read can leave it out. */
  readonly seen: Pick<Recent, "marker" | "updates">;
}

export class UpdateLog {
  private hasNotedHistory = false;
  /** Updates that wait for the running put, and the promise of the put that they will share. */
  private waiting: { readonly updates: Uint8Array[]; readonly stored: Promise<void> } | undefined;
  private lastWrite: Promise<unknown> = Promise.resolve();
  /** The siblings of the last read, and the puts since. At first they are unknown: some servers never write twice. */
  private siblings = Number.POSITIVE_INFINITY;
  private foldBytes = FOLD_BYTES_MIN;
  private compacting: Promise<void> | undefined;

  constructor(
    private readonly name: string,
    private readonly deps: LogDeps,
  ) {}

  /** Resolves when the update is stored. */
  append(update: Uint8Array): Promise<void> {
    if (this.waiting === undefined) {
      const updates: Uint8Array[] = [];
      const stored = this.lastWrite.then(() => {
        this.waiting = undefined;
        return this.write(merged(updates));
      });
      this.lastWrite = stored.catch(() => {});
      this.waiting = { updates, stored };
    }
    this.waiting.updates.push(update);
    return this.waiting.stored;
  }

  /** Resolves when no write, join or fold is under way. */
  async settled(): Promise<void> {
    await this.lastWrite;
    await this.compacting?.catch(() => {});
  }

  /** The updates of the document, without those that an earlier read has `seen`. */
  async read(seen?: Read["seen"]): Promise<Read> {
    const recent = await this.readRecent();
    if (recent.marker === seen?.marker) {
      const isNew = (update: Uint8Array) => !seen.updates.some((each) => Buffer.compare(each, update) === 0);
      return { updates: this.sound(recent.updates.filter(isNew)), seen: recent };
    }
    const { generation, update } = await this.wholeHead(recent);
    // Its writer may have died before the marker. Without one, those who have the document open would not read this head.
    if (seen === undefined && generation > recent.marker) await this.put(generation, NOTHING).catch(() => {});
    return { updates: this.sound(update === undefined ? recent.updates : [update, ...recent.updates]), seen: recent };
  }

  /** Tells all writers to keep the history, if this one keeps it. That must come before its first update. */
  async noteHistory(): Promise<void> {
    if (this.hasNotedHistory || !this.deps.keepsHistory()) return;
    await this.deps.checkBuckets();
    await noteHistory(this.deps.folded, this.name);
    this.hasNotedHistory = true;
  }

  /** Whether deleted content must be kept, because this writer wants it or another one has noted it. */
  async isHistoryWanted(): Promise<boolean> {
    return this.deps.keepsHistory() || (await isHistoryNoted(this.deps.folded, this.name));
  }

  /** Stores the first content, unless there is some. Of several servers that try it at once, one succeeds. */
  async seed(update: Uint8Array): Promise<void> {
    await writeHead(this.deps.folded, this.name, { generation: 1, version: undefined, update });
  }

  async acceptLoss(): Promise<void> {
    for (let isDone = false; !isDone;) {
      const recent = await this.readRecent();
      const head = await readHead(this.deps.folded, this.name);
      if (lossOf(recent, head) === undefined) return;
      isDone = await this.fold(recent, head);
    }
  }

  /** The marker goes first, so that it is never ahead of the head. */
  async delete(): Promise<void> {
    await this.settled();
    await this.deps.checkBuckets();
    await this.deps.recent.delete(this.name, CALL);
    await deleteHistoryNote(this.deps.folded, this.name);
    this.hasNotedHistory = false;
    await deleteHead(this.deps.folded, this.name);
  }

  private async write(update: Uint8Array): Promise<void> {
    const endMs = performance.now() + WRITE_MS_MAX;
    const hasTime = () => performance.now() < endMs;
    const attempt = async () => {
      await this.noteHistory();
      await (update.length > FOLD_BYTES_MIN ? this.writeLarge(update) : this.writeSmall(update));
    };
    await retryInOutage(attempt, hasTime);
    this.deps.onStored();
    if (++this.siblings >= JOINED_SIBLINGS_MIN) this.compact().catch(this.deps.onError);
  }

  private async writeSmall(update: Uint8Array): Promise<void> {
    await this.deps.checkBuckets();
    for (let refusals = 0; ; refusals++) {
      try {
        return await this.put(0, update);
      } catch (error) {
        const { code } = error as MurmurError;
        if ((code !== "too-many-siblings" && code !== "too-large") || refusals === REFUSALS_MAX) throw error;
        await backOff(refusals);
        await this.compact(true);
      }
    }
  }

  private async writeLarge(update: Uint8Array): Promise<void> {
    for (let races = 0; ; races++) {
      const recent = await this.readRecent();
      if (await this.fold(recent, await this.wholeHead(recent), update)) return;
      await backOff(races);
    }
  }

  /** Joins or folds the siblings, if they are many or large, or the key `isFull`. */
  private compact(isFull = false): Promise<void> {
    const run = async () => {
      const recent = await this.readRecent();
      if (recent.updates.length < (isFull ? 2 : JOINED_SIBLINGS_MIN)) return;
      const joined = merged(this.sound(recent.updates));
      this.siblings -= recent.updates.length - 1;
      if (joined.length < this.foldBytes) await this.put(recent.marker, joined, recent.context);
      else await this.fold(recent, await this.wholeHead(recent));
    };
    this.compacting ??= run().finally(() => {
      this.compacting = undefined;
    });
    return this.compacting;
  }

  /** Folds the siblings into the head. Returns false if somebody else was faster. */
  private async fold(recent: Recent, head: Head, large: Uint8Array = NOTHING): Promise<boolean> {
    const { folded, onError } = this.deps;
    // The note is read after the updates, so it is seen if one of them comes from a writer that keeps the history.
    const isHistoryWanted = await this.isHistoryWanted();
    const doc = new Y.Doc({ gc: false });
    applyAll(doc, this.sound([head.update ?? NOTHING]), { onError });
    doc.gc = !isHistoryWanted && !hasDeletedContent(doc);
    applyAll(doc, this.sound([...recent.updates, large]), { onError });
    const generation = Math.max(head.generation, recent.marker) + 1;
    const next = { generation, version: head.version, update: Y.encodeStateAsUpdate(doc) };
    if (!(await writeHead(folded, this.name, next))) return false;
    await this.put(generation, NOTHING, recent.context);
    await deletePieces(folded, this.name, generation).catch(onError);
    return true;
  }

  private sound(updates: readonly Uint8Array[]): Uint8Array[] {
    return updates.map((update) => withoutFaults(update, this.deps.onError));
  }

  private async put(marker: number, update: Uint8Array, context?: string): Promise<void> {
    const value = Buffer.allocUnsafe(1 + MARKER_BYTES + update.length);
    value.set(update, value.writeUIntBE(marker, value.writeUInt8(FORMAT), MARKER_BYTES));
    await this.deps.recent.put(this.name, value, { ...CALL, context });
  }

  private async readRecent(): Promise<Recent> {
    const { recent, checkBuckets } = this.deps;
    await checkBuckets();
    const { values, context } = await recent.get(this.name, { ...CALL, merge: "never" });
    const siblings = values.map((value) => {
      if (value instanceof Uint8Array && value[0] === FORMAT && value.length > MARKER_BYTES) return asBuffer(value);
      throw foreignValue(recent.name);
    });
    this.siblings = siblings.length;
    const marker = Math.max(0, ...siblings.map((value) => value.readUIntBE(1, MARKER_BYTES)));
    return { marker, updates: siblings.map((value) => value.subarray(1 + MARKER_BYTES)), context };
  }

  /** The head, read after `recent`. Rejects if it lacks what the marker says it has. */
  private async wholeHead(recent: Recent): Promise<Head> {
    const head = await readHead(this.deps.folded, this.name);
    const loss = lossOf(recent, head);
    if (loss !== undefined) throw this.incomplete(loss);
    this.foldBytes = Math.max(FOLD_BYTES_MIN, Math.min(FOLD_BYTES_MAX, (head.update?.length ?? 0) * FOLD_SHARE));
    return head;
  }

  private incomplete(why: string): MurmurError {
    const detail =
      `${JSON.stringify(this.name)} is not whole in the bucket ${this.deps.folded.name}: ${why}. ` +
      "Restore other backups, or go on with what is left: `acceptLoss(name)` of YjsStore";
    return new MurmurError({ code: "incomplete-document", detail });
  }
}

/** What the head lacks. Undefined: the document is whole. */
function lossOf({ marker }: Recent, { generation, update }: Head): string | undefined {
  if (generation < marker) return `it was folded ${marker} times, but the fold that is stored is number ${generation}`;
  return generation > 0 && update === undefined ? "a piece of it is missing" : undefined;
}
