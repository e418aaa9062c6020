/**
 * A `Y.Doc` that is bound to the store: its changes are stored, and it gets those of other servers.
 *
 * The store is the only source. A message only says that there is something to read, and one that is lost is made up for by
 * reading at intervals.
 */
import * as Y from "yjs";
import type { MurmurError } from "../errors.js";
import { oneAtATime, Poller, type PollTimes } from "./channels.js";
import { backOff } from "./retry.js";
import type { Read, UpdateLog } from "./yjs-log.js";
import { applyAll, checkUpdate } from "./yjs-updates.js";

/** An open document. */
export interface Binding {
  /** Resolves when all changes so far are stored. It sits out outages, and rejects only if the client is closed. */
  stored(): Promise<void>;
  /** Applies an update from elsewhere, and resolves when it is stored, even if it still lacks earlier updates. */
  apply(update: Uint8Array, origin?: unknown): Promise<void>;
  /** The size of the changes that are not stored yet. */
  readonly unstoredBytes: number;
  /** Stops following the document, and resolves when its changes are stored. `doc.destroy()` does this too. */
  close(): Promise<void>;
}

interface BindingDeps {
  readonly doc: Y.Doc;
  readonly log: UpdateLog;
  /** The Yjs origin of the transactions that apply what was read. */
  readonly origin: unknown;
  readonly pollTimes: PollTimes;
  onError(error: Error): void;
  onClosed(): void;
}

export class DocBinding implements Binding {
  unstoredBytes = 0;
  /** Reads the store, after the read that is under way. */
  readonly catchUp = oneAtATime(() => this.read());
  private allStored: Promise<void> = Promise.resolve();
  private isClosed = false;
  /** The transactions that have applied what was read. An origin would not tell them apart, since anybody can use it. */
  private readonly fromStore = new WeakSet<Y.Transaction>();
  /** The error of a client that was closed while changes waited. */
  private closedError: Error | undefined;
  /** What was read may release updates from elsewhere that have waited for it, and that nobody has stored. */
  private mayRelease = false;
  /** The updates of a put fail with the same error. They share one report and one wait, and so the next put. */
  private readonly waits = new WeakMap<object, Promise<void>>();
  private readonly poller: Poller;

  /** `seen` is that of the read whose updates the document gets first. */
  constructor(
    private readonly deps: BindingDeps,
    private seen: Read["seen"],
  ) {
    deps.doc.on("update", this.onUpdate);
    deps.doc.on("destroy", this.stop);
    this.poller = new Poller(deps.pollTimes, this.catchUp);
  }

  stored(): Promise<void> {
    return this.allStored;
  }

  async apply(update: Uint8Array, origin?: unknown): Promise<void> {
    this.applyAtOnce(update, origin);
    return this.allStored;
  }

  /** As `apply`, but does not wait for the store. Throws if the update is refused. */
  applyAtOnce(update: Uint8Array, origin: unknown): void {
    const { doc } = this.deps;
    if (this.isClosed) throw new Error("this document is closed, so the update would not be stored");
    if (this.closedError !== undefined) throw this.closedError;
    checkUpdate("apply", update);
    Y.applyUpdate(doc, update, origin);
    // What waits for an earlier update makes no event.
    if (hasPending(doc)) this.store(update);
  }

  async close(): Promise<void> {
    this.stop();
    await this.allStored;
    await this.deps.log.settled();
  }

  store(update: Uint8Array): void {
    this.allStored = Promise.all([this.allStored, this.keepTrying(update)]).then(() => {});
    this.allStored.catch(() => {});
  }

  /** Applies updates that come from the store. */
  applyRead(updates: readonly Uint8Array[]): void {
    const { doc, origin, onError } = this.deps;
    const ownClock = () => Y.getState(doc.store, doc.clientID);
    const clockBefore = ownClock();
    const onBegin = (transaction: Y.Transaction) => {
      // What a listener of `beforeTransaction` has written is part of this transaction, and has to be stored.
      if (ownClock() === clockBefore && transaction.deleteSet.clients.size === 0) this.fromStore.add(transaction);
    };
    this.mayRelease = hasPending(doc);
    try {
      applyAll(doc, updates, { origin, onError, onBegin });
    } finally {
      this.mayRelease = false;
    }
  }

  private readonly onUpdate = (update: Uint8Array, _origin: unknown, _doc: Y.Doc, transaction: Y.Transaction): void => {
    if (!this.fromStore.has(transaction) || this.mayRelease) this.store(update);
  };

  private readonly stop = (): void => {
    if (this.isClosed) return;
    this.isClosed = true;
    this.poller.stop();
    this.deps.doc.off("update", this.onUpdate);
    this.deps.doc.off("destroy", this.stop);
    this.deps.onClosed();
  };

  /** Stores an update, and gives up only if the client is closed: later changes build on this one, and would be of no use without it. */
  private async keepTrying(update: Uint8Array): Promise<void> {
    this.unstoredBytes += update.length;
    for (let failures = 0; ; failures++) {
      try {
        await this.deps.log.append(update);
        this.unstoredBytes -= update.length;
        return;
      } catch (error) {
        const wait = this.waits.get(error as Error) ?? this.onFailed(error as MurmurError, failures);
        this.waits.set(error as Error, wait);
        await wait;
      }
    }
  }

  private async onFailed(error: MurmurError, failures: number): Promise<void> {
    this.deps.onError(error);
    if (error.code !== "closed") return backOff(failures);
    this.closedError = error;
    throw error;
  }

  private async read(): Promise<void> {
    const { log, onError } = this.deps;
    try {
      const { seen, updates } = await log.read(this.seen);
      if (this.isClosed || updates.length === 0) return;
      this.poller.hurry();
      this.applyRead(updates);
      this.seen = seen;
    } catch (error) {
      if ((error as MurmurError).code === "closed") return this.poller.stop();
      this.poller.hurry();
      if (!this.isClosed) onError(error as Error);
    }
  }
}

function hasPending({ store }: Y.Doc): boolean {
  return store.pendingStructs !== null || store.pendingDs !== null;
}
