/**
 * Commands on all keys of a database: KEYS, DBSIZE, FLUSHDB and FLUSHALL.
 *
 * They go through the keys a page at a time, so other clients are served in between, and none of them is atomic. But
 * they cover every key that exists from their beginning to their end, or else they fail.
 */

import { setTimeout as pause } from "node:timers/promises";
import type { Level } from "../../../core/config/limits.js";
import type { ListPosition } from "../../../core/coordinator/listing/list.js";
import { ALL_WRITES, overlappingLevel } from "../../../core/ring/overlap.js";
import { Glob } from "../../../util/glob.js";
import { Claim } from "../../edge/read-budget.js";
import { SYNTAX } from "../arguments.js";
import { type Args, type CommandStep, type Commands, REPLACES } from "../command.js";
import type { Levels } from "../levels.js";
import { FailureRefusal } from "../node-requests.js";
import { checkPatterns } from "../patterns.js";
import { asRefusal, checkReplyBytes, OK, Refusal, type Reply, sizeOf } from "../reply.js";
import { keepPart } from "../reply-room.js";
import { LATE } from "../resending.js";
import type { Session } from "../session.js";
import { literalStart } from "./scan.js";

/** The most deletes that are under way at once. They share one deadline. */
const DELETES_MAX = 128;
/** The pauses before a failed request is repeated. The death of one node must not undo the work of minutes. */
const PAUSES_MS: readonly number[] = [100, 400, 1600];

async function withRetries<Result>({ node }: Session, request: () => Promise<Result>): Promise<Result> {
  for (let tries = 0; ; tries++) {
    if (node.edge.draining) throw new Refusal("TRYAGAIN this node is stopping");
    try {
      return await request();
    } catch (thrown) {
      if (!(thrown instanceof FailureRefusal) || tries === PAUSES_MS.length) throw thrown;
      await pause(PAUSES_MS[tries]);
    }
  }
}

async function* pagesOf(
  session: Session,
  bucket: string,
  level: Level | undefined,
): AsyncGenerator<readonly Uint8Array[]> {
  const { requests, edge } = session.node;
  let after: ListPosition | undefined;
  do {
    session.allow("read", bucket);
    const page = await withRetries(session, () => requests.list(bucket, after, edge.limits.listKeysMax, level));
    yield page.keys;
    after = page.next;
  } while (after !== undefined);
}

/** The buckets in which these databases may have keys that begin with `start`. Throws unless all can be listed. */
function bucketsOf(session: Session, databases: readonly number[], start: string): string[] {
  const { keyspace } = session.node;
  session.checkChoices();
  const buckets = [...new Set(databases.flatMap((db) => keyspace.bucketsWith(db, start)))];
  for (const bucket of buckets) {
    session.allow("read", bucket);
    keyspace.kindOf(bucket);
  }
  return buckets;
}

async function* matching(session: Session, pattern: string): AsyncGenerator<readonly string[]> {
  const { db, levels, node } = session;
  checkPatterns([pattern]);
  const glob = new Glob(pattern);
  for (const bucket of bucketsOf(session, [db], literalStart(pattern))) {
    for await (const page of pagesOf(session, bucket, levels.read)) {
      yield node.keyspace.namesIn(db, bucket, page).filter((name) => glob.matches(name));
    }
  }
}

async function keys(session: Session, [pattern]: Args): Promise<Reply> {
  const pages: (readonly string[])[] = [];
  const claim = new Claim(session.account);
  let bytes = 0;
  for await (const names of matching(session, pattern)) {
    bytes += sizeOf(names);
    checkReplyBytes(bytes);
    pages.push(names);
    await keepPart(claim, names, session.node.edge.limits);
  }
  return pages.flat();
}

async function size(session: Session): Promise<Reply> {
  let count = 0;
  for await (const names of matching(session, "*")) count += names.length;
  return count;
}

/**
 * A flush lists at a level that sees every write which was acknowledged at the bucket's level. If that takes each
 * datacenter, so do its deletes, or the others would go on reading the keys.
 */
function levelsOfFlush({ node, levels }: Session, bucket: string): Levels {
  const { replication, consistency, isAgreed = false } = node.edge.bucket(bucket);
  const writes = { replication, level: consistency.write, isAgreed };
  const complete = overlappingLevel(writes, node.edge.config.nodes, ALL_WRITES);
  return { read: levels.read ?? complete, write: levels.write ?? (complete === "EACH_QUORUM" ? complete : undefined) };
}

async function deleteAll(session: Session, db: number, names: readonly string[], levels: Levels): Promise<void> {
  const remove = (key: string): Promise<unknown> => {
    const step: CommandStep = { key, use: REPLACES, work: (draft) => draft.edit({ kind: "delete" }) };
    return session.submit(session.target(db, key, REPLACES, "FLUSHDB"), [step], { levels, bytes: 0 });
  };
  for (let from = 0; from < names.length; from += DELETES_MAX) {
    const some = names.slice(from, from + DELETES_MAX);
    // All tries end before the response. A later one could delete what the client writes next.
    const outcomes = await Promise.allSettled(some.map((key) => withRetries(session, () => remove(key))));
    for (const outcome of outcomes) if (outcome.status === "rejected") throw outcome.reason;
  }
}

/**
 * Deletes all keys of these databases. Even with ASYNC it replies only at the end, since the keys must be gone by then.
 */
async function flush(session: Session, databases: readonly number[], args: readonly string[]): Promise<Reply> {
  if (args.length > 1 || !/^A?SYNC$/i.test(args[0] ?? "SYNC")) throw SYNTAX;
  const buckets = bucketsOf(session, databases, "");
  for (const bucket of buckets) session.allow("write", bucket);
  // Unlike other writes, this one is refused even by a node without peers.
  if (session.node.edge.lateWrites.hasStoodStillSince(session.client.epoch)) throw LATE;
  let hasBegun = false;
  try {
    for (const bucket of buckets) {
      const levels = levelsOfFlush(session, bucket);
      for await (const page of pagesOf(session, bucket, levels.read)) {
        hasBegun = true;
        for (const db of databases)
          await deleteAll(session, db, session.node.keyspace.namesIn(db, bucket, page), levels);
      }
    }
  } catch (thrown) {
    if (!hasBegun) throw thrown;
    throw new Refusal(`INCOMPLETE not all keys are deleted, so repeat the command: ${asRefusal(thrown).text}`);
  }
  return OK;
}

export const DATABASE_COMMANDS: Commands = {
  KEYS: { arity: 2, run: keys, lane: "alone" },
  DBSIZE: { arity: 1, run: size, lane: "alone" },
  FLUSHDB: { arity: -1, run: (session, args) => flush(session, [session.db], args), lane: "alone" },
  FLUSHALL: { arity: -1, run: (session, args) => flush(session, session.node.keyspace.databases, args), lane: "alone" },
};
