/**
 * The class behind `db.session()`. Its buckets are ordinary ones, whose requests also say what the session has seen.
 */

import { ALL_OWNERS_TEXT, seenTextOfRegister } from "../../core/crdt/seen.js";
import { parseDurationMs } from "../../util/text.js";
import { levelsOf } from "../arguments.js";
import { ClientBucket } from "../bucket.js";
import type { HttpAnswer } from "../connection/messages.js";
import type { Address } from "../contexts.js";
import { badRequest } from "../errors.js";
import { shown } from "../json.js";
import { checkBucketOptions, checkOptions } from "../option-checks.js";
import type { SchemaOptions } from "../options.js";
import { SchemaBucket } from "../schema.js";
import type { ClientParts, InSession } from "../shared.js";
import { SESSION_TTL_MS, SeenKeys } from "./seen-keys.js";
import { SESSION_CALLS, type Session, type SessionBucket, type SessionOptions } from "./types.js";

const TTL_MS_MAX = 365 * 24 * 3_600_000;

/** Batches and transactions refuse these by name: they would leave the session without a sign. */
export const SESSION_BUCKET_OBJECTS = new WeakSet<object>();

export class ClientSession implements Session {
  private readonly shared: ClientParts;
  private readonly keys: SeenKeys;

  constructor(
    shared: ClientParts,
    token: string | null | undefined,
    private readonly options: SessionOptions,
  ) {
    if (typeof (token ?? "") !== "string")
      throw badRequest(`session takes a token or undefined, and then its options, not ${shown(token)}`);
    checkOptions("session", options);
    this.keys = new SeenKeys(token ?? "", ttlMsOf(options), () => shared.world.wallMs());
    this.shared = { ...shared, levels: levelsOf(options, shared.levels), session: (address) => this.begin(address) };
  }

  bucket<Value, Input>(name: string, options: Partial<SchemaOptions<Value, Input>> = {}): SessionBucket<Value, Input> {
    checkBucketOptions(options);
    const shared = { ...this.shared, levels: levelsOf(options, this.shared.levels) };
    const { schema } = options;
    const whole = schema === undefined ? new ClientBucket(shared, name, 0) : new SchemaBucket(shared, name, schema);
    const calls = SESSION_CALLS.map((call) => [call, whole[call].bind(whole)]);
    const bucket = { name, ...Object.fromEntries(calls) };
    SESSION_BUCKET_OBJECTS.add(bucket);
    return bucket;
  }

  token(): string {
    return this.keys.token();
  }

  private begin(address: Address): InSession {
    const call = this.keys.begin(address);
    const onAnswer = ({ headers, replicas }: HttpAnswer) => {
      // A direct answer has no such header, and is given only if the context of its register is all that the session has now seen.
      const ifAbsent = () => (replicas ? seenTextOfRegister(String(headers["murmur-context"])) : ALL_OWNERS_TEXT);
      call.onAnswered((headers["murmur-seen"] as string | undefined) ?? ifAbsent());
      if (headers["murmur-reset"] !== undefined) this.options.onReset?.({ ...address, sort: address.sort });
    };
    return { parameter: `seen=${call.seen}&`, onAnswer };
  }
}

function ttlMsOf({ ttl = SESSION_TTL_MS }: SessionOptions): number {
  const ttlMs = typeof ttl === "string" ? parseDurationMs(ttl) : ttl;
  if (typeof ttlMs === "number" && ttlMs >= 1 && ttlMs <= TTL_MS_MAX) return ttlMs;
  throw badRequest(`session: ttl takes a duration such as '10m', or milliseconds, up to a year, not ${shown(ttl)}`);
}
