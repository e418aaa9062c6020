/**
 * Checks, applies and merges the updates of Yjs.
 *
 * Yjs trusts an update. One that is well-formed can still make it throw, and only when the updates before it have arrived.
 * So a faulty update is refused before it is stored, and the faulty parts of what is stored already are left out.
 */
import * as Y from "yjs";
import { badRequest, MurmurError } from "../errors.js";

/** An update without content. */
export const NOTHING: Uint8Array = Uint8Array.of(0, 0);
/** `Y.mergeUpdates` takes a time that grows with the square of their number. */
const MERGED_UPDATES_MAX = 32;

type Decoded = ReturnType<typeof Y.decodeUpdate>;
type Struct = Decoded["structs"][number];

/** Throws unless the bytes are exactly one sound update. `call` is the name of the function that was given them. */
export function checkUpdate(call: string, update: Uint8Array): void {
  const decoded = decodedWhole(update);
  if (decoded === undefined) {
    throw badRequest(
      `${call} takes an update of Yjs, as from doc.on('update') or Y.encodeStateAsUpdate(doc). Convert one in the ` +
        "encoding V2 with Y.convertUpdateFormatV2ToV1, and join several with Y.mergeUpdates",
    );
  }
  const fault = faultOf(decoded);
  if (fault !== undefined) throw badRequest(`${call} was given a damaged update of Yjs: ${fault}`);
}

/**
 * A stored update without its faulty parts. It may be the merge of many updates, so the rest of it must stay. The later changes
 * of the same client wait, until that client sends the missing change again.
 */
export function withoutFaults(update: Uint8Array, onError: (error: Error) => void): Uint8Array {
  const decoded = decodedOrNothing(() => Y.decodeUpdate(update));
  const fault = decoded === undefined ? "it cannot be decoded" : faultOf(decoded);
  if (fault === undefined) return update;
  onError(leftOut(fault));
  return decoded === undefined ? NOTHING : soundParts(decoded);
}

/**
 * Applies updates in one transaction, so that observers are called once. An update at which Yjs throws is reported, and the
 * others are applied. `onBegin` gets the transaction.
 */
export function applyAll(
  doc: Y.Doc,
  updates: readonly Uint8Array[],
  options: { readonly origin?: unknown; onError(error: Error): void; onBegin?(transaction: Y.Transaction): void },
): void {
  const { origin, onError, onBegin } = options;
  const errorOf = (update: Uint8Array): Error | undefined => {
    try {
      Y.applyUpdate(doc, update, origin);
      return undefined;
    } catch (error) {
      return error as Error;
    }
  };
  const apply = (transaction: Y.Transaction) => {
    onBegin?.(transaction);
    const error = updates.map(errorOf).find((each) => each !== undefined);
    if (error === undefined) return;
    // When Yjs throws it forgets the changes that were waiting, and it may have thrown at one of those.
    for (const update of updates) errorOf(update);
    onError(leftOut(`Yjs cannot apply it (${error.message})`));
  };
  Y.transact(doc, apply, origin, false);
}

export function merged(updates: readonly Uint8Array[]): Uint8Array {
  if (updates.length <= MERGED_UPDATES_MAX) return Y.mergeUpdates([...updates]);
  const half = updates.length >> 1;
  return Y.mergeUpdates([merged(updates.slice(0, half)), merged(updates.slice(half))]);
}

function leftOut(why: string): MurmurError {
  return new MurmurError({ code: "faulty-update", detail: `a damaged change of this document is left out: ${why}` });
}

/** Decodes an update; undefined also if bytes are left over. Yjs ignores those, and so it reads most updates in the encoding V2 as empty. */
function decodedWhole(update: Uint8Array): Decoded | undefined {
  let position: { readonly pos: number } | undefined;
  class WatchedDecoder extends Y.UpdateDecoderV1 {
    constructor(bytes: Y.UpdateDecoderV1["restDecoder"]) {
      super(bytes);
      position = bytes;
    }
  }
  const decoded = decodedOrNothing(() => Y.decodeUpdateV2(update, WatchedDecoder));
  return decoded !== undefined && position?.pos === update.length ? decoded : undefined;
}

function decodedOrNothing(decode: () => Decoded): Decoded | undefined {
  try {
    return decode();
  } catch {
    return undefined;
  }
}

function faultOf({ structs, ds }: Decoded): string | undefined {
  const struct = structs.find(isFaulty);
  if (struct !== undefined)
    return `the change ${struct.id.clock} of the client ${struct.id.client} is empty, or builds on a later one`;
  const hasEmptyDeletion = ds.clients.values().some((ranges) => ranges.some(({ len }) => len === 0));
  return hasEmptyDeletion ? "it has a deletion of no length" : undefined;
}

/** Yjs waits for what a change needs of other clients, but takes for granted what it needs of its own. */
function isFaulty(struct: Struct): boolean {
  if (!(struct instanceof Y.Item)) return struct instanceof Y.GC && struct.length === 0;
  if (struct.length === 0) return true;
  const { client, clock } = struct.id;
  const isLater = (id: unknown) => id instanceof Y.ID && id.client === client && id.clock >= clock;
  return isLater(struct.origin) || isLater(struct.rightOrigin) || isLater(struct.parent);
}

/** Writes each sound struct as an update of its own, and leaves it to Yjs to mark the gaps when it merges them. */
function soundParts({ structs, ds }: Decoded): Uint8Array {
  const parts = structs
    .filter((struct) => (struct instanceof Y.Item || struct instanceof Y.GC) && !isFaulty(struct))
    .map((struct) => encoded([1, 1, struct.id.client, struct.id.clock], struct));
  for (const [client, ranges] of ds.clients) {
    for (const { clock, len } of ranges) if (len > 0) parts.push(encoded([0, 1, client, 1, clock, len]));
  }
  return merged([NOTHING, ...parts]);
}

/** An update has the number of clients with structs, their structs, the number of clients with deletions, and their ranges. */
function encoded(numbers: readonly number[], struct?: Struct): Uint8Array {
  const encoder = new Y.UpdateEncoderV1();
  for (const number of numbers) encoder.writeLen(number);
  if (struct !== undefined) {
    struct.write(encoder, 0);
    encoder.writeLen(0);
  }
  return encoder.toUint8Array();
}
