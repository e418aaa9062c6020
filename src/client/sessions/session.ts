/**
 * The class behind `db.session()`. A session remembers what its calls have seen of each key (seen-keys.ts), and sends
 * that with its next request for the key (request.ts), so that no node responds with an older state.
 *
 * Reads default to the level ONE, and writes to the level of their bucket. With `remember: 'all'`, it remembers both.
 * With `remember: 'writes'`, it remembers only writes, and makes them at a quorum at least. Any read of that quorum
 * then includes them (bucket-quorums.ts), so such a session can also offer listings, and fits into cookies (cookies.ts).
 */

import { parseDurationMs } from "../../util/text.js";
import { ClientBucket } from "../buckets/bucket.js";
import { levelsOf } from "../checks/arguments.js";
import { checkBucketOptions, checkOptions } from "../checks/option-checks.js";
import { checkLocalLevel } from "../cluster/local-levels.js";
import { BadRequestError, badRequest } from "../errors.js";
import type { InSession } from "../requests/key-request.js";
import type { ClientDeps } from "../shared.js";
import { callersContext, type InContext } from "../time/callers-context.js";
import type { Address } from "../types/address.js";
import type { Bucket } from "../types/bucket-types.js";
import type { Consistency, SchemaOptions } from "../types/options.js";
import { described, shown } from "../values/json.js";
import { SchemaBucket } from "../values/schema.js";
import { inMs } from "../values/temporal.js";
import { BucketQuorums } from "./bucket-quorums.js";
import { CookieOfWrites } from "./cookies.js";
import { isAnyQuorum, isLocalQuorum, isQuorum, warnIfLowered } from "./levels.js";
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
import { areUsual } from "./used-majorities.js";

const TTL_MS_MAX = 365 * 24 * 3_600_000;

/** The buckets of all sessions. Batches and transactions refuse them, because no session covers those calls. */
export const SESSION_BUCKET_OBJECTS = new WeakSet<object>();

export class ClientSession implements WritesSession {
  private readonly shared: ClientDeps;
  private readonly seenKeys: SeenKeys;
  private readonly cookieOfWrites: CookieOfWrites;
  private readonly remembersOnlyWrites: boolean;
  private readonly clientWriteLevel: Consistency | undefined;
  /** Only a session with a callback needs the context of its caller. */
  private readonly inContext: InContext | undefined;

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
    this.remembersOnlyWrites = remember === "writes";
    this.inContext = options.onReset && callersContext();

    // A session of writes inherits the client's write level only if that level is a quorum in every bucket.
    this.clientWriteLevel = shared.levels.write;
    const inheritsWriteLevel = !this.remembersOnlyWrites || isQuorum(shared.levels.write);
    const levels = levelsOf(options, inheritsWriteLevel ? shared.levels : { read: shared.levels.read });
    this.shared = { ...shared, levels };

    const ttlMs = ttlMsOf(options);
    const kindByLevels: SessionKind = isQuorum(levels.read) && isQuorum(levels.write) ? "quorum" : "any";
    const kind = this.remembersOnlyWrites ? "writes" : kindByLevels;
    this.seenKeys = new SeenKeys("", ttlMs, () => shared.world.wallMs(), undefined, kind);
    this.cookieOfWrites = new CookieOfWrites(this.seenKeys, ttlMs);

    const areCookies = this.remembersOnlyWrites && Array.isArray(given);
    for (const token of tokens) {
      if (areCookies) this.joinCookie(token);
      else this.seenKeys.join(token);
    }
  }

  /** Wraps an ordinary bucket in an object that has only the methods for which the session's guarantees hold. */
  bucket<Value, Input>(
    name: string,
    options: Partial<SchemaOptions<Value, Input>> = {},
  ): WritesSessionBucket<Value, Input> {
    checkBucketOptions(options);
    const levels = levelsOf(options, this.shared.levels);
    const { majorities } = this.seenKeys;
    const quorums = new BucketQuorums(this.shared.knownNodes, majorities, name, levels.write ?? this.clientWriteLevel);
    const session: ClientDeps["session"] = (address, isWrite, level) =>
      this.beginRequest(quorums, address, isWrite, level);
    const needsSettings = this.shared.needsSettings === true || !areUsual(majorities.live);
    const shared = { ...this.shared, levels, session, needsSettings, writesAtQuorum: this.remembersOnlyWrites };
    const { schema } = options;
    const ordinary = schema === undefined ? new ClientBucket(shared, name, 0) : new SchemaBucket(shared, name, schema);

    const keyMethods = SESSION_CALLS.map((call) => [call, ordinary[call].bind(ordinary)]);
    const listCalls = this.remembersOnlyWrites ? LIST_CALLS : [];
    const listMethods = listCalls.map((call) => [call, this.listMethod(name, call, quorums, levels.read)]);
    const bucket = { name, ...Object.fromEntries([...keyMethods, ...listMethods]) };
    SESSION_BUCKET_OBJECTS.add(bucket);
    return bucket;
  }

  token(): string {
    return this.seenKeys.token();
  }

  cookie(): SessionCookie | undefined {
    if (!this.remembersOnlyWrites) throw badRequest("session.cookie needs db.session(tokens, { remember: 'writes' })");
    return this.cookieOfWrites.cookie();
  }

  /**
   * A browser sends a damaged cookie again and again, so an error would lock its user out. But the cookie may stand for
   * a write of any key, so the session then reads all keys at QUORUM.
   */
  private joinCookie(token: string): void {
    try {
      this.seenKeys.join(token);
    } catch (error) {
      if (!(error instanceof BadRequestError)) throw error;
      this.seenKeys.join(this.seenKeys.tokenOfAnyWrites());
    }
  }

  /** Makes a method such as `keys` or `range`. It reads at a quorum by default, which has all the session's writes. */
  private listMethod(
    name: string,
    call: (typeof LIST_CALLS)[number],
    quorums: BucketQuorums,
    level: Consistency | undefined,
  ): unknown {
    return (...parameters: unknown[]): unknown => {
      // Each request asks anew, because the session may write, or the client learn the cluster, between two pages.
      const levels = {
        get read() {
          return quorums.readLevel(level);
        },
      };
      const { knownNodes } = this.shared;
      const needsSettings = knownNodes.localLevels.isTied || !areUsual(this.seenKeys.majorities.live);
      const bucket: Bucket = new ClientBucket(
        { ...this.shared, levels, localClientLevels: undefined, needsSettings },
        name,
        0,
      );
      const { r, consistency } = Object(parameters.at(-1));
      const askedLevel = r ?? consistency ?? level;
      if (askedLevel === undefined) warnIfLowered(this.shared, name, "QUORUM");
      return Reflect.apply(bucket[call], bucket, parameters);
    };
  }

  /** The session's buckets call this for each request. `askedLevel` is the level that the application has chosen. */
  private beginRequest(
    quorums: BucketQuorums,
    address: Address,
    isWrite: boolean,
    askedLevel?: Consistency,
  ): InSession {
    const { shared, remembersOnlyWrites } = this;
    const isQuorumWrite = isWrite && remembersOnlyWrites;
    if (isQuorumWrite && !isQuorum(askedLevel ?? "QUORUM") && !isLocalQuorum(askedLevel)) {
      throw badRequest(
        `a session with remember: 'writes' writes at LOCAL_QUORUM, QUORUM, EACH_QUORUM or ALL, not at ${shown(askedLevel)}; leave the level out, or write through db.bucket`,
      );
    }

    const level = askedLevel ?? (isWrite ? quorums.writeLevel(isQuorumWrite) : undefined);
    if (isWrite) checkLocalLevel(shared, address.bucket, "write", level);
    const call = this.seenKeys.begin(address);
    return new SessionRequest(call, level, quorums, ({ seen, isReset, level: usedLevel, datacenter }) => {
      const isKnownQuorum = datacenter === undefined ? isQuorum(usedLevel) : isAnyQuorum(usedLevel);
      const isAtQuorum = remembersOnlyWrites ? isWrite : isKnownQuorum;
      const majorities = isAtQuorum ? quorums.majoritiesOf(usedLevel, datacenter) : [];
      if (isWrite) {
        // A write may send only its own change. So a quorum has all that was seen only if it had the earlier state too.
        call.onResponse(seen, isAtQuorum && call.isOnQuorum);
      } else if (!remembersOnlyWrites) {
        // A read repairs the replicas that it asks, so they have all that it returns.
        call.onResponse(seen, isAtQuorum);
      } else if (isReset) {
        // No replica has the remembered write any more, so later reads must stop asking for it.
        call.onResponse(seen, true);
      }

      if (isAtQuorum) this.seenKeys.majorities.add(majorities, this.seenKeys.untilMs);
      if (isQuorumWrite) this.cookieOfWrites.onWritten(address, majorities);
      if (askedLevel === undefined && !isWrite) warnIfLowered(shared, address.bucket, "ONE");
      if (isReset) this.inContext?.(() => this.options.onReset?.({ ...address, sort: address.sort }));
    });
  }
}

function checkedTokens(given: SessionTokens): string[] {
  const tokens = [given].flat().map((token) => token ?? "");
  if (tokens.every((token) => typeof token === "string")) return tokens;
  throw badRequest(
    `session takes a token, a list of tokens or undefined, and then its options, not ${described(given)}`,
  );
}

function ttlMsOf({ ttl = SESSION_TTL_MS }: SessionOptions): number {
  const ttlMs = typeof ttl === "string" ? parseDurationMs(ttl) : inMs(ttl, "session: ttl");
  if (typeof ttlMs === "number" && ttlMs >= 1 && ttlMs <= TTL_MS_MAX) return ttlMs;
  throw badRequest(`session: ttl takes a duration such as '10m', or milliseconds, up to a year, not ${shown(ttl)}`);
}
