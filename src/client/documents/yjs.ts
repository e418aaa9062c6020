/**
 * Yjs documents in MurmurDB: `murmurdb/yjs`. Any number of servers may write a document at once.
 *
 *     const store = new YjsStore({ client })
 *     const doc = new Y.Doc()
 *     const binding = await store.open('notes', doc)
 *     doc.getText('text').insert(0, 'hello')
 *     await binding.stored()
 */

import { randomUUID } from "node:crypto";
import * as Y from "yjs";
import { checkKey } from "../checks/arguments.js";
import type { Bucket, MurmurClient } from "../client.js";
import { badRequest, type MurmurError } from "../errors.js";
import type { Duration } from "../types/temporal.js";
import { bucketCheck, checkClient } from "./buckets.js";
import { channelOf, oneAtATime, type PollTimes, pollTimesOf } from "./channels.js";
import { warnIfUntested } from "./peers.js";
import { CALL, retryInOutage, warner } from "./retry.js";
import { type Binding, DocBinding } from "./yjs-binding.js";
import { keepsHistory } from "./yjs-history.js";
import { type Read, UpdateLog } from "./yjs-log.js";
import { applyAll, checkUpdate } from "./yjs-updates.js";

export type { Binding } from "./yjs-binding.js";

export interface YjsStoreOptions {
  readonly client: MurmurClient;
  /** The names of a bucket of siblings, and of an agreed bucket of rows. Default: `recent` and `folded`. */
  readonly buckets?: { readonly recent?: string | undefined; readonly folded?: string | undefined } | undefined;
  /** How often an open document is read, in case a message was lost. Default: after a second, and every 15 s while it is idle. */
  readonly pollMs?: number | Duration | undefined;
  /**
   * With false, the documents that this store writes keep their deleted content for good, as snapshots of Yjs need it. Without this
   * option a document does so once it was opened with a `Y.Doc` that has `gc: false` or a `gcFilter`.
   */
  readonly gc?: boolean | undefined;
  /** Called with errors that no caller gets, such as those of an outage. Default: a warning of the process. */
  readonly onError?: ((error: Error, name: string) => void) | undefined;
}

export interface OpenOptions {
  /** Fills the empty document that it is given, if nothing is stored yet. If several servers do so at once, one of them wins. */
  readonly initial?: ((doc: Y.Doc) => void | Promise<void>) | undefined;
  /** The origin of the transactions that apply stored updates, for your observers. It does not decide what is stored. */
  readonly origin?: unknown;
}

const POLL_TIMES: PollTimes = { firstMs: 1000, idleMs: 15_000 };
/** How often the message about a change is sent before the other servers are left to find the change by themselves. */
const MESSAGE_ATTEMPTS_MAX = 5;
/** Logs are kept between calls, because they know when a join is due. Two logs of one document do no harm. */
const LOGS_KEPT_MAX = 10_000;

export class YjsStore {
  private readonly recent: Bucket;
  private readonly folded: Bucket;
  private readonly checkBuckets: () => Promise<void>;
  private readonly onError: (error: Error, name: string) => void;
  private readonly pollTimes: PollTimes;
  private readonly logs = new Map<string, UpdateLog>();

  constructor(private readonly options: YjsStoreOptions) {
    checkClient("YjsStore", options);
    warnIfUntested("yjs");
    const { client, buckets: { recent = "recent", folded = "folded" } = {} } = options;
    this.recent = client.bucket(recent);
    this.folded = client.bucket(folded);
    this.pollTimes = pollTimesOf(options.pollMs, POLL_TIMES);
    this.onError = options.onError ?? warner();
    this.checkBuckets = bucketCheck(client, [
      { name: recent, type: "siblings", isAgreed: false },
      { name: folded, type: "row", isAgreed: true },
    ]);
  }

  /** Stores an update, without reading the document. After an error it may be stored; to repeat it does no harm. */
  async append(name: string, update: Uint8Array): Promise<void> {
    checkUpdate("append", update);
    return this.keptLog(name).append(update);
  }

  /** Reads a document once, into a new `Y.Doc` or the given one. One that was never written is empty. */
  async load(name: string, doc: Y.Doc = new Y.Doc({ gc: this.options.gc ?? true })): Promise<Y.Doc> {
    checkDoc(doc);
    const { updates } = await this.keptLog(name).read();
    applyAll(doc, updates, { origin: this, onError: (error) => this.onError(error, name) });
    return doc;
  }

  /** Loads a document into `doc`, and keeps both equal from then on. What `doc` has already is stored too. */
  async open(
    name: string,
    doc: Y.Doc,
    { initial, origin = { store: this, name } }: OpenOptions = {},
  ): Promise<Binding> {
    checkDoc(doc);
    const id = randomUUID();
    const hasHistory = () => this.options.gc === false || keepsHistory(doc);
    const log = this.newLog(name, id, hasHistory);
    await this.checkBuckets();
    let binding: DocBinding | undefined;
    let hasMissed = false;
    const onGap = () => {
      hasMissed = true;
      binding?.catchUp();
    };
    const onMessage = (sender: Uint8Array) => String(sender) === id || onGap();
    const { timeoutMs } = CALL;
    const subscription = await this.options.client.subscribe(this.channelOf(name), onMessage, { onGap, timeoutMs });
    try {
      // A token that may only read opens documents too. For any other the note is tried again before the first update.
      await log.noteHistory().catch((error: MurmurError) => {
        if (error.code !== "forbidden") throw error;
      });
      // The document's own updates are stored, and Yjs would collect deleted content before it emits them.
      if (await log.isHistoryWanted()) doc.gc = false;
      const { seen, updates } = await readOrSeed(log, initial, hasHistory());
      const onError = (error: Error) => this.onError(error, name);
      const own = ownUpdate(doc, updates, onError);
      binding = new DocBinding(
        { doc, log, origin, pollTimes: this.pollTimes, onError, onClosed: subscription.unsubscribe },
        seen,
      );
      if (own !== undefined) binding.store(own);
      binding.applyRead(updates);
      if (doc.isDestroyed) await binding.close();
      else if (hasMissed) binding.catchUp();
      return binding;
    } catch (error) {
      subscription.unsubscribe();
      binding?.close().catch(() => {});
      throw error;
    }
  }

  /** Deletes a document. Close it on all servers first: what they write afterwards is stored again. */
  async delete(name: string): Promise<void> {
    return this.keptLog(name).delete();
  }

  /** Goes on with what is left of a document that is reported as `incomplete-document`. A whole one stays as it is. */
  async acceptLoss(name: string): Promise<void> {
    return this.keptLog(name).acceptLoss();
  }

  private keptLog(name: string): UpdateLog {
    if (this.logs.size >= LOGS_KEPT_MAX) this.logs.clear();
    return this.logs.getOrInsertComputed(name, () => this.newLog(name, "", () => this.options.gc === false));
  }

  /** `sender` is the message that says that the document has changed, so that a binding knows its own. */
  private newLog(name: string, sender: string, hasHistory: () => boolean): UpdateLog {
    checkKey(name, "document's name");
    const { recent, folded, checkBuckets, options } = this;
    const channel = this.channelOf(name);
    const publish = () => options.client.publish(channel, sender);
    const onStored = oneAtATime(() => {
      let attempts = 0;
      return retryInOutage(publish, () => ++attempts < MESSAGE_ATTEMPTS_MAX).catch(() => {});
    });
    const onError = (error: Error) => {
      if ((error as { code?: string }).code !== "closed") this.onError(error, name);
    };
    return new UpdateLog(name, { recent, folded, checkBuckets, keepsHistory: hasHistory, onStored, onError });
  }

  private channelOf(name: string): string {
    return channelOf(this.recent.name, "changed", name);
  }
}

/** Two copies of Yjs do not know each other's classes, and damage a document that they share. */
function checkDoc(doc: Y.Doc): void {
  if (doc instanceof Y.Doc) return;
  throw badRequest(
    "expected a Y.Doc of the copy of Yjs that murmurdb loads. `npm ls yjs` must show one copy: install a checkout of " +
      "murmurdb with --install-links, and load both by `import`, or both by `require`",
  );
}

async function readOrSeed(log: UpdateLog, initial: OpenOptions["initial"], hasHistory: boolean): Promise<Read> {
  const found = await log.read();
  if (found.updates.length > 0 || initial === undefined) return found;
  const doc = new Y.Doc({ gc: !hasHistory });
  await initial(doc);
  await log.seed(Y.encodeStateAsUpdate(doc));
  return log.read();
}

/** What a document has beyond the stored updates. Without this comparison each opening would store a whole copy. */
function ownUpdate(doc: Y.Doc, stored: readonly Uint8Array[], onError: (error: Error) => void): Uint8Array | undefined {
  if (doc.store.clients.size === 0) return undefined;
  const copy = new Y.Doc({ gc: false });
  applyAll(copy, stored, { onError });
  let own: Uint8Array | undefined;
  copy.on("update", (update: Uint8Array) => {
    own = update;
  });
  Y.applyUpdate(copy, Y.encodeStateAsUpdate(doc));
  return own;
}
