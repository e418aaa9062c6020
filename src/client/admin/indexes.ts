/**
 * Creates, lists and drops secondary indexes.
 */

import { checkIndexName } from "../buckets/indexes.js";
import { checkBucket } from "../checks/arguments.js";
import { badRequest, MurmurError, TimeoutError } from "../errors.js";
import type { ClientDeps } from "../shared.js";
import { described } from "../values/json.js";
import { dropQuery } from "./generations.js";
import { AdminCall, checkFlag } from "./requests.js";
import type { AdminOptions, AdminResult, CreateIndexOptions, ListedIndex } from "./types.js";

type Figure = "entries" | "unindexed";

interface IndexesResponse {
  readonly indexes: readonly (Omit<ListedIndex, Figure> & { readonly nodes: readonly Pick<ListedIndex, Figure>[] })[];
}

const NOT_UNIQUE =
  'an index cannot be unique, because each replica keeps its own; claim each value as a key of a bucket with `writes: agreed`, as in the recipe "Making a field unique later" of docs/data-modelling.md';

const FIRST_PAUSE_MS = 10;
const PAUSE_MS_MAX = 500;

export function checkIndex(call: AdminCall, name: string, fields: readonly string[]): void {
  checkIndexName(call.name, name);
  if (Array.isArray(fields) && fields.length > 0 && fields.every((field) => typeof field === "string")) return;
  throw badRequest(
    `${call.name}: the index ${name} takes a list of fields, such as ['customer.id', '-createdAt'], not ${described(fields)}`,
  );
}

export async function createIndex(
  deps: ClientDeps,
  bucket: string,
  name: string,
  fields: readonly string[],
  options: CreateIndexOptions,
): Promise<AdminResult> {
  if (Object(options).unique) throw badRequest(`createIndex: ${NOT_UNIQUE}`);
  const call = new AdminCall(deps, "createIndex", bucket, options, ["wait"]);
  checkBucket(bucket);
  checkIndex(call, name, fields);
  checkFlag("createIndex: wait", options.wait);
  const changed = await addIndex(call, bucket, name, fields);
  if (options.wait !== false) await untilBuilt(call, bucket, name);
  return { changed };
}

/** Resolves to false if the index was there already. */
export async function addIndex(
  call: AdminCall,
  bucket: string,
  name: string,
  fields: readonly string[],
): Promise<boolean> {
  return (await call.ask<AdminResult>("PUT", `/v1/indexes/${bucket}/${name}`, "changed", { fields: fields.join(",") }))
    .changed;
}

export async function untilBuilt(call: AdminCall, bucket: string, name: string): Promise<void> {
  for (let pauseMs = FIRST_PAUSE_MS; call.leftMs() > pauseMs; pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX)) {
    await call.pause(pauseMs);
    const indexes = await indexesOf(call, bucket).catch((error: unknown) => {
      if (error instanceof TimeoutError) return [];
      throw error;
    });
    if (indexes.some((index) => index.name === name && index.state === "built")) return;
  }
  const detail = `the index ${name} of ${bucket} was created, but is not built yet: call again with a higher timeoutMs, or see listIndexes`;
  throw new TimeoutError({ code: "timeout", detail, mayHaveApplied: true });
}

export async function listIndexes(
  deps: ClientDeps,
  bucket: string | undefined,
  options: AdminOptions,
): Promise<ListedIndex[]> {
  if (bucket !== undefined) checkBucket(bucket);
  return await indexesOf(new AdminCall(deps, "listIndexes", bucket, options), bucket);
}

async function indexesOf(call: AdminCall, only: string | undefined): Promise<ListedIndex[]> {
  const { indexes } = await call.ask<IndexesResponse>("GET", "/v1/indexes", "indexes", { bucket: only });
  return indexes.map(({ bucket, name, fields, state, progress, nodes }) => {
    const sumOf = (figure: Figure): number => nodes.reduce((sum, node) => sum + node[figure], 0);
    return { bucket, name, fields, state, progress, entries: sumOf("entries"), unindexed: sumOf("unindexed") };
  });
}

export async function dropIndex(
  deps: ClientDeps,
  bucket: string,
  name: string,
  options: AdminOptions,
): Promise<AdminResult> {
  const call = new AdminCall(deps, "dropIndex", bucket, options);
  checkBucket(bucket);
  checkIndexName(call.name, name);
  const query = await dropQuery(call, bucket, { index: name });
  try {
    await call.ask<AdminResult>("DELETE", `/v1/indexes/${bucket}/${name}`, "changed", query);
    return { changed: true };
  } catch (error) {
    if (error instanceof MurmurError && error.code === "no-such-index") return { changed: false };
    throw error;
  }
}
