/**
 * Creates, lists, changes and drops buckets. The nodes check the values of settings, by the rules of the cluster file.
 */

import { checkBucket, checkFields, hedgeOf, ttlOf } from "../checks/arguments.js";
import { badRequest } from "../errors.js";
import { missingIn } from "../problem-subjects.js";
import type { ClientDeps } from "../shared.js";
import { dropQuery } from "./generations.js";
import { addIndex, checkIndex, untilBuilt } from "./indexes.js";
import { AdminCall, checkFlag, type Query } from "./requests.js";
import type {
  AdminOptions,
  AdminResult,
  AlterBucketOptions,
  BucketHedge,
  ChangeableSettings,
  CreateBucketOptions,
  ListedBucket,
} from "./types.js";

/** A node responds sooner, even if the conversion has not ended. */
const CONVERSION_MS = 180_000;
const CHANGEABLE = ["consistency", "hedge", "ttl", "feed"] satisfies (keyof ChangeableSettings)[];
const FIXED = [
  "type",
  "cells",
  "writes",
  "replication",
  "coalesce",
  "clientStamps",
  "indexes",
] satisfies (keyof CreateBucketOptions)[];

/**
 * Whether a number of milliseconds is rather meant as seconds, which Cassandra and Redis count. People choose round
 * times: 86400 is a day in seconds, and no round time in milliseconds.
 */
export function looksLikeSeconds(ttl: number): boolean {
  if (!Number.isSafeInteger(ttl) || ttl <= 0) return false;
  return ttl % 1000 !== 0 || (ttl % 3600 === 0 && ttl % 60_000 !== 0);
}

function changeableQuery({ name }: AdminCall, { consistency, hedge, ttl, feed }: ChangeableSettings): Query {
  const levels = typeof consistency === "object" ? consistency : { read: consistency, write: consistency };
  const policy = hedgeOf(hedge as BucketHedge["after"]) as string | BucketHedge | undefined;
  const hedging = typeof policy === "object" ? policy : { after: policy };
  checkFields(`${name}: consistency`, levels, ["read", "write"], "option");
  checkFields(`${name}: hedge`, hedging, ["after", "budgetPercent"], "option");
  checkFlag(`${name}: feed`, feed);
  if (typeof ttl === "number" && looksLikeSeconds(ttl)) {
    throw badRequest(
      `${name}: ttl counts milliseconds, so with ${ttl} each value would expire after ${ttl / 1000} s; write '${ttl}s' if you mean seconds, or else '${ttl}ms'`,
    );
  }
  return { ...levels, hedge: hedgeOf(hedging.after), hedgeBudget: hedging.budgetPercent, ttl: ttlOf(ttl) };
}

function replicationText(replication: CreateBucketOptions["replication"]): string | number | undefined {
  if (typeof replication !== "object" || replication === null) return replication;
  return Object.entries(replication)
    .map((entry) => entry.join(":"))
    .join(",");
}

export async function createBucket(deps: ClientDeps, name: string, options: CreateBucketOptions): Promise<AdminResult> {
  const call = new AdminCall(deps, "createBucket", name, options, [...FIXED, ...CHANGEABLE]);
  checkBucket(name);
  const { type, cells, writes, replication, coalesce, clientStamps, feed } = options;
  const indexes = Object.entries(options.indexes ?? {});
  for (const [index, fields] of indexes) checkIndex(call, index, fields);
  const fixed = {
    type,
    cells,
    writes,
    clientStamps,
    replication: replicationText(replication),
    coalesce: ttlOf(coalesce, "coalesce"),
  };
  const query = { name, ...fixed, ...changeableQuery(call, options), feed: feed || undefined };
  const fieldTexts = Object.fromEntries(indexes.map(([index, fields]) => [index, fields.join(",")]));
  // With the indexes announced, the node refuses the call before it has changed anything.
  const checkIndexes = indexes.length === 0 ? undefined : JSON.stringify(fieldTexts);
  const { created } = await call.ask<{ created: boolean }>("POST", "/v1/buckets", "created", {
    ...query,
    checkIndexes,
  });
  const changes = [created];
  await call.learn();
  for (const [index, fields] of indexes) changes.push(await addIndex(call, name, index, fields));
  for (const [index] of indexes) await untilBuilt(call, name, index);
  return { changed: changes.includes(true) };
}

export async function listBuckets(deps: ClientDeps, options: AdminOptions): Promise<ListedBucket[]> {
  type BucketsResponse = { readonly buckets: readonly (Omit<ListedBucket, "name"> & { readonly bucket: string })[] };
  const { buckets } = await new AdminCall(deps, "listBuckets", undefined, options).ask<BucketsResponse>(
    "GET",
    "/v1/buckets",
    "buckets",
  );
  return buckets.map(({ bucket, origin, settings }) => ({ name: bucket, origin, settings }));
}

export async function alterBucket(deps: ClientDeps, name: string, options: AlterBucketOptions): Promise<AdminResult> {
  const call = new AdminCall(deps, "alterBucket", name, options, [...CHANGEABLE, "reset", "writes"]);
  checkBucket(name);
  if (options.writes !== undefined) return convertBucket(deps, name, options);
  const { feed, reset = [] } = options;
  const query = { ...changeableQuery(call, options), reset: String(reset) || undefined };
  const ofFeed = feed === false ? await dropQuery(call, name, "feed") : {};
  const responses: AdminResult[] = [];
  if (Object.values(query).some((value) => value !== undefined)) {
    const checks = feed === undefined ? {} : { checkFeed: feed ? "on" : "off" };
    responses.push(await call.ask<AdminResult>("PUT", `/v1/settings/${name}`, "changed", { ...query, ...checks }));
  }
  if (feed !== undefined)
    responses.push(await call.ask<AdminResult>(feed ? "PUT" : "DELETE", `/v1/feeds/${name}`, "changed", ofFeed));
  if (responses.length === 0) throw badRequest(`alterBucket: give at least one of ${CHANGEABLE.join(", ")} and reset`);
  await call.learn();
  return { changed: responses.some(({ changed }) => changed) };
}

async function convertBucket(deps: ClientDeps, name: string, options: AlterBucketOptions): Promise<AdminResult> {
  const { writes, timeoutMs, signal, ...others } = options;
  if (Object.values(others).some((value) => value !== undefined))
    throw badRequest("alterBucket: give writes alone, and other settings in another call");
  const call = new AdminCall(deps, "alterBucket", name, { timeoutMs, signal }, [], CONVERSION_MS);
  const { changed } = await call.ask<AdminResult>("PUT", `/v1/settings/${name}`, "changed", { writes });
  await call.learn();
  return { changed };
}

export async function dropBucket(deps: ClientDeps, name: string, options: AdminOptions): Promise<AdminResult> {
  const call = new AdminCall(deps, "dropBucket", name, options);
  checkBucket(name);
  const query = await dropQuery(call, name, "bucket");
  try {
    const { dropped } = await call.ask<{ dropped: boolean }>("DELETE", `/v1/buckets/${name}`, "dropped", query);
    await call.learn();
    return { changed: dropped };
  } catch (error) {
    if (missingIn(error) === "bucket") return { changed: false };
    throw error;
  }
}
