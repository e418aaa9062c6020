/**
 * The extension for Hocuspocus 3 and 4: `murmurdb/hocuspocus`. Any server may have any document open, and acknowledges an
 * update only when it is stored.
 *
 *     new Server({ port: 1234, extensions: [new Murmur({ client })] }).listen()
 */
import type {
  beforeHandleMessagePayload,
  beforeSyncPayload,
  Document,
  Extension,
  onConfigurePayload,
  onLoadDocumentPayload,
} from "@hocuspocus/server";
import type * as Y from "yjs";
import { checkClient } from "./buckets.js";
import { channelOf } from "./channels.js";
import { syncOf } from "./hocuspocus-messages.js";
import { Presence } from "./hocuspocus-presence.js";
import { holdAcknowledgements, holdDirectCalls, sendAway } from "./hocuspocus-waits.js";
import { warnIfUntested } from "./peers.js";
import { retryInOutage, warner } from "./retry.js";
import { YjsStore, type YjsStoreOptions } from "./yjs.js";
import type { DocBinding } from "./yjs-binding.js";

export interface MurmurOptions extends YjsStoreOptions {
  /** Fills the empty document that it is given, if nothing is stored yet. If several servers do so at once, one of them wins. */
  readonly initial?: ((doc: Y.Doc, name: string) => void | Promise<void>) | undefined;
}

/** In an outage, a socket is closed when its document has more than this to store. Its client keeps the rest. */
const UNSTORED_BYTES_MAX = 16 * 1024 * 1024;

/** The messages of a sync that carry an update: step 2, and an update itself. */
const WITH_UPDATE = [1, 2];

/** The origins for which Hocuspocus does not call `onStoreDocument`: the server that took an update has done that. */
const FROM_STORE_3 = "__hocuspocus__redis__origin__";
const FROM_STORE_4 = { source: "local", skipStoreHooks: true };
/** The `socketId` with which a direct connection calls hooks. */
const DIRECT = "server";

interface OpenDocument {
  readonly binding: DocBinding;
  readonly presence: Presence;
  /** The size of the first update that waited for the store. It does not count, because a large one is no sign of an outage. */
  firstBytes: number;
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
   * Adds the hook that stores. It is the last that runs before an update is applied, after those of the server's own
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
    const binding = (await retryInOutage(() => this.store.open(name, document, options), goesOn)) as DocBinding;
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
    if (!this.isVersion3) await holdDirectCalls(instance, document, binding);
    this.open.set(document, { binding, presence, firstBytes: 0 });
  }

  /** Everything is being stored already. In version 3, direct connections wait for this hook. */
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
      // The client is closed, and `onError` was told. Only a direct connection has a caller who gets the error. For others
      // Hocuspocus 3 makes an unhandled rejection of it, unless it has no message: then it only skips the later hooks.
      throw this.isVersion3 && socketId !== DIRECT ? new Error("", { cause }) : cause;
    }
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
    const { binding } = open;
    const isFirst = binding.unstoredBytes === 0;
    if (binding.unstoredBytes > UNSTORED_BYTES_MAX + open.firstBytes) {
      sendAway(connection);
      throw new Error("too many updates of this document wait for the store");
    }
    binding.applyAtOnce(payload, this.isVersion3 ? connection : { source: "connection", connection });
    if (isFirst) open.firstBytes = binding.unstoredBytes;
    // Version 3 handles the next messages of a connection while this hook waits.
    if (this.isVersion3) await binding.stored();
    else holdAcknowledgements(connection, binding);
  }
}
