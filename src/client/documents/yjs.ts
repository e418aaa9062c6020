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
import { checkKey } from "../arguments.js";
import type { Bucket, MurmurClient } from "../client.js";
import { badRequest } from "../errors.js";
import { bucketCheck, checkClient } from "./buckets.js";
import { channelOf, checkedPollMs, oneAtATime } from "./channels.js";
import { CALL, warner } from "./retry.js";
import { type Binding, DocBinding } from "./yjs-binding.js";
import { applyAll, UpdateLog } from "./yjs-log.js";

export type { Binding } from "./yjs-binding.js";

export interface YjsStoreOptions {
  readonly client: MurmurClient;
  /** The names of a bucket of siblings, and of an agreed bucket of rows. Default: `recent` and `folded`. */
  readonly buckets?: { readonly recent?: string | undefined; readonly folded?: string | undefined } | undefined;
  /** How often an open document is read, in case a message was lost. Default: 1000. */
  readonly pollMs?: number | undefined;
  /** False: deleted content is kept, as snapshots of Yjs need it. Default: as in the document that is open, or true. */
  readonly gc?: boolean | undefined;
  /** Called with errors that no caller gets, such as those of an outage. Default: a warning of the process. */
  readonly onError?: ((error: Error, name: string) => void) | undefined;
}

export interface OpenOptions {
  /** Fills the empty document that it is given, if nothing is stored yet. Of several servers, one's content is taken. */
  readonly initial?: ((doc: Y.Doc) => void | Promise<void>) | undefined;
  /** The origin of the transactions that apply stored updates. Default: one of this binding alone. */
  readonly origin?: unknown;
}

const POLL_MS = 1000;
/** Logs are kept between calls, because they know when a join is due. Two logs of one document do no harm. */
const LOGS_KEPT_MAX = 10_000;

export class YjsStore {
  private readonly recent: Bucket;
  private readonly folded: Bucket;
  private readonly checkBuckets: () => Promise<void>;
  private readonly onError: (error: Error, name: string) => void;
  private readonly pollMs: number;
  private readonly logs = new Map<string, UpdateLog>();

  constructor(private readonly options: YjsStoreOptions) {
    checkClient("YjsStore", options);
    const { client, buckets: { recent = "recent", folded = "folded" } = {} } = options;
    this.recent = client.bucket(recent);
    this.folded = client.bucket(folded);
    this.pollMs = checkedPollMs(options.pollMs ?? POLL_MS);
    this.onError = options.onError ?? warner();
    this.checkBuckets = bucketCheck(client, [
      { name: recent, type: "siblings", isAgreed: false },
      { name: folded, type: "row", isAgreed: true },
    ]);
  }

  /** Stores an update, without reading the document. After an error it may be stored; to repeat it does no harm. */
  async append(name: string, update: Uint8Array): Promise<void> {
    try {
      Y.decodeUpdate(update);
    } catch {
      throw badRequest("append takes an update of Yjs, as from doc.on('update') or Y.encodeStateAsUpdate(doc)");
    }
    return this.keptLog(name).append(update);
  }

  /** Reads a document once, into a new `Y.Doc` or the given one. One that was never written is empty. */
  async load(name: string, doc: Y.Doc = new Y.Doc({ gc: this.options.gc ?? true })): Promise<Y.Doc> {
    checkDoc(doc);
    applyAll(doc, (await this.keptLog(name).read()).updates, this);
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
    const log = this.newLog(name, id);
    log.gc &&= doc.gc;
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
      const { marker, updates } = await readOrSeed(log, initial);
      const own = ownUpdate(doc, updates);
      const onError = (error: Error) => this.onError(error, name);
      binding = new DocBinding(
        { doc, log, origin, pollMs: this.pollMs, onError, onClosed: subscription.unsubscribe },
        marker,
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
    const log = this.logs.get(name) ?? this.newLog(name, "");
    this.logs.set(name, log);
    return log;
  }

  /** `sender` is the message that says that the document has changed, so that a binding knows its own. */
  private newLog(name: string, sender: string): UpdateLog {
    checkKey(name, "document's name");
    const { recent, folded, checkBuckets, options } = this;
    const channel = this.channelOf(name);
    const onStored = oneAtATime(() => options.client.publish(channel, sender).catch(() => {}));
    const onError = (error: Error) => {
      if ((error as { code?: string }).code !== "closed") this.onError(error, name);
    };
    const log = new UpdateLog(name, { recent, folded, checkBuckets, onStored, onError });
    log.gc = options.gc ?? true;
    return log;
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

async function readOrSeed(log: UpdateLog, initial: OpenOptions["initial"]): ReturnType<UpdateLog["read"]> {
  const found = await log.read();
  if (found.updates.length > 0 || initial === undefined) return found;
  const doc = new Y.Doc();
  await initial(doc);
  await log.seed(Y.encodeStateAsUpdate(doc));
  return log.read();
}

/** What a document has beyond the stored updates. Without this comparison each opening would store a whole copy. */
function ownUpdate(doc: Y.Doc, stored: readonly Uint8Array[]): Uint8Array | undefined {
  if (doc.store.clients.size === 0) return undefined;
  const copy = new Y.Doc({ gc: doc.gc });
  applyAll(copy, stored);
  let own: Uint8Array | undefined;
  copy.on("update", (update: Uint8Array) => {
    own = update;
  });
  Y.applyUpdate(copy, Y.encodeStateAsUpdate(doc));
  return own;
}
