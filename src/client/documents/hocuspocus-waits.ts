/**
 * Makes Hocuspocus 4 wait for the store before it reports success, to an editor or to the caller of a direct connection.
 * It has no hooks for that.
 */
import type { Connection, Document, Hocuspocus } from "@hocuspocus/server";
import { isSyncStatus } from "./hocuspocus-messages.js";
import type { Binding } from "./yjs-binding.js";

type DirectConnection = Awaited<ReturnType<Hocuspocus["openDirectConnection"]>>;

/** The code of WebSocket for "try again later". */
const TRY_AGAIN = 1013;

/** The connections, and the prototypes of direct connections, whose methods are wrapped already. */
const wrapped = new WeakSet<object>();
const bindings = new WeakMap<Document, Binding>();

/**
 * Holds back each acknowledgement until all changes before it are stored. A hook cannot wait for that, because it would
 * hold up the later updates and cursors of its connection.
 */
export function holdAcknowledgements(connection: Connection, binding: Binding): void {
  if (wrapped.has(connection)) return;
  wrapped.add(connection);
  const send = connection.send.bind(connection);
  connection.send = (message) => {
    if (!isSyncStatus(message)) return send(message);
    // The socket may have opened the document again meanwhile, and would take this for the status of a later update.
    const ifOpen = (act: () => void) => () => connection.document.hasConnection(connection) && act();
    binding.stored().then(
      ifOpen(() => send(message)),
      ifOpen(() => sendAway(connection)),
    );
  };
}

/** Closes the socket, so that its client connects again later. An error alone would close only the document, for good. */
export function sendAway(connection: Connection): void {
  connection.webSocket.close(TRY_AGAIN, "the store is not reachable");
}

/**
 * Lets `transact` and `disconnect` of the document's direct connections wait for the store, and reject if it fails for
 * good. Their class is wrapped, because a program may call `openDirectConnection` before any hook has run.
 */
export async function holdDirectCalls(instance: Hocuspocus, document: Document, binding: Binding): Promise<void> {
  bindings.set(document, binding);
  const prototype = await directPrototypeOf(instance);
  if (wrapped.has(prototype)) return;
  wrapped.add(prototype);
  for (const name of ["transact", "disconnect"] as const) {
    const method = prototype[name];
    prototype[name] = async function (this: DirectConnection, ...given: unknown[]): Promise<void> {
      const own = this.document && bindings.get(this.document);
      await Reflect.apply(method, this, given);
      await own?.stored();
    };
  }
}

/** Hocuspocus does not export that class. So its own method opens a connection to a stand-in for a document. */
async function directPrototypeOf(instance: Hocuspocus): Promise<DirectConnection> {
  let ofClass: Hocuspocus = instance;
  while (Object.getPrototypeOf(ofClass).openDirectConnection !== undefined) ofClass = Object.getPrototypeOf(ofClass);
  const standIn = { createDocument: async () => ({ addDirectConnection(): void {} }) };
  return Object.getPrototypeOf(await ofClass.openDirectConnection.call(standIn, ""));
}
