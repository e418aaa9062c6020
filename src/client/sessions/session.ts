/**
 * The class behind `db.session()`. Its buckets are ordinary ones, whose requests also say what the session has seen.
 */

import { parseDurationMs } from "../../util/text.js";
import { ClientBucket } from "../buckets/bucket.js";
import { levelsOf } from "../checks/arguments.js";
import { checkBucketOptions, checkOptions } from "../checks/option-checks.js";
import { BadRequestError, badRequest } from "../errors.js";
import type { InSession } from "../requests/key-request.js";
import type { ClientDeps } from "../shared.js";
import type { Address } from "../types/address.js";
import type { Bucket } from "../types/bucket-types.js";
import type { Consistency, SchemaOptions } from "../types/options.js";
import { shown } from "../values/json.js";
import { SchemaBucket } from "../values/schema.js";
import { CookieOfWrites } from "./cookies.js";
import { isQuorum, warnIfLowered } from "./levels.js";
import { SessionRequest } from "./request.js";
import { SESSION_TTL_MS, SeenKeys, type SessionKind } from "./seen-keys.js";
import {
  LIST_CALLS,
  SESSION_CALLS,
  type SessionCookie,
  type SessionOptions,
  type SessionTokens,
  type WritesSession,
  type WritesSessionBucket,
} from "./types.js";

const TTL_MS_MAX = 365 * 24 * 3_600_000;

/** Batches and transactions refuse these by name: they would leave the session without a sign. */
export const SESSION_BUCKET_OBJECTS = new WeakSet<object>();

export class ClientSession implements WritesSession {
  private readonly shared: ClientDeps;
  private readonly keys: SeenKeys;
  private readonly writes: CookieOfWrites;
  private readonly isOfWrites: boolean;

  constructor(
    shared: ClientDeps,
    given: SessionTokens,
    private readonly options: SessionOptions,
  ) {
    const tokens = checkedTokens(given);
    checkOptions("session", options);
    const { remember = "all" } = options;
    if (remember !== "all" && remember !== "writes")
      throw badRequest(`session: remember takes 'all' or 'writes', not ${shown(remember)}`);
    this.isOfWrites = remember === "writes";

    const isTooLow = this.isOfWrites && !isQuorum(shared.levels.write);
    const levels = levelsOf(options, isTooLow ? { read: shared.levels.read } : shared.levels);
    this.shared = { ...shared, levels };

    const ttlMs = ttlMsOf(options);
    const byLevels: SessionKind = isQuorum(levels.read) && isQuorum(levels.write) ? "quorum" : "any";
    this.keys = new SeenKeys("", ttlMs, () => shared.world.wallMs(), undefined, this.isOfWrites ? "writes" : byLevels);
    this.writes = new CookieOfWrites(this.keys, ttlMs);
    for (const token of tokens) this.join(token, this.isOfWrites && Array.isArray(given));
  }

  bucket<Value, Input>(
    name: string,
    options: Partial<SchemaOptions<Value, Input>> = {},
  ): WritesSessionBucket<Value, Input> {
    checkBucketOptions(options);
    const shared = { ...this.shared, levels: levelsOf(options, this.shared.levels), session: this.begin };
    const { schema } = options;
    const whole = schema === undefined ? new ClientBucket(shared, name, 0) : new SchemaBucket(shared, name, schema);
    const calls = SESSION_CALLS.map((call) => [call, whole[call].bind(whole)]);
    const lists = this.isOfWrites
      ? LIST_CALLS.map((call) => [call, this.listCall(name, call, shared.levels.read)])
      : [];
    const bucket = { name, ...Object.fromEntries([...calls, ...lists]) };
    SESSION_BUCKET_OBJECTS.add(bucket);
    return bucket;
  }

  token(): string {
    return this.keys.token();
  }

  cookie(): SessionCookie | undefined {
    if (!this.isOfWrites) throw badRequest("session.cookie needs db.session(tokens, { remember: 'writes' })");
    return this.writes.cookie();
  }

  /** One damaged cookie must neither lock its user out, nor hide the write that it had. */
  private join(token: string, mayBeDamaged: boolean): void {
    try {
      this.keys.join(token);
    } catch (error) {
      if (!mayBeDamaged || !(error instanceof BadRequestError)) throw error;
      this.keys.join(this.keys.tokenOfAnyWrites());
    }
  }

  /** A quorum has all writes of the session, so a list needs to know nothing of them. */
  private listCall(name: string, call: (typeof LIST_CALLS)[number], level: Consistency | undefined): unknown {
    return (...parameters: unknown[]): unknown => {
      const levels = { read: isQuorum(level) ? level : "QUORUM" };
      const bucket: Bucket = new ClientBucket({ ...this.shared, levels }, name, 0);
      const { r, consistency } = Object(parameters.at(-1));
      if ((r ?? consistency ?? level) === undefined) warnIfLowered(this.shared, name, "read", "QUORUM");
      return Reflect.apply(bucket[call], bucket, parameters);
    };
  }

  private readonly begin = (address: Address, isWrite: boolean, named: Consistency | undefined): InSession => {
    const { shared, isOfWrites } = this;
    const ownLevel = isWrite && isOfWrites ? "QUORUM" : undefined;
    if (ownLevel !== undefined && !isQuorum(named ?? ownLevel)) {
      throw badRequest(
        `a session with remember: 'writes' writes at QUORUM, EACH_QUORUM or ALL, not at ${shown(named)}; leave the level out, or write through db.bucket`,
      );
    }

    const call = this.keys.begin(address);
    return new SessionRequest(call, named ?? ownLevel, (seen, isAtQuorum, isReset) => {
      // A read brings all that it returns to its replicas. A write may bring them only its own change.
      if (isWrite || !isOfWrites) call.onAnswered(seen, isAtQuorum && (!isWrite || call.isOnQuorum));
      else if (isReset) call.onAnswered(seen, true);
      if (isWrite && isOfWrites) this.writes.onWritten(address);
      if (named === undefined) warnIfLowered(shared, address.bucket, isWrite ? "write" : "read", ownLevel ?? "ONE");
      if (isReset) this.options.onReset?.({ ...address, sort: address.sort });
    });
  };
}

function checkedTokens(given: SessionTokens): string[] {
  const tokens = [given].flat().map((token) => token ?? "");
  if (tokens.every((token) => typeof token === "string")) return tokens;
  throw badRequest(`session takes a token, a list of tokens or undefined, and then its options, not ${shown(given)}`);
}

function ttlMsOf({ ttl = SESSION_TTL_MS }: SessionOptions): number {
  const ttlMs = typeof ttl === "string" ? parseDurationMs(ttl) : ttl;
  if (typeof ttlMs === "number" && ttlMs >= 1 && ttlMs <= TTL_MS_MAX) return ttlMs;
  throw badRequest(`session: ttl takes a duration such as '10m', or milliseconds, up to a year, not ${shown(ttl)}`);
}
