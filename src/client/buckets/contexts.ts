/**
 * The last context that the client has read of each key.
 *
 * The client sends it with its next write of the key, so that this write gets a higher stamp than what the client has
 * read, even when the clock of the next node is behind. This is done for registers only, in cells of rows too. In a
 * bucket of siblings, a context says which values a write replaces, and only the caller can decide that.
 */

import { decodeContextToken, highestTimeUs } from "../../core/crdt/causal-context.js";
import { TransientMap } from "../../util/transient-map.js";
import { badRequest } from "../errors.js";
import type { Address } from "../types/address.js";
import { described } from "../values/json.js";

const REGISTER = "register";

export class Contexts {
  private readonly byKey = new TransientMap<string, Seen>();
  /** The ends of a list of all entries, in the order of their last use. To move an entry in the map would cost more. */
  private oldest: Seen | undefined;
  private newest: Seen | undefined;

  /** `typeOf`: the type of a bucket, for rows that of their cells; undefined while the client is not sure. */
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
      throw badRequest(
        `context is not valid: pass it on exactly as an earlier answer gave it; this is ${described(given)}`,
      );
    if (isAlone || this.typeOf(address.bucket) !== REGISTER) return given;
    const known = this.byKey.get(idOf(address));
    if (known === undefined || given === undefined) return known?.context ?? given;
    return higher(known.context, given);
  }

  onSeen(address: Address, context: string): void {
    const type = this.typeOf(address.bucket);
    if (type !== undefined && type !== REGISTER) return;
    const id = idOf(address);
    const known = this.byKey.get(id);
    if (known !== undefined) {
      this.unlink(known);
      if (context !== known.context) raise(known, context);
    }
    const seen = known ?? { id, context, timeUs: undefined, older: undefined, newer: undefined };
    if (known === undefined) this.byKey.set(id, seen);
    this.addAsNewest(seen);
    if (this.byKey.size <= this.keysMax || this.oldest === undefined) return;
    this.byKey.delete(this.oldest.id);
    this.unlink(this.oldest);
  }

  private addAsNewest(seen: Seen): void {
    seen.older = this.newest;
    if (this.newest === undefined) this.oldest = seen;
    else this.newest.newer = seen;
    this.newest = seen;
  }

  private unlink(seen: Seen): void {
    const { older, newer } = seen;
    if (older === undefined) this.oldest = newer;
    else older.newer = newer;
    if (newer === undefined) this.newest = older;
    else newer.older = older;
    // A dropped entry must not keep those after it alive.
    seen.older = undefined;
    seen.newer = undefined;
  }
}

/** The id of an address. It is unambiguous: bucket names have no slash, and in a bucket either all keys have cells or none. */
function idOf({ bucket, key, sort }: Address): string {
  return sort === undefined ? `${bucket}/${key}` : `${bucket}/${key.length}/${key}${sort}`;
}

interface Seen {
  readonly id: string;
  context: string;
  /** The time in `context`, once it was needed. */
  timeUs: number | undefined;
  older: Seen | undefined;
  newer: Seen | undefined;
}

/** Keeps the later of two contexts, as `higher` does, but decodes each of them only once. */
function raise(known: Seen, context: string): void {
  const timeUs = timeUsOf(context) ?? 0;
  known.timeUs ??= timeUsOf(known.context) ?? 0;
  if (known.timeUs > timeUs) return;
  known.context = context;
  known.timeUs = timeUs;
}

/** The later context by its stamps, because responses may arrive in another order. */
function higher(known: string, context: string): string {
  return known === context || (timeUsOf(known) ?? 0) > (timeUsOf(context) ?? 0) ? known : context;
}

/** The time of the latest write that a context has seen, by the cluster's clock; undefined if it cannot be read. */
export function timeUsOf(context: string): number | undefined {
  const decoded = decodeContextToken(Buffer.from(context, "base64url"));
  return decoded && highestTimeUs(decoded);
}
