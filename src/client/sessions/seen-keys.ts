/**
 * What a session has seen of each key (core/crdt/seen.ts). A token carries that to another process (token.ts).
 *
 * Keys are known by a hash of their address. One that has no room sets a bit in an overflow filter, which is a Bloom
 * filter with one hash. An unknown key whose bit is set may have been seen. It is read at a quorum if the filter has only
 * keys that were on a quorum, and otherwise from all its replicas. Keys and filters are forgotten when their time is
 * over, so an old token is as good as none.
 */

import { ALL_REPLICAS, ALL_REPLICAS_TEXT, joinSeen, parseSeen, seenText } from "../../core/crdt/seen.js";
import { hasBit, MalformedBytes, setBit, utf8, wordAt } from "../../util/bytes.js";
import { hash128 } from "../../util/hash.js";
import { badRequest } from "../errors.js";
import type { Address } from "../types/address.js";
import {
  countFitting,
  decodeToken,
  emptyFilter,
  encodeToken,
  FILTERS_MAX,
  fullFilter,
  HASH_SEED,
  type KeyEntry,
  type OverflowFilter,
  type Remembered,
  roomFor,
  TOKEN_CHARACTERS_MAX,
  type TokenContent,
} from "./token.js";
import { USUAL_MAJORITIES, UsedMajorities, type UsedMajority } from "./used-majorities.js";

/** One call of a session, with what the session had seen of the key when the call began. */
export interface SessionCall extends Pick<Remembered, "seen" | "isOnQuorum"> {
  /** Notes the `seen` of the response, which replaces the one that was sent, and whether a quorum has it. */
  onResponse(seen: string, isOnQuorum?: boolean): void;
}

/**
 * With `quorum`, a session reads and writes at QUORUM, and a token that does not tell its levels is taken to have the
 * same. With `writes`, the session has `remember: 'writes'`: all is taken to be on a quorum, and its token is smaller.
 */
export type SessionKind = "any" | "quorum" | "writes";

/** How long a session remembers a key after its last call on it, unless its caller sets that. */
export const SESSION_TTL_MS = 3_600_000;
const KEYS_MAX = 10_000;
/** The bytes of the keys in a token. That is room for 30 registers. */
const KEY_BYTES_MAX = 1024;
const KEY_BYTES_BESIDE_ALL_FILTERS_MAX = 768;
/** That is room for 14 registers, and keeps the token within 1,024 characters. */
const WRITTEN_KEY_BYTES_MAX = 480;
const NOTHING: Readonly<Remembered> = { seen: "", isOnQuorum: true, untilMs: 0 };

export class SeenKeys {
  /** Whoever says that a response is on a quorum adds here on which. */
  readonly majorities: UsedMajorities;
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
    private readonly kind: SessionKind = "any",
  ) {
    this.majorities = new UsedMajorities(wallMs);
    this.join(token);
  }

  /** Adds what a token has seen, before the first call. Throws a BadRequestError if the token is damaged. */
  join(token: string): void {
    if (token === "") return;
    const { keys, filters, majorities = usualMajoritiesOf({ keys, filters }) } = this.contentOf(token);
    for (const majority of majorities) this.majorities.add([majority], majority.untilMs);
    const theirs = new Map(keys.toReversed());
    // A key that one side has may have overflowed at the other side, after a later write.
    const hashes = filters.length === 0 ? theirs.keys() : new Set([...this.keys.keys(), ...theirs.keys()]);
    for (const hash of hashes) {
      const own = this.stateOf(hash, this.keys.get(hash));
      const both = joined(own, this.stateOf(hash, theirs.get(hash), filters));
      if (theirs.has(hash)) this.keys.delete(hash);
      this.keys.set(hash, both);
    }

    for (const filter of filters) {
      const { bits } = this.filterFor(this.filters, filter);
      // A hash has the same bit in a smaller filter, modulo the size of that filter.
      for (const [index, byte] of filter.bits.entries()) (bits[index % bits.length] as number) |= byte;
    }
  }

  begin(address: Address): SessionCall {
    const hash = hashOf(address);
    const { evictions } = this;
    const before = this.keys.get(hash);
    const sent = this.stateOf(hash, before);
    const onResponse = (seen: string, isOnQuorum = false) => {
      const wasOnQuorum = seen === "" || (sent.isOnQuorum && isSameState(seen, sent.seen));
      const returned = { seen, isOnQuorum: isOnQuorum || wasOnQuorum, untilMs: 0 };
      const present = this.keys.get(hash);
      // A response includes what its call has sent, but not what other calls have seen meanwhile.
      const isUnchanged = present === before && (before !== undefined || evictions === this.evictions);
      this.remember(hash, isUnchanged ? returned : joined(this.stateOf(hash, present), returned), present);
    };
    return { seen: sent.seen, isOnQuorum: sent.isOnQuorum, onResponse };
  }

  token(): string {
    const majorities = this.majorities.live;
    const within = (keyBytesMax: number, formatMin: 1 | 2) =>
      encodeToken(this.contentWithin(keyBytesMax - roomFor(majorities)), formatMin, majorities);
    if (this.kind === "writes") return within(WRITTEN_KEY_BYTES_MAX, 2);
    const token = within(KEY_BYTES_MAX, 1);
    return token.length <= TOKEN_CHARACTERS_MAX ? token : within(KEY_BYTES_BESIDE_ALL_FILTERS_MAX, 1);
  }

  /** When a key that is used now will be forgotten. */
  get untilMs(): number {
    return Math.ceil(this.wallMs() + this.ttlMs);
  }

  /** A short token that stands for any writes at a quorum until now: all keys have overflowed in it. */
  tokenOfAnyWrites(majorities: readonly UsedMajority[] = []): string {
    return encodeToken({ keys: [], filters: [fullFilter(this.untilMs)] }, 2, majorities);
  }

  private contentWithin(keyBytesMax: number): TokenContent {
    const nowMs = this.wallMs();
    const filters = this.liveFilters(nowMs).map((filter) => ({ ...filter, bits: filter.bits.slice() }));
    const keys = [...this.keys].filter(([, { untilMs }]) => untilMs > nowMs).reverse();
    const overflow = keys.splice(countFitting(keys, keyBytesMax));
    for (const [hash, remembered] of overflow) this.addToOverflow(filters, hash, remembered);
    return { keys, filters };
  }

  /** What a token has that is not forgotten yet. */
  private contentOf(token: string): TokenContent & { readonly majorities: readonly UsedMajority[] | undefined } {
    try {
      const { keys, filters, hasLevels, majorities } = decodeToken(token);
      const nowMs = this.wallMs();
      const assumed = (this.kind === "writes" || (this.kind === "quorum" && !hasLevels)) && { isOnQuorum: true };
      return {
        majorities,
        keys: keys.flatMap(([hash, key]): KeyEntry[] => (key.untilMs > nowMs ? [[hash, { ...key, ...assumed }]] : [])),
        filters: filters.flatMap((filter) => (filter.untilMs > nowMs ? { ...filter, ...assumed } : [])),
      };
    } catch (error) {
      if (!(error instanceof MalformedBytes)) throw error;
      throw badRequest(
        `session: the token is not valid (${error.message}); pass on exactly what session.token() has returned, or begin a session without one`,
      );
    }
  }

  /** What is known of a key: what is remembered of it, or else what the filters say. */
  private stateOf(
    hash: number,
    remembered: Remembered | undefined,
    filters: readonly OverflowFilter[] = this.filters,
  ): Readonly<Remembered> {
    if (remembered === undefined && filters.length === 0) return NOTHING;
    const nowMs = this.wallMs();
    if (remembered !== undefined) return remembered.untilMs > nowMs ? remembered : NOTHING;
    return filters
      .filter(({ bits, untilMs }) => untilMs > nowMs && hasBit(bits, bitOf(hash, bits)))
      .map(({ isOnQuorum, untilMs }) => ({ seen: ALL_REPLICAS_TEXT, isOnQuorum, untilMs }))
      .reduce(joined, NOTHING);
  }

  private remember(hash: number, { seen, isOnQuorum }: Remembered, present: Remembered | undefined): void {
    const { keys } = this;
    // A key without a value takes no room, unless it would otherwise count as overflowed again.
    if (seen === "" && present === undefined && this.stateOf(hash, present).seen === "") return;
    const nowMs = this.wallMs();
    const untilMs = Math.max(Math.ceil(nowMs + this.ttlMs), present?.untilMs ?? 0);
    // A read below a quorum renews a key that stays on the majorities of an earlier call.
    if (isOnQuorum && this.kind !== "writes") this.majorities.renew(nowMs, untilMs);
    // Calls under way tell a change by a new object.
    const isSame = present?.isOnQuorum === isOnQuorum && isSameState(present.seen, seen) && present.untilMs > nowMs;
    // To move a key to the end costs more than all else here, so a busy one is moved once a second.
    const isMoved = !isSame || Math.floor(untilMs / 1000) !== Math.floor(present.untilMs / 1000);
    if (isSame) present.untilMs = untilMs;
    if (!isMoved) return;

    keys.delete(hash);
    keys.set(hash, isSame ? present : { seen, isOnQuorum, untilMs });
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

  private addToOverflow(filters: OverflowFilter[], hash: number, remembered: Remembered): void {
    if (remembered.seen === "") return;
    const { bits } = this.filterFor(filters, remembered);
    setBit(bits, bitOf(hash, bits));
  }

  /** Keys of one kind that end in the same period share a filter, so each filter ends, however busy the session is. */
  private filterFor(filters: OverflowFilter[], { isOnQuorum, untilMs }: Remembered | OverflowFilter): OverflowFilter {
    const periodOf = (timeMs: number) => Math.floor(timeMs / this.ttlMs);
    const ofKind = filters.filter((each) => each.isOnQuorum === isOnQuorum);
    let filter = ofKind.find((each) => periodOf(each.untilMs) === periodOf(untilMs));
    // Only a token of a session with another `ttl` can have two other periods.
    if (ofKind.length === FILTERS_MAX) filter ??= ofKind.reduce((a, b) => (a.untilMs > b.untilMs ? a : b));
    if (filter === undefined) {
      filter = emptyFilter(isOnQuorum, untilMs);
      filters.push(filter);
    }
    filter.untilMs = Math.max(filter.untilMs, untilMs);
    return filter;
  }
}

/** The majorities of a token that names none. */
function usualMajoritiesOf({ keys, filters }: TokenContent): UsedMajority[] {
  const all = [...keys.flatMap(([, key]) => (key.seen === "" ? [] : key)), ...filters];
  const untilMs = Math.max(0, ...all.map((each) => (each.isOnQuorum ? each.untilMs : 0)));
  return USUAL_MAJORITIES.map((majority) => ({ ...majority, untilMs }));
}

/** Whether the session cannot name what it has seen of a key, but a read at a quorum finds it. */
export function needsQuorum({ seen, isOnQuorum }: SessionCall): boolean {
  return isOnQuorum && seen === ALL_REPLICAS_TEXT;
}

/** A hash of 53 bits, which a number holds exactly. */
export function hashOf({ bucket, key, sort }: Address): number {
  const digest = hash128(HASH_SEED, utf8(`${bucket}/${key.length}/${key}${sort ?? ""}`));
  return (wordAt(digest, 0) >>> 11) * 2 ** 32 + wordAt(digest, 4);
}

function bitOf(hash: number, bits: Uint8Array): number {
  return hash % (8 * bits.length);
}

/** Two responses with `ALL_REPLICAS` may stand for different states. */
function isSameState(a: string, b: string): boolean {
  return a === b && a !== ALL_REPLICAS_TEXT;
}

function joined(a: Readonly<Remembered>, b: Readonly<Remembered>): Remembered {
  const untilMs = Math.max(a.untilMs, b.untilMs);
  if (a.seen === "" || b.seen === "") return { ...(a.seen === "" ? b : a), untilMs };
  if (isSameState(a.seen, b.seen)) return { seen: a.seen, isOnQuorum: a.isOnQuorum || b.isOnQuorum, untilMs };
  const seen = seenText(joinSeen(parseSeen(a.seen) ?? ALL_REPLICAS, parseSeen(b.seen) ?? ALL_REPLICAS));
  return { seen, isOnQuorum: a.isOnQuorum && b.isOnQuorum, untilMs };
}
