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
 */
import * as Y from "yjs";
import { asBuffer } from "../../util/bytes.js";
import type { Bucket } from "../client.js";
import { MurmurError } from "../errors.js";
import { backOff, CALL, patiently } from "./retry.js";
import { deleteHead, deletePieces, foreignValue, type Head, readHead, writeHead } from "./yjs-head.js";

/** Well below `siblingsWarn`, also while several servers write. */
const JOINED_SIBLINGS_MIN = 12;
/** Each put moves all siblings between their owners, and each fold the whole document: larger ones fold later. */
const FOLD_BYTES_MIN = 16 * 1024;
const FOLD_BYTES_MAX = 128 * 1024;
const FOLD_SHARE = 1 / 64;
/** `Y.mergeUpdates` takes a time that grows with the square of their number. */
const MERGED_UPDATES_MAX = 32;
/** How long an update is tried before its caller gets the error. */
const WRITE_MS_MAX = 10_000;
/** So many writers may fill the key again before one has its turn. More refusals mean that the limits are too low. */
const REFUSALS_MAX = 20;

const FORMAT = 1;
const MARKER_BYTES = 6;
const NOTHING = Uint8Array.of(0, 0);

interface LogParts {
  readonly recent: Bucket;
  readonly folded: Bucket;
  checkBuckets(): Promise<void>;
  onStored(): void;
  /** A join or fold has failed. Nothing is lost, and a later write tries again. */
  onError(error: Error): void;
}

interface Recent {
  readonly marker: number;
  readonly updates: readonly Uint8Array[];
  readonly context: string;
}

export class UpdateLog {
  /** Whether a fold drops deleted content. */
  gc = true;
  /** Updates that wait for the running put, and the promise of the put that they will share. */
  private waiting: { readonly updates: Uint8Array[]; readonly stored: Promise<void> } | undefined;
  private lastWrite: Promise<unknown> = Promise.resolve();
  /** Those of the last read, and the puts since. At first unknown: some servers never write twice. */
  private siblings = Number.POSITIVE_INFINITY;
  private foldBytes = FOLD_BYTES_MIN;
  private compacting: Promise<void> | undefined;

  constructor(
    private readonly name: string,
    private readonly parts: LogParts,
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

  /** The updates of the document. Those of the head are left out if the caller's last read has returned this marker. */
  async read(known?: number): Promise<{ readonly marker: number; readonly updates: readonly Uint8Array[] }> {
    const recent = await this.readRecent();
    if (recent.marker === known) return recent;
    const { generation, update } = await this.wholeHead(recent);
    // Its writer may have died before the marker. Without one, those who have the document open would not read this head.
    if (known === undefined && generation > recent.marker) await this.put(generation, NOTHING).catch(() => {});
    return { marker: recent.marker, updates: update === undefined ? recent.updates : [update, ...recent.updates] };
  }

  /** Stores the first content, unless there is some. Of several servers that try it at once, one succeeds. */
  async seed(update: Uint8Array): Promise<void> {
    await writeHead(this.parts.folded, this.name, { generation: 1, version: undefined, update });
  }

  async acceptLoss(): Promise<void> {
    for (let isDone = false; !isDone; ) {
      const recent = await this.readRecent();
      isDone = await this.fold(recent, await readHead(this.parts.folded, this.name));
    }
  }

  /** The marker goes first, so that it is never ahead of the head. */
  async delete(): Promise<void> {
    await this.settled();
    await this.parts.checkBuckets();
    await this.parts.recent.delete(this.name, CALL);
    await deleteHead(this.parts.folded, this.name);
  }

  private async write(update: Uint8Array): Promise<void> {
    const endMs = performance.now() + WRITE_MS_MAX;
    const hasTime = () => performance.now() < endMs;
    await patiently(
      () => (update.length > FOLD_BYTES_MIN ? this.writeLarge(update) : this.writeSmall(update)),
      hasTime,
    );
    this.parts.onStored();
    if (++this.siblings >= JOINED_SIBLINGS_MIN) this.compact().catch(this.parts.onError);
  }

  private async writeSmall(update: Uint8Array): Promise<void> {
    await this.parts.checkBuckets();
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
      const joined = merged(recent.updates);
      this.siblings -= recent.updates.length - 1;
      if (joined.length < this.foldBytes) await this.put(recent.marker, joined, recent.context);
      else await this.fold(recent, await this.wholeHead(recent));
    };
    this.compacting ??= run().finally(() => {
      this.compacting = undefined;
    });
    return this.compacting;
  }

  /** False: somebody else was faster. */
  private async fold(recent: Recent, head: Head, large: Uint8Array = NOTHING): Promise<boolean> {
    const { folded } = this.parts;
    const doc = new Y.Doc({ gc: this.gc });
    applyAll(doc, [head.update ?? NOTHING, ...recent.updates, large]);
    const generation = Math.max(head.generation, recent.marker) + 1;
    const next = { generation, version: head.version, update: Y.encodeStateAsUpdate(doc) };
    if (!(await writeHead(folded, this.name, next))) return false;
    await this.put(generation, NOTHING, recent.context);
    await deletePieces(folded, this.name, generation).catch(this.parts.onError);
    return true;
  }

  private async put(marker: number, update: Uint8Array, context?: string): Promise<void> {
    const value = Buffer.allocUnsafe(1 + MARKER_BYTES + update.length);
    value.set(update, value.writeUIntBE(marker, value.writeUInt8(FORMAT), MARKER_BYTES));
    await this.parts.recent.put(this.name, value, { ...CALL, context });
  }

  private async readRecent(): Promise<Recent> {
    const { recent, checkBuckets } = this.parts;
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
  private async wholeHead({ marker }: Recent): Promise<Head> {
    const head = await readHead(this.parts.folded, this.name);
    const { generation, update } = head;
    if (generation < marker)
      throw this.incomplete(`it was folded ${marker} times, but the fold that is stored is number ${generation}`);
    if (generation > 0 && update === undefined) throw this.incomplete("a piece of it is missing");
    this.foldBytes = Math.max(FOLD_BYTES_MIN, Math.min(FOLD_BYTES_MAX, (update?.length ?? 0) * FOLD_SHARE));
    return head;
  }

  private incomplete(why: string): MurmurError {
    const detail =
      `${JSON.stringify(this.name)} is not whole in the bucket ${this.parts.folded.name}: ${why}. ` +
      "Restore other backups, or go on with what is left: `acceptLoss(name)` of YjsStore";
    return new MurmurError({ code: "incomplete-document", detail });
  }
}

/** In one transaction, so that observers are called once. */
export function applyAll(doc: Y.Doc, updates: readonly Uint8Array[], origin?: unknown): void {
  const apply = () => {
    for (const update of updates) Y.applyUpdate(doc, update, origin);
  };
  Y.transact(doc, apply, origin, false);
}

function merged(updates: readonly Uint8Array[]): Uint8Array {
  if (updates.length <= MERGED_UPDATES_MAX) return Y.mergeUpdates([...updates]);
  const half = updates.length >> 1;
  return Y.mergeUpdates([merged(updates.slice(0, half)), merged(updates.slice(half))]);
}
