/**
 * The last context that the client has read of each key.
 *
 * The client sends it with its next write of the key, so that this write gets a higher stamp than what the client has
 * read, even when the clock of the next node is behind. This is done for registers only, in cells of rows too. In a
 * bucket of siblings, a context says which values a write replaces, and only the caller can decide that.
 */

import { decodeContextToken, highestTimeUs } from "../core/crdt/causal-context.js";
import { TransientMap } from "../util/transient-map.js";
import { badRequest } from "./errors.js";

const REGISTER = "register";

/** A key, or a cell of a key. Each has its own context. */
export interface Address {
  readonly bucket: string;
  readonly key: string;
  readonly sort?: string | undefined;
}

export class Contexts {
  private readonly byKey = new TransientMap<string, Seen>();

  /** `typeOf`: the type of a bucket, for rows that of their cells; undefined until the cluster is learned. */
  constructor(
    private readonly keysMax: number,
    private readonly typeOf: (bucket: string) => string | undefined,
  ) {}

  /**
   * The context to send with a write: for a register, the higher one of the remembered and the given one. With
   * `isAlone`, only the given one: for a write with a stamp of its caller, and for a delete whose context says what to
   * delete.
   */
  forWrite(address: Address, given: string | undefined, isAlone = false): string | undefined {
    if (given !== undefined && !/^[A-Za-z0-9_-]*$/.test(given))
      throw badRequest("context is not valid: pass it on exactly as an earlier answer gave it");
    if (isAlone || this.typeOf(address.bucket) !== REGISTER) return given;
    const known = this.byKey.get(idOf(address));
    if (known === undefined || given === undefined) return known?.context ?? given;
    return higher(known, given).context;
  }

  onSeen(address: Address, context: string): void {
    const type = this.typeOf(address.bucket);
    if (type !== undefined && type !== REGISTER) return;
    const id = idOf(address);
    const known = this.byKey.get(id);
    if (known !== undefined) this.byKey.delete(id);
    this.byKey.set(id, known === undefined ? seenOf(context) : higher(known, context));
    if (this.byKey.size > this.keysMax) this.byKey.deleteOldest();
  }
}

/** The id of an address. It is unambiguous: bucket names have no slash, and in a bucket either all keys have cells or none. */
function idOf({ bucket, key, sort }: Address): string {
  return sort === undefined ? `${bucket}/${key}` : `${bucket}/${key.length}/${key}${sort}`;
}

interface Seen {
  readonly context: string;
  readonly timeUs: number;
}

/** The later context by its stamps, because answers may arrive in another order. */
function higher(known: Seen, context: string): Seen {
  if (known.context === context) return known;
  const seen = seenOf(context);
  return known.timeUs > seen.timeUs ? known : seen;
}

function seenOf(context: string): Seen {
  return { context, timeUs: timeUsOf(context) ?? 0 };
}

/** The time of the latest write that a context has seen, by the cluster's clock; undefined if it cannot be read. */
export function timeUsOf(context: string): number | undefined {
  const decoded = decodeContextToken(Buffer.from(context, "base64url"));
  return decoded && highestTimeUs(decoded);
}
