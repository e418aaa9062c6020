/**
 * SCAN: the keys of a database, a page at a time.
 *
 * Keys are listed in the order of their tokens, and the cursor is the first 52 bits of the next token. So it needs no
 * state, any node goes on from it, and a key that exists throughout comes exactly once. Clients that read the cursor as a
 * double keep all its digits.
 */

import type { ListPosition } from "../../../core/coordinator/listing/list.js";
import { orderedToken } from "../../../core/replica/storage-keys.js";
import { NO_BYTES } from "../../../util/bytes.js";
import { Glob } from "../../../util/glob.js";
import { tokenOf } from "../../../util/hash.js";
import { options } from "../arguments.js";
import { type Args, INSPECTS, type SessionCommand } from "../command.js";
import type { Draft } from "../draft.js";
import { checkPatterns } from "../patterns.js";
import type { Reply } from "../reply.js";
import type { Session } from "../session.js";
import { countOf, cursorOf } from "./collections.js";

const DROPPED_BITS = 12n;
const END = 2 ** 52;
/** COUNT is a hint, and a page costs much the same up to this many keys. */
const PAGE_KEYS_MIN = 100;

const cursorAt = (token: bigint) => Number(token >> DROPPED_BITS);

interface Page {
  readonly bucket: string;
  readonly keys: readonly Uint8Array[];
  /** All keys before this cursor are listed. */
  readonly end: number;
}

async function pageOf(session: Session, bucket: string, cursor: number, keysMax: number): Promise<Page> {
  const keys: Uint8Array[] = [];
  let after: ListPosition | undefined = { token: BigInt(cursor) << DROPPED_BITS, key: NO_BYTES, sort: NO_BYTES };
  while (after !== undefined && cursorAt(after.token) === cursor) {
    const page = await session.node.requests.list(bucket, after, keysMax, session.levels.read);
    for (const key of page.keys) keys.push(key);
    after = page.next;
  }
  return { bucket, keys, end: after === undefined ? END : cursorAt(after.token) };
}

/** The text with which all keys that match a pattern begin. */
export function literalStart(pattern: string): string {
  return /^[^*?[\\]*/.exec(pattern)?.[0] ?? "";
}

/** The buckets that may have keys which match. */
function bucketsFor(session: Session, pattern: string): string[] {
  const { db, node } = session;
  const { sharedBucket } = node.keyspace;
  const all = node.keyspace.bucketsWith(db, literalStart(pattern));
  // A token for the buckets that the rules give to a database can scan it, without a role for the shared bucket.
  const isOnlyRuled = db !== 0 && all.length > 1 && session.roleRefusal("read", sharedBucket) !== undefined;
  return isOnlyRuled ? all.filter((bucket) => bucket !== sharedBucket) : all;
}

async function scan(session: Session, [cursorText, ...rest]: Args): Promise<Reply> {
  const { keyspace, edge } = session.node;
  const { db } = session;
  session.checkChoices();
  const cursor = cursorOf(cursorText);
  const { MATCH: [pattern] = ["*"], COUNT: count, TYPE: type } = options(rest, { MATCH: 1, COUNT: 1, TYPE: 1 });
  checkPatterns([pattern]);
  const keysMax = Math.min(Math.max(PAGE_KEYS_MIN, countOf(count)), edge.limits.listKeysMax);
  const buckets = bucketsFor(session, pattern);
  for (const bucket of buckets) {
    session.allow("read", bucket);
    keyspace.kindOf(bucket);
  }
  if (cursor >= END) return ["0", []];
  const pages = await Promise.all(buckets.map((bucket) => pageOf(session, bucket, cursor, keysMax)));
  const end = Math.min(END, ...pages.map((page) => page.end));
  const glob = new Glob(pattern);
  const found = pages.map(({ bucket, keys }) => {
    const before = keys.filter((key) => cursorAt(orderedToken(tokenOf(key))) < end);
    const names = keyspace.namesIn(db, bucket, before).filter((name) => glob.matches(name));
    return type === undefined ? names : withType(session, names, type[0].toLowerCase());
  });
  return [String(end % END), (await Promise.all(found)).flat()];
}

async function withType(session: Session, names: string[], type: string): Promise<string[]> {
  const fits = ({ value }: Draft) => Number(value?.type === type);
  const has = await inspect(session, session.db, names, fits);
  return names.filter((_, index) => has[index] === 1);
}

/** Reads each key by itself, and returns the numbers that `work` makes of them. */
export async function inspect(
  session: Session,
  db: number,
  names: readonly string[],
  work: (draft: Draft) => number,
): Promise<number[]> {
  const steps = names.map((key) => ({ key, use: INSPECTS, work }));
  const call = { name: "SCAN", levels: session.levels, db, bytes: 0 };
  const numbers = await session.perform({ steps, join: (replies) => replies }, call);
  if (!Array.isArray(numbers)) throw numbers;
  return numbers;
}

export const SCAN: SessionCommand = { arity: -2, run: scan, lane: "alone" };
