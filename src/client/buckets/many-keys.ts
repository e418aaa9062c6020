/**
 * `getMany`: reads of any number of keys, in batches that keep to the limits of the nodes.
 */

import type { EveryField } from "../../util/every-field.js";
import { checkOptions } from "../checks/option-checks.js";
import { badRequest, MurmurError } from "../errors.js";
import { askAny, countdown, type JsonCall } from "../requests/cluster-call.js";
import { atKnownLevel } from "../requests/known-level.js";
import { type CallBounds, isPatient } from "../requests/operation.js";
import type { PlainBucket } from "../requests/plain-gets.js";
import { backOffItems } from "../requests/refused-items.js";
import { isOverload, isTransient } from "../requests/retry.js";
import type { ClientDeps } from "../shared.js";
import { checkedKeys } from "../transactions/items.js";
import type { BatchOptions, BatchRead, BatchReadResult } from "../types/batch-types.js";
import type { GetManyOptions, GetManyResult, GetResult, KeyList } from "../types/options.js";
import { described } from "../values/json.js";
import { batchOf, SMALL_BATCH_ITEMS_MAX } from "./batch.js";

/** Each plain get counts as a call, and a batch as one. So a busy client sends batches, and stays within its limit. */
const PLAIN_SHARE_OF_LIMIT = 1 / 8;

/** With `plain`, a few keys of registers are read by plain gets, which cost less than a batch and go to their own replicas. */
export async function getMany<Value>(
  shared: ClientDeps,
  bucket: string,
  keys: KeyList,
  options: GetManyOptions,
  plain?: PlainBucket,
): Promise<GetManyResult<Value>[]> {
  checkOptions("getMany", options);
  if (!Array.isArray(keys))
    throw badRequest(`getMany takes a list of keys, such as ['ada', 'eve'], not ${described(keys)}`);
  const addresses = checkedKeys(bucket, keys, "getMany");
  const room = PLAIN_SHARE_OF_LIMIT * shared.limits.requestsPendingMax - shared.underWay.size;
  const areFew = keys.length <= Math.min(room, SMALL_BATCH_ITEMS_MAX);
  const getPlainly = (key: string) => plain && shared.plainGets.begin(plain, key, options);
  const gets = addresses.map(({ key, sort }) => (areFew && sort === undefined ? getPlainly(key) : undefined));
  const others = addresses.filter((_, index) => gets[index] === undefined);
  const readAll = (some: readonly BatchRead[]) =>
    atKnownLevel(shared, bucket, options, (bounds) => readInBatches<Value>(shared, some, options, bounds));
  const [batched, found] = await Promise.all([readAll(others), Promise.all(gets)]);
  // A response may have shown that buckets have changed. Only a batch tells the present type.
  const mayBeRetyped = shared.learner.isLearning || shared.knownNodes.typeOf(bucket) !== "register";
  if (others.length < keys.length && mayBeRetyped) return readAll(addresses);
  const ofOthers = batched.values();
  return found.map((result) => {
    const { replicas: _, ...rest } = result ?? (ofOthers.next().value as GetResult);
    return rest as GetManyResult<Value>;
  });
}

/** The options of `getMany` that each of its batches gets unchanged. A copy that lacks one does not compile. */
type EachBatchSetting = EveryField<GetManyOptions, "timeoutMs" | "w">;

async function readInBatches<Value>(
  shared: ClientDeps,
  addresses: readonly BatchRead[],
  options: GetManyOptions,
  bounds: CallBounds,
): Promise<GetManyResult<Value>[]> {
  const { consistency, r, hedge, readRepair, merge, single, signal } = options;
  const settings = { consistency, r, hedge, readRepair, merge, single, signal } satisfies EachBatchSetting;
  const leftMs = countdown(shared, bounds.timeoutMs);
  const results = new Array<GetManyResult<Value>>(addresses.length);
  const unread = [...addresses.keys()];
  let itemsMax = Number.POSITIVE_INFINITY;
  let retries = 0;
  while (unread.length > 0) {
    let refusal: MurmurError | undefined;
    const part = unread.splice(0, Math.min(itemsMax, shared.nodeLimits.batchItems));
    const reads = part.map((index) => addresses[index] as BatchRead);
    const responses = await readBatch(shared, { ...settings, reads, timeoutMs: leftMs() }, isPatient(bounds));
    for (const [at, index] of part.entries()) {
      const response = responses[at] as BatchReadResult<Value>;
      if (response.ok) {
        const { ok: _, ...result } = response;
        results[index] = result;
      } else if (response.error.code === "too-large" && part.length > 1) {
        unread.push(index);
        itemsMax = Math.ceil(part.length / 2);
      } else if (isOverload(response.error)) {
        unread.push(index);
        refusal = response.error;
      } else {
        throw response.error;
      }
    }
    if (refusal !== undefined && !(await backOffItems(shared, retries++, leftMs(), options))) throw refusal;
  }
  return results;
}

/**
 * Unlike a caller's batch, this one is retried if a single read fails, as a `get` would be. But an overloaded node that
 * has served some of the reads does not get these again.
 */
async function readBatch(
  shared: ClientDeps,
  options: BatchOptions & { readonly reads: readonly BatchRead[] },
  isPatient: boolean,
): Promise<readonly BatchReadResult[]> {
  const batch = batchOf(shared, options);
  let results: readonly BatchReadResult[] = [];
  const refusalIn: JsonCall["refusalIn"] = (response) => {
    results = batch.resultOf(response).reads;
    const errors = results.flatMap((each) => (each.ok ? [] : each.error)).filter(isTransient);
    const keepsResults = shared.refusedCalls !== undefined && results.some(({ ok }) => ok);
    const error = errors.find((each) => !isOverload(each)) ?? (keepsResults ? undefined : errors[0]);
    return error && { ...error, retryAfterMs: undefined };
  };
  try {
    await askAny(shared, { ...batch.call, refusalIn }, { ...options, isPatient });
    return results;
  } catch (error) {
    if (!(error instanceof MurmurError) || error.code !== "too-large") throw error;
    return options.reads.map(() => ({ ok: false, error }));
  }
}
