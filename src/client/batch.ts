/**
 * Batches: many reads and writes in one request, `POST /v1/batch`. Each item has its own result or error.
 */

import { asBuffer } from "../util/bytes.js";
import type { AnyWrite } from "./arguments.js";
import { checkBucket, checkedStamp, checkKey, idKeyOf, idOptionOf } from "./arguments.js";
import { type Answered, askAny, type JsonCall } from "./cluster-call.js";
import { type ErrorFacts, errorOf, MurmurError } from "./errors.js";
import { jsonOf } from "./json.js";
import type {
  BatchFailed,
  BatchOptions,
  BatchRead,
  BatchReadResult,
  BatchResult,
  BatchWriteResult,
} from "./options.js";
import { mayHaveBeenApplied } from "./retry.js";
import type { ClientParts } from "./shared.js";
import type { Sibling } from "./sibling.js";
import { decodeValue, encodeValue, innerValue } from "./values.js";

export async function runBatch(shared: ClientParts, options: BatchOptions): Promise<BatchResult> {
  const batch = batchOf(shared, options);
  return batch.resultOf(await askAny(shared, batch.call, options));
}

/** What to send for a batch, and how to read its answer. */
export interface Batch {
  readonly call: JsonCall & Required<Pick<JsonCall, "body">>;
  resultOf(answered: Answered): BatchResult;
}

/** Checks and encodes the items. */
export function batchOf(shared: ClientParts, options: BatchOptions): Batch {
  const { reads = [], consistency, hedge, merge, partial } = options;
  const writes = (options.writes ?? []).map((write) => withId(shared, write));
  const addresses = [...reads, ...writes];
  checkItems(addresses);
  const levels = typeof consistency === "object" ? consistency : { read: consistency, write: consistency };
  const takesLatest = !writes.some((write) => isDelete(write) && write.context !== undefined);
  const settings = {
    reads: reads.map(({ bucket, key, sort }) => ({ bucket, key, sort })),
    r: reads.length === 0 ? undefined : levels.read,
    w: writes.length === 0 ? undefined : levels.write,
    hedge,
    // Nodes of every release know read repair by this name.
    mend: options.mend ?? options.readRepair,
    merge,
    partial,
    return: options.return,
  };
  const items = writes.map((write, index) => writeItem(shared, write, takesLatest, `writes[${index}]`));
  // The object stays open for the fields of each attempt.
  const head = `${jsonOf(settings, "").slice(0, -1)},"writes":${writesJson(items)}`;
  const [first] = addresses;
  const mayBeRepeated = (write: AnyWrite & BatchRead) => countsOnce(write) || isRegister(shared, write);
  const call: Batch["call"] = {
    method: "POST",
    path: () => "/v1/batch",
    body: (timeoutMs, repeatedMs) =>
      `${head},"timeoutMs":${timeoutMs}${repeatedMs === undefined ? "" : `,"repeated":"${repeatedMs}ms"`}}`,
    headers: takesLatest && writes.some(isDelete) ? ["Murmur-Delete", "latest"] : [],
    clock: writes.every(mayBeRepeated) && !writes.every(countsOnce) ? shared.clock : undefined,
    isWrite: writes.length > 0,
    countsOnce: writes.every(countsOnce),
    owners: first === undefined ? [] : shared.fleet.ownersOf(first.bucket, first.key),
  };
  return { call, resultOf: (answered) => resultOf(shared, addresses, reads.length, answered) };
}

/** An `op` that is JSON already, and is sent as it is. `murmur import` keeps the digits of numbers that way. */
export class JsonOp {
  constructor(readonly json: string) {}
}

function writesJson(items: readonly { readonly op?: unknown }[]): string {
  if (!items.some(({ op }) => op instanceof JsonOp)) return jsonOf(items, "writes");
  const texts = items.map(({ op, ...item }) =>
    op instanceof JsonOp ? `${jsonOf(item).slice(0, -1)},"op":${op.json}}` : jsonOf({ ...item, op }),
  );
  return `[${texts.join(",")}]`;
}

/** `addresses`: those of the reads, then those of the writes. */
function resultOf(
  shared: ClientParts,
  addresses: readonly BatchRead[],
  reads: number,
  answered: Answered,
): BatchResult {
  const { json, from, isUnknown } = answered;
  const node = from.url;
  const { results } = json as { results?: readonly Item[] };
  if (results?.length !== addresses.length) {
    const detail = "the node did not answer with the results of a batch";
    throw new MurmurError({ code: "bad-answer", detail, mayHaveApplied: addresses.length > reads, node });
  }
  // Every item was refused for clock skew: the clock of the node is wrong, not the batch.
  if (results.length > 0 && results.every(({ code }) => code === "clock-skew")) {
    from.rest(shared.world.nowMs(), shared.limits.unavailableRestMs);
  }
  for (const [index, { context, status }] of results.entries()) {
    // With 412 the caller has not seen the value of this version.
    if (context !== undefined && status !== 412) shared.contexts.onSeen(addresses[index] as BatchRead, context);
  }
  return {
    reads: results.slice(0, reads).map((item) => readResult(item, node)),
    writes: results.slice(reads).map((item) => writeResult(item, node, isUnknown)),
  };
}

function checkItems(items: readonly BatchRead[]): void {
  let known: string | undefined;
  for (const { bucket, key, sort } of items) {
    if (bucket !== known) checkBucket(bucket);
    known = bucket;
    checkKey(key);
    if (sort !== undefined) checkKey(sort, "sort key");
  }
}

function withId<Write extends AnyWrite & BatchRead>({ fleet }: ClientParts, write: Write): Write {
  const idempotencyKey = idOptionOf(fleet.typeOf(write.bucket), write);
  return idempotencyKey === undefined ? write : { ...write, idempotencyKey };
}

/** Whether this write may be repeated, because a repetition changes nothing. */
function countsOnce({ idempotencyKey, op, stamp }: AnyWrite): boolean {
  return idempotencyKey !== undefined || (isNothing(op) && stamp !== undefined);
}

/** A put or delete of a register counts once if the batch says when it began. */
function isRegister({ fleet }: ClientParts, { bucket, op }: AnyWrite & BatchRead): boolean {
  return isNothing(op) && fleet.typeOf(bucket) === "register";
}

function isNothing(op: unknown): boolean {
  return op === undefined || op === null;
}

function isDelete(write: AnyWrite): boolean {
  return write.delete === true;
}

/**
 * `takesLatest`: no delete of the batch has a context of its caller. Then each is sent with the remembered context of
 * its key, so that its stamp is higher, as for a single delete.
 */
function writeItem(shared: ClientParts, write: AnyWrite & BatchRead, takesLatest: boolean, place: string): object {
  const { bucket, key, sort, op } = write;
  const address = { bucket, key, sort };
  const stamp = !isNothing(op) || write.stamp === undefined ? undefined : checkedStamp(write.stamp);
  const idempotencyKey = idKeyOf(write.idempotencyKey, shared.world.random);
  const isAlone = stamp !== undefined || (isDelete(write) && !takesLatest);
  const context = shared.contexts.forWrite(write, write.context, isAlone);
  const condition = { ifAbsent: write.ifAbsent, ifVersion: write.version, fence: write.fence };
  if (isDelete(write)) return { ...address, delete: true, context, stamp, idempotencyKey, ...condition };
  if (!isNothing(op)) return { ...address, op, context, idempotencyKey, ...condition };
  const { bytes, contentType } = encodeValue(write.value, write.contentType, `${place}.value`);
  const ttl = typeof write.ttl === "number" ? `${write.ttl}ms` : write.ttl;
  const content = { value: asBuffer(bytes).toString("base64"), contentType, ttl };
  return { ...address, ...content, context, stamp, idempotencyKey, ...condition };
}

/** One item of the answer, with the fields that a request for this key alone would get. */
interface Item extends Partial<Omit<ErrorFacts, "status">> {
  readonly status: number;
  readonly value?: string;
  readonly contentType?: string;
  readonly context?: string;
  readonly siblings?: readonly { readonly value: string; readonly contentType: string }[];
}

function readResult(item: Item, node: string): BatchReadResult {
  const { status, value, contentType, context = "" } = item;
  const nothing = { value: undefined, siblings: [], contentType: undefined, context };
  if (status === 404) return { ok: true, found: false, ...nothing };
  if (status === 300) return { ok: true, found: true, ...nothing, siblings: (item.siblings ?? []).map(siblingOf) };
  if (status !== 200 || value === undefined || contentType === undefined) return failed(item, node);
  return { ok: true, found: true, ...nothing, ...siblingOf({ value, contentType }) };
}

function siblingOf({ value, contentType }: { value: string; contentType: string }): Sibling {
  return { value: decodeValue(Buffer.from(value, "base64"), contentType), contentType };
}

/** `isUnknown`: an earlier attempt may have applied this write, even if the last one was refused. */
function writeResult(item: Item, node: string, isUnknown: boolean): BatchWriteResult {
  const { status, value, contentType = "", context } = item;
  if (status === 204) return { ok: true, context: context ?? "" };
  if (status !== 200 || value === undefined || context === undefined) {
    const mayHaveApplied = isUnknown || mayHaveBeenApplied(status, item.code, item.mayHaveApplied);
    return failed({ ...item, mayHaveApplied }, node);
  }
  return { ok: true, context, value: innerValue(decodeValue(Buffer.from(value, "base64"), contentType)) };
}

function failed(
  { code = "bad-answer", detail = "the node's answer has no result for this item", context, ...facts }: Item,
  node: string,
): BatchFailed {
  const error = errorOf({ ...facts, code, detail, node });
  return { ok: false, error, ...(context === undefined ? {} : { version: context }) };
}
