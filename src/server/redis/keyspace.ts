/**
 * The keyspace: in which bucket a key of Redis' clients lies, by the rules in cluster.yaml. It keeps its whole name there.
 */
import { type BucketConfig, REDIS_BUCKET, type RedisRule } from "../../core/config/cluster.js";
import { nameOf } from "../../core/crdt/encoding.js";
import { bytesOfText } from "../../core/crdt/redis-value.js";
import { textOf } from "../../util/bytes.js";
import type { Edge } from "../http/server/edge.js";
import type { Use } from "./command.js";
import { Refusal, refusalWith } from "./reply.js";

/** The buckets that can hold such keys: of the type `redis`, agreed registers, and others, which have strings only. */
type BucketKind = "redis" | "agreed" | "register";

export interface Target {
  readonly bucket: string;
  readonly settings: BucketConfig;
  readonly kind: BucketKind;
  readonly key: Uint8Array;
  /** Of the bucket and the key together. */
  readonly id: string;
}

export function isSameTarget(a: Target, b: Target): boolean {
  return a.id === b.id;
}

export class Keyspace {
  readonly isMultiOrdered: boolean;
  /** With prefixes as binary strings. The first one that matches counts. */
  private readonly rules: readonly RedisRule[];

  constructor(private readonly edge: Pick<Edge, "config" | "limits" | "bucket" | "unknownBucket">) {
    const { rules = [], isMultiOrdered = false } = edge.config.redis ?? {};
    this.isMultiOrdered = isMultiOrdered;
    const all = [...rules, { db: 0, prefix: "", bucket: REDIS_BUCKET }];
    this.rules = all.map((rule) => ({ ...rule, prefix: nameOf(rule.prefix) }));
  }

  has(db: number): boolean {
    return this.rules.some((rule) => rule.db === db);
  }

  bucketOf(db: number, key: string): string | undefined {
    return this.rules.find((rule) => rule.db === db && key.startsWith(rule.prefix))?.bucket;
  }

  /** The buckets that may have keys which begin so. */
  bucketsWith(db: number, start: string): string[] {
    const buckets = new Set<string>();
    for (const { prefix, bucket } of this.rules.filter((rule) => rule.db === db)) {
      if (prefix.startsWith(start)) buckets.add(bucket);
      if (start.startsWith(prefix)) return [...buckets.add(bucket)];
    }
    return [...buckets];
  }

  /** Throws a refusal for a bucket that cannot hold such keys. */
  kindOf(bucket: string): BucketKind {
    const unknown = this.edge.unknownBucket(bucket);
    if (unknown !== undefined) throw refusalWith("NOREPLICAS", unknown.detail);
    const { type, isAgreed } = this.edge.bucket(bucket);
    if (type === "redis" || type === "register") return isAgreed ? "agreed" : type;
    throw new Refusal(`WRONGTYPE the bucket ${bucket} has the type ${type}; Redis' clients need redis or register`);
  }

  /** The name of a key or a channel as a text. Throws a refusal if it is none. */
  textOf(name: string, noun: "key" | "channel"): string {
    const { keyBytesMax } = this.edge.limits;
    const text = name.length > 0 && name.length <= keyBytesMax ? textOf(bytesOfText(name)) : undefined;
    if (text !== undefined) return text;
    throw new Refusal(`ERR the name of a ${noun} is 1 to ${keyBytesMax} bytes of UTF-8 (keyBytesMax)`);
  }

  /** Throws a refusal if `command` cannot use the key so. */
  target(db: number, name: string, { needs }: Use, command: string): Target {
    this.textOf(name, "key");
    const bucket = this.bucketOf(db, name);
    if (bucket === undefined) throw new Refusal(`ERR no rule of redis in cluster.yaml has this key of database ${db}`);
    const kind = this.kindOf(bucket);
    if (needs === "agreement" && kind !== "agreed") {
      const remedy = "give this key a bucket with writes: agreed, by a rule of redis in cluster.yaml";
      throw new Refusal(`ERR ${command} needs an agreed bucket, or two clients could both succeed: ${remedy}`);
    }
    if (needs === "merges" && kind === "register") {
      const remedy = "give this key a bucket with type: redis in cluster.yaml";
      throw new Refusal(`ERR ${command} needs the type redis, and the bucket ${bucket} is a register: ${remedy}`);
    }
    return { bucket, kind, settings: this.edge.bucket(bucket), key: bytesOfText(name), id: `${bucket}/${name}` };
  }
}
