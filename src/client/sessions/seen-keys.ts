/**
 * What a session has seen of each key (core/crdt/seen.ts), and the token that carries it to another process.
 *
 * Keys are known by a hash of their address. One that has no room sets a bit in an overflow filter, which is a Bloom
 * filter with one hash. An unknown key whose bit is set may have been seen, and is read from all its owners. Keys and
 * filters are forgotten when their time is over, so an old token is as good as none.
 *
 *     token   format u8 | filters: count u8, then for each: until varint | bits | keys | checksum u32
 *     keys    for each, the newest first: hash u53 | until varint | length varint | what was seen
 */

import { ALL_OWNERS, ALL_OWNERS_TEXT, joinSeen, parseSeen, seenText } from "../../core/crdt/seen.js";
import { hasBit, MalformedBytes, Reader, setBit, utf8, Writer, wordAt } from "../../util/bytes.js";
import { hash128 } from "../../util/hash.js";
import type { Address } from "../contexts.js";
import { badRequest } from "../errors.js";

interface Remembered {
  /** What was seen, as the text that nodes take. */
  readonly seen: string;
  /** When the key is forgotten, in milliseconds since 1970. */
  untilMs: number;
}

interface OverflowFilter {
  readonly bits: Uint8Array;
  /** When the last of its keys is forgotten. */
  untilMs: number;
}

/** One call of a session. */
export interface SessionCall {
  /** What the session had seen of the key when the call began. */
  readonly seen: string;
  /** Notes what the node has answered in its place. */
  onAnswered(seen: string): void;
}

/** How long a session remembers a key after its last call on it, unless its caller sets that. */
export const SESSION_TTL_MS = 3_600_000;
const KEYS_MAX = 10_000;
/** The bytes of the keys in a token. That is room for 30 registers. */
const TOKEN_KEY_BYTES_MAX = 1024;
const FILTER_BITS = 4096;
/** A busy session fills one filter while the other one waits for its end. */
const FILTERS_MAX = 2;
const TOKEN_CHARACTERS_MAX = 2800;
const FORMAT = 1;
const CHECKSUM_BYTES = 4;
const HASH_SEED = 0x73657373;

export class SeenKeys {
  /** The keys by their hashes, the one that was used last at the end. */
  private readonly keys = new Map<number, Remembered>();
  private filters: OverflowFilter[] = [];
  private evictions = 0;

  /** Throws a BadRequestError if the token is damaged. */
  constructor(
    token: string,
    private readonly ttlMs: number,
    private readonly wallMs: () => number,
    private readonly keysMax = KEYS_MAX,
  ) {
    try {
      if (token !== "") this.takeIn(token);
    } catch (error) {
      if (!(error instanceof MalformedBytes)) throw error;
      throw badRequest(
        `session: the token is not valid (${error.message}); pass on exactly what session.token() has returned, or begin a session without one`,
      );
    }
  }

  begin(address: Address): SessionCall {
    const hash = hashOf(address);
    const { evictions } = this;
    const before = this.keys.get(hash);
    const onAnswered = (answered: string) => {
      const present = this.keys.get(hash);
      // An answer includes what its call has sent, but not what other calls have seen meanwhile.
      const isUnchanged = present === before && (before !== undefined || evictions === this.evictions);
      this.remember(hash, isUnchanged ? answered : joined(this.seenOf(hash, present), answered), present);
    };
    return { seen: this.seenOf(hash, before), onAnswered };
  }

  token(): string {
    const nowMs = this.wallMs();
    const filters = this.liveFilters(nowMs).map(({ bits, untilMs }) => ({ bits: bits.slice(), untilMs }));
    const keys = new Writer();
    let keyBytes = 0;
    for (const [hash, remembered] of [...this.keys].reverse()) {
      if (remembered.untilMs <= nowMs) continue;
      const encoded = keyBytes < TOKEN_KEY_BYTES_MAX ? encodeKey(hash, remembered) : undefined;
      keyBytes += encoded?.length ?? 1;
      if (encoded !== undefined && keyBytes <= TOKEN_KEY_BYTES_MAX) keys.raw(encoded);
      else this.addToOverflow(filters, hash, remembered);
    }
    if (keyBytes === 0 && filters.length === 0) return "";
    const writer = new Writer().u8(FORMAT).u8(filters.length);
    for (const { bits, untilMs } of filters) writer.varint(untilMs).raw(bits);
    const content = writer.raw(keys.finish()).finish();
    return Buffer.concat([content, checksumOf(content)]).toString("base64url");
  }

  private takeIn(token: string): void {
    if (token.length > TOKEN_CHARACTERS_MAX) throw new MalformedBytes("it is too long");
    const bytes = Buffer.from(token, "base64url");
    const content = bytes.subarray(0, -CHECKSUM_BYTES);
    if (!bytes.subarray(-CHECKSUM_BYTES).equals(checksumOf(content))) throw new MalformedBytes("it was cut or changed");
    const reader = new Reader(content);
    if (reader.u8() !== FORMAT) throw new MalformedBytes("a later release has made it");
    const count = reader.u8();
    if (count > FILTERS_MAX) throw new MalformedBytes("it has too many parts");
    while (this.filters.length < count) {
      this.filters.push({ untilMs: reader.varint(), bits: new Uint8Array(reader.raw(FILTER_BITS / 8)) });
    }
    const keys: [number, Remembered][] = [];
    while (reader.remaining > 0) {
      const [hash, untilMs] = [reader.u53(), reader.varint()];
      const seen = Buffer.from(reader.raw(reader.varint())).toString("base64url");
      if (parseSeen(seen) === undefined) throw new MalformedBytes("one of its keys cannot be read");
      keys.push([hash, { seen, untilMs }]);
    }
    for (const [hash, remembered] of keys.reverse()) this.keys.set(hash, remembered);
  }

  private seenOf(hash: number, remembered: Remembered | undefined): string {
    if (remembered === undefined && this.filters.length === 0) return "";
    const nowMs = this.wallMs();
    if (remembered !== undefined) return remembered.untilMs > nowMs ? remembered.seen : "";
    return this.liveFilters(nowMs).some(({ bits }) => hasBit(bits, hash % FILTER_BITS)) ? ALL_OWNERS_TEXT : "";
  }

  private remember(hash: number, seen: string, present: Remembered | undefined): void {
    const { keys } = this;
    // A key without a value takes no room, unless it would otherwise be read from all its owners again.
    if (seen === "" && present === undefined && this.seenOf(hash, present) === "") return;
    const nowMs = this.wallMs();
    const untilMs = Math.max(Math.ceil(nowMs + this.ttlMs), present?.untilMs ?? 0);
    // Calls under way tell a change by a new object. Two answers `ALL_OWNERS` may stand for different states.
    const isSame = present?.seen === seen && seen !== ALL_OWNERS_TEXT && present.untilMs > nowMs;
    // To move a key to the end costs more than all else here, so a busy one is moved once a second.
    const isMoved = !isSame || Math.floor(untilMs / 1000) !== Math.floor(present.untilMs / 1000);
    if (isSame) present.untilMs = untilMs;
    if (!isMoved) return;
    keys.delete(hash);
    keys.set(hash, isSame ? present : { seen, untilMs });
    if (present !== undefined) return;
    for (const [oldest, remembered] of keys) {
      if (keys.size <= this.keysMax && remembered.untilMs > nowMs) break;
      keys.delete(oldest);
      this.evictions++;
      if (remembered.untilMs > nowMs) this.addToOverflow(this.liveFilters(nowMs), oldest, remembered);
    }
  }

  private liveFilters(nowMs: number): OverflowFilter[] {
    this.filters = this.filters.filter(({ untilMs }) => untilMs > nowMs);
    return this.filters;
  }

  /** Keys that end in the same period share a filter, so each filter ends, however busy the session is. */
  private addToOverflow(filters: OverflowFilter[], hash: number, { seen, untilMs }: Remembered): void {
    if (seen === "") return;
    const periodOf = (timeMs: number) => Math.floor(timeMs / this.ttlMs);
    let filter = filters.find((each) => periodOf(each.untilMs) === periodOf(untilMs));
    // Only a token of a session with another `ttl` can have two other periods.
    if (filters.length === FILTERS_MAX) filter ??= filters.reduce((a, b) => (a.untilMs > b.untilMs ? a : b));
    if (filter === undefined) {
      filter = { bits: new Uint8Array(FILTER_BITS / 8), untilMs };
      filters.push(filter);
    }
    filter.untilMs = Math.max(filter.untilMs, untilMs);
    setBit(filter.bits, hash % FILTER_BITS);
  }
}

/** A hash of 53 bits, which a number holds exactly. */
function hashOf({ bucket, key, sort }: Address): number {
  const digest = hash128(HASH_SEED, utf8(`${bucket}/${key.length}/${key}${sort ?? ""}`));
  return (wordAt(digest, 0) >>> 11) * 2 ** 32 + wordAt(digest, 4);
}

function encodeKey(hash: number, { seen, untilMs }: Remembered): Uint8Array {
  const bytes = Buffer.from(seen, "base64url");
  return new Writer().u53(hash).varint(untilMs).varint(bytes.length).raw(bytes).finish();
}

/** A changed bit could otherwise hide a key, and its reads would be stale in silence. */
function checksumOf(content: Uint8Array): Uint8Array {
  return hash128(HASH_SEED, content).subarray(0, CHECKSUM_BYTES);
}

function joined(a: string, b: string): string {
  return a === b ? a : seenText(joinSeen(parseSeen(a) ?? ALL_OWNERS, parseSeen(b) ?? ALL_OWNERS));
}
