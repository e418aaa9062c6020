/**
 * The extension for Hocuspocus 3 and 4: `murmurdb/hocuspocus`. Any server may have any document open, and acknowledges an
 * update only when it is stored.
 *
 *     new Server({ port: 1234, extensions: [new Murmur({ client })] }).listen()
 */
import type {
  beforeHandleMessagePayload,
  beforeSyncPayload,
  Connection,
  Document,
  Extension,
  onConfigurePayload,
  onDisconnectPayload,
  onLoadDocumentPayload,
} from "@hocuspocus/server";
import type * as Y from "yjs";
import { checkClient } from "./buckets.js";
import { channelOf } from "./channels.js";
import { Presence } from "./hocuspocus-presence.js";
import { warnIfUntested } from "./peers.js";
import { retryInOutage, warner } from "./retry.js";
import { type Binding, YjsStore, type YjsStoreOptions } from "./yjs.js";

export interface MurmurOptions extends YjsStoreOptions {
  /** Fills the empty document that it is given, if nothing is stored yet. If several servers do so at once, one of them wins. */
  readonly initial?: ((doc: Y.Doc, name: string) => void | Promise<void>) | undefined;
}

/** In an outage, a socket is closed when its document has more than this to store. Its client keeps the rest. */
const UNSTORED_BYTES_MAX = 16 * 1024 * 1024;
/** The code of WebSocket for "try again later". */
const TRY_AGAIN = 1013;

/** The kinds of Hocuspocus' messages that are a sync, or the reply to one. */
const SYNC_MESSAGES = [0, 4];
/** The messages of a sync that carry an update: step 2, and an update itself. */
const WITH_UPDATE = [1, 2];

/** The origins for which Hocuspocus does not call `onStoreDocument`: the server that took an update has done that. */
const FROM_STORE_3 = "__hocuspocus__redis__origin__";
const FROM_STORE_4 = { source: "local", skipStoreHooks: true };
/** The `socketId` with which a direct connection calls hooks. */
const DIRECT = "server";

interface OpenDocument {
  readonly binding: Binding;
  readonly presence: Presence;
  /** The size of the messages that Hocuspocus 4 holds back behind updates that are being stored. */
  queuedBytes: number;
  /** Why its changes will never be stored. */
  failure?: unknown;
}

export class Murmur implements Extension {
  readonly extensionName = "Murmur";
  /** The store, for reading, writing and deleting documents beside the server. */
  readonly store: YjsStore;
  /** The open documents. They are not kept by name, because a name may be loaded again while it is still being unloaded. */
  private readonly open = new WeakMap<Document, OpenDocument>();
  private readonly onError: (error: Error, name: string) => void;
  private isVersion3 = true;
  private hasWarnedOfFilter = false;

  constructor(private readonly options: MurmurOptions) {
    checkClient("Murmur", options);
    this.onError = options.onError ?? warner();
    this.store = new YjsStore({ ...options, onError: this.onError });
  }

  /**
   * Adds the hook that stores. It is the last that is awaited before the acknowledgement, after those of the server's own
   * options: what they refuse must not be stored.
   */
  async onConfigure({ configuration, version }: onConfigurePayload): Promise<void> {
    const major = Number.parseInt(version, 10);
    if (major < 3) throw new Error(`murmurdb/hocuspocus needs @hocuspocus/server 3 or later, not ${version}`);
    warnIfUntested("@hocuspocus/server", version);
    warnIfUntested("y-protocols");
    this.isVersion3 = major === 3;
    const beforeHandleMessage = async ({ document, connection, update }: beforeHandleMessagePayload) => {
      const sync = syncOf(update);
      if (sync !== undefined) await this.onSync({ document, connection, ...sync });
    };
    configuration.extensions.push(
      this.isVersion3 ? { beforeHandleMessage } : { beforeSync: (sync) => this.onSync(sync) },
    );
  }

  /** Waits for an outage to end, because a client whose document fails to load does not try again. */
  async onLoadDocument({ document, documentName: name, instance }: onLoadDocumentPayload): Promise<void> {
    const { client, initial, buckets } = this.options;
    // Hocuspocus does not destroy a document whose loading fails, here or in a later hook.
    instance.loadingDocuments.get(name)?.catch(() => document.destroy());
    const origin = this.isVersion3 ? FROM_STORE_3 : FROM_STORE_4;
    const onError = (error: Error) => this.onError(error, name);
    const goesOn = (error: Error) => {
      onError(error);
      return true;
    };
    const options = { origin, initial: initial && ((doc: Y.Doc) => initial(doc, name)) };
    const binding = await retryInOutage(() => this.store.open(name, document, options), goesOn);
    const channel = channelOf(buckets?.recent ?? "recent", "presence", name);
    const presence = new Presence({
      client,
      channel,
      document,
      origin,
      onError,
      onFiltered: () => this.warnOfFilter(),
    });
    await retryInOutage(() => presence.start(), goesOn);
    this.open.set(document, { binding, presence, queuedBytes: 0 });
  }

  /** Everything is being stored already. Direct connections wait for this hook. */
  async onStoreDocument({
    document,
    socketId,
  }: {
    readonly document: Document;
    readonly socketId?: string;
  }): Promise<void> {
    const open = this.open.get(document);
    if (open === undefined) return;
    try {
      await open.binding.stored();
    } catch (cause) {
      open.failure = cause;
      // The client is closed, and `onError` was told. Only a direct connection has a caller who gets the error. For others
      // Hocuspocus 3 makes an unhandled rejection of it, unless it has no message: then it only skips the later hooks.
      throw this.isVersion3 && socketId !== DIRECT ? new Error("", { cause }) : cause;
    }
  }

  /**
   * Hocuspocus 4 only logs the errors of `onStoreDocument`. The caller of a direct connection gets them from this hook,
   * which runs if no other connection has the document open.
   */
  async onDisconnect({ document, socketId, instance }: onDisconnectPayload): Promise<void> {
    const failure = this.open.get(document)?.failure;
    if (socketId !== DIRECT || failure === undefined) return;
    // The error keeps Hocuspocus from doing so.
    await instance.unloadDocument(document);
    throw failure;
  }

  /** What a closed client has not stored will never be stored. To keep the document for it would hold up the server's shutdown. */
  async beforeUnloadDocument({ document }: { readonly document: Document }): Promise<void> {
    const open = this.open.get(document);
    await open?.presence.published();
    await open?.binding.stored().catch(() => {});
  }

  private warnOfFilter(): void {
    if (this.hasWarnedOfFilter) return;
    this.hasWarnedOfFilter = true;
    const message =
      "broadcastStateless with a filter reaches only the connections of this server, not those of other servers";
    process.emitWarning(message, "MurmurWarning");
  }

  private async onSync(sync: Pick<beforeSyncPayload, "document" | "connection" | "type" | "payload">): Promise<void> {
    const { document, connection, type, payload } = sync;
    if (!WITH_UPDATE.includes(type) || connection.readOnly) return;
    const open = this.open.get(document);
    if (open === undefined) throw new Error("this document was not loaded by the extension Murmur");
    if (open.binding.unstoredBytes > UNSTORED_BYTES_MAX) {
      sendAway(connection);
      throw new Error("too many updates of this document wait for the store");
    }
    if (this.isVersion3) return open.binding.apply(payload, connection);
    const endLimit = limitQueue(connection, open);
    try {
      await open.binding.apply(payload, { source: "connection", connection });
    } finally {
      endLimit();
    }
  }
}

/**
 * Hocuspocus 4 handles one message of a connection at a time. The others wait in a queue that has no limit and that no hook
 * sees, so they are counted as they arrive, until the returned function is called. The update that is being stored does not
 * count here, because a large one is no sign of an outage.
 */
function limitQueue(connection: Connection, open: OpenDocument): () => void {
  const { handleMessage } = connection;
  let bytes = 0;
  connection.handleMessage = (message) => {
    if (open.queuedBytes > UNSTORED_BYTES_MAX) return sendAway(connection);
    bytes += message.length;
    open.queuedBytes += message.length;
    handleMessage.call(connection, message);
  };
  return () => {
    connection.handleMessage = handleMessage;
    open.queuedBytes -= bytes;
  };
}

/** Closes the socket, so that its client connects again later. An error alone would close only the document, for good. */
function sendAway(connection: Connection): void {
  connection.webSocket.close(TRY_AGAIN, "the store is not reachable");
}

/** The step and the content of a message of a sync. It has the document's name, its kind, and then these. */
function syncOf(message: Uint8Array): { readonly type: number; readonly payload: Uint8Array } | undefined {
  let at = 0;
  // Seven bits a byte, the lowest first.
  const number = () => {
    let value = 0;
    for (let factor = 1, byte = 0x80; byte >= 0x80; factor *= 0x80) {
      byte = message[at++] ?? 0;
      value += (byte & 0x7f) * factor;
    }
    return value;
  };
  const bytes = () => {
    const length = number();
    at += length;
    return message.subarray(at - length, at);
  };
  bytes();
  return SYNC_MESSAGES.includes(number()) ? { type: number(), payload: bytes() } : undefined;
}
