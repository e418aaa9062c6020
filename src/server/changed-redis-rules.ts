/**
 * The check at a node's start that a change of `redis.rules` hides no keys. A rule moves no data, so Redis' clients would
 * no longer find a key for which the new rules name another bucket or database.
 */
import { type ClusterConfig, EXACT_BUCKET, REDIS_BUCKET, type RedisRule } from "../core/config/cluster.js";
import { entryNameOf } from "../core/crdt/encoding.js";
import { rulesText } from "../core/membership/shared-settings.js";
import type { Storage } from "../core/ports.js";
import { ownKey, ownRecord, readOwnRecord } from "../core/replica/storage-keys.js";
import { bytesToMapKey, utf8 } from "../util/bytes.js";
import { DATABASES, parseStoredName } from "../util/redis-keys.js";
import { findValue, wasExact } from "./hidden-redis-keys.js";

type Readable = Pick<Storage, "durable" | "scan">;

/** A key as Redis' clients name it. The name is a binary string. */
interface RedisKey {
  readonly db: number;
  readonly name: string;
}

/** The rules with which the node last ran. The check reads all records, so it runs only at a change. */
const RULES_KEY = ownKey("redis-rules");

/** Names a key of this store that the rules of the cluster file would hide, or returns undefined if there is none. */
export function keyHiddenByRules(storage: Readable, config: ClusterConfig): string | undefined {
  const noted = notedText(storage);
  if (noted === textOf(config) || noted === rulesText(config)) return undefined;

  const { rules = [], isExact = false, mayHide = [] } = config.redis ?? {};
  const before = new Routes(rulesIn(noted), wasExact(storage));
  const now = new Routes(rules, isExact);
  const buckets = before.buckets.filter((bucket) => !mayHide.includes(bucket));
  const hidden = findValue(storage, buckets, (bucket, stored) => {
    const key = before.keyAt(bucket, stored);
    return key !== undefined && now.keyAt(bucket, stored)?.db !== key.db;
  });
  if (hidden === undefined) return undefined;

  const { db, name } = before.keyAt(hidden.bucket, hidden.key) as RedisKey;
  return (
    `the new redis.rules would hide keys of the bucket ${hidden.bucket} from Redis' clients, such as ${JSON.stringify(readable(name))} ` +
    `of database ${db}. Put the former rules back (${noted}), or add \`mayHide: [${hidden.bucket}]\` under redis, ` +
    "if you move these keys yourself or do not need them (docs/redis.md)"
  );
}

/** Records the rules, once `keyHiddenByRules` has found nothing. */
export function noteRedisRules(storage: Storage, config: ClusterConfig): void {
  if (notedText(storage) === textOf(config)) return;
  storage.commit([ownRecord(RULES_KEY, utf8(textOf(config)))], () => {});
  storage.release();
}

/** Where one set of rules looks for keys, as redis/keyspace.ts does. */
class Routes {
  private readonly shared: string;

  constructor(
    private readonly rules: readonly RedisRule[],
    isExact: boolean,
  ) {
    this.shared = isExact ? EXACT_BUCKET : REDIS_BUCKET;
  }

  get buckets(): string[] {
    return [this.shared, ...this.rules.map(({ bucket }) => bucket)];
  }

  /** The key under which clients find this stored one, or undefined if they do not. */
  keyAt(bucket: string, stored: Uint8Array): RedisKey | undefined {
    const parsed = parseStoredName(bytesToMapKey(stored));
    if (parsed === undefined) return undefined;
    const ownDb = parsed.db === 0 ? this.rules.find((rule) => rule.bucket === bucket)?.db : undefined;
    const db = bucket === this.shared ? parsed.db : ownDb;
    if (db === undefined) return undefined;

    const rule = this.rules.find((each) => each.db === db && hasPrefix(parsed.name, each.prefix));
    const target = rule?.bucket ?? (db < DATABASES ? this.shared : undefined);
    return target === bucket ? { db, name: parsed.name } : undefined;
  }
}

/** No rule has a question mark. Stores up to 0.11.0 have noted one for each character that is not printable ASCII. */
function hasPrefix(name: string, prefix: string): boolean {
  if (prefix.includes("?"))
    return readable(name)
      .replace(/[^ -~]/g, "?")
      .startsWith(prefix);
  return name.startsWith(entryNameOf(prefix));
}

function readable(name: string): string {
  return Buffer.from(name, "latin1").toString();
}

function notedText(storage: Pick<Storage, "durable">): string {
  const noted = readOwnRecord(storage, RULES_KEY);
  return noted === undefined ? textOf({}) : Buffer.from(noted).toString();
}

/** Unlike `rulesText`, which peers compare, this text loses nothing. */
function textOf({ redis }: Pick<ClusterConfig, "redis">): string {
  return redis?.rules.map(({ db, prefix, bucket }) => `${db}/${prefix}* in ${bucket}`).join(", ") || "none";
}

function rulesIn(text: string): RedisRule[] {
  const matches = text.matchAll(/(\d+)\/([^*]*)\* in ([^,]+)(?:, |$)/gy);
  return Array.from(matches, ([, db, prefix = "", bucket = ""]) => ({ db: Number(db), prefix, bucket }));
}
