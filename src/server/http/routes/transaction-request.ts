/**
 * The body of `POST /v1/transaction`. Its items have the form of a batch's, and the same code parses them.
 *
 *     {"writes": [{"bucket": "emails", "key": "ada@example.com", "value": "YWRh", "ifAbsent": true}],
 *      "checks": [{"bucket": "teams", "key": "red", "ifVersion": "…"}]}
 */

import { createHash } from "node:crypto";
import { isBucketName } from "../../../api/address.js";
import { TRANSACTION_ITEM_FIELDS } from "../../../api/bodies.js";
import { notAgreed } from "../../../api/not-agreed.js";
import { Problem } from "../../../api/problem.js";
import {
  TRANSACTION_KEYS_MAX,
  type TransactionCheck,
  type TransactionKey,
  type TransactionWrite,
  type TransactRequest,
} from "../../../core/agreement/transactions/transaction-api.js";
import { changeIdOf } from "../../../core/coordinator/update.js";
import type { ChangeId } from "../../../core/crdt/operation.js";
import { bytesToMapKey } from "../../../util/bytes.js";
import { JSON_TYPE } from "../../../util/json-value.js";
import { sentText } from "../../../util/sent-json.js";
import type { Edge } from "../../edge/edge.js";
import { HTTP_ITEMS } from "../../edge/json-limits.js";
import type { TtlFrom } from "../expiry.js";
import { keepingExpiry, renewingExpiry } from "../expiry.js";
import { hasJson, type ValueForm, valueFormIn, withJsonBytes } from "../json-values.js";
import { catchRefusal, checkNames, type Fields, fieldsOf, parsedJson, refusal, refuseWith } from "../operations.js";
import { conditionOfItem, withIfExists } from "../preconditions.js";
import { BatchParser } from "./batch-request.js";

/** Either `reads` is empty, or both `writes` and `checks` are. */
export interface ParsedTransaction extends TransactRequest {
  readonly values: ValueForm;
  readonly reads: readonly TransactionKey[];
}

type List = keyof typeof TRANSACTION_ITEM_FIELDS;

const LISTS: readonly List[] = ["writes", "checks", "reads"];

/** The transaction in `body`, or the first mistake in it. `idKey` is the request's `Idempotency-Key`. */
export function parseTransaction(
  edge: Edge,
  body: Uint8Array,
  idKey: string | undefined,
  ttlFrom?: TtlFrom,
  prefer?: string | string[],
): ParsedTransaction | Problem {
  return catchRefusal(() => {
    const fields = fieldsOf(parsedJson(body, HTTP_ITEMS), "");
    checkNames("", fields, [...LISTS, "timeoutMs", "firstAttempt", "values", "onlyWait"]);
    checkLists(edge, fields);
    const { timeoutMs, firstAttempt: isFirst = false } = fields;
    if (typeof isFirst !== "boolean") throw refusal("firstAttempt", "takes true or false");
    const onlyWaits = (["transaction", "put"] as const).find((kind) => kind === fields.onlyWait);
    if (onlyWaits !== fields.onlyWait) throw refusal("onlyWait", 'takes "transaction" or "put"');
    const parser = new BatchParser(edge, { timeoutMs }, { idKey: undefined, ttlFrom });
    const reads = itemsOf(edge, fields, "reads", (item, place) => parser.read(item, place));
    const writes = itemsOf(edge, fields, "writes", (item, place, index) => {
      const write = writeOf(parser, item, place, index);
      return prefer === undefined
        ? write
        : { ...write, condition: renewingExpiry(edge, write.condition, prefer, index) };
    });
    const checks = itemsOf(edge, fields, "checks", (item, place) => checkOf(edge, parser, item, place));
    if (onlyWaits && (writes.length === 0 || idKey !== undefined))
      throw refusal("onlyWait", "needs the writes of the refused transaction, and no Idempotency-Key");
    const id = idKey === undefined ? undefined : idOf(idKey, fields);
    const transaction = {
      reads,
      writes,
      checks,
      id,
      isFirst,
      onlyWaits,
      timeoutMs: parser.timeoutMs,
      values: valueFormIn(fields),
    };
    checkOnce(transaction);
    return transaction;
  });
}

function checkLists(edge: Edge, fields: Fields): void {
  const given = LISTS.filter((list) => fields[list] !== undefined);
  if (given.length === 0 || (given.length > 1 && given.includes("reads"))) {
    throw refusal("", "a transaction has writes and checks, or reads alone");
  }
  let count = 0;
  for (const list of given) {
    const items = fields[list];
    if (!Array.isArray(items)) throw refusal(list, "takes a list");
    count += items.length;
  }
  // Each key counts as a request, so a transaction with more than `requestsPendingMax` could never be accepted.
  const keysMax = Math.min(TRANSACTION_KEYS_MAX, edge.limits.requestsPendingMax);
  if (count > keysMax) {
    throw refuseWith(
      new Problem("too-large", `a transaction has at most ${keysMax} keys or cells, and this one has ${count}`),
    );
  }
}

function itemsOf<Item>(
  edge: Edge,
  fields: Fields,
  list: List,
  parse: (item: Fields, place: string, index: number) => Item,
): Item[] {
  return ((fields[list] ?? []) as readonly unknown[]).map((given, index) => {
    const place = `${list}[${index}]`;
    const item = fieldsOf(given, place);
    if (typeof item.bucket === "string" && isBucketName(item.bucket)) checkAgreed(edge, item.bucket, place);
    checkNames(place, item, TRANSACTION_ITEM_FIELDS[list]);
    return parse(withJsonBytes(item, place), place, index);
  });
}

function checkAgreed(edge: Edge, bucket: string, place: string): void {
  const unknown = edge.unknownBucket(bucket);
  if (unknown !== undefined) throw refuseWith(unknown);
  if (edge.bucket(bucket).isAgreed) return;
  throw refuseWith(notAgreed(`${place}: a transaction`, edge.bucket(bucket), bucket));
}

function writeOf(parser: BatchParser, { ifExists, ...item }: Fields, place: string, index: number): TransactionWrite {
  const isKeeping = item.ttl === "keep" && item.delete !== true;
  // Without the field `op`, a write is a put or a delete.
  const write = parser.write(isKeeping ? { ...item, ttl: undefined } : item, place, index) as TransactionWrite;
  const given = withIfExists(ifExists, write.condition, place);
  const condition = isKeeping && !(given instanceof Problem) ? keepingExpiry(given, `${place}.`) : given;
  if (condition instanceof Problem) throw refuseWith(condition);
  return { ...write, condition };
}

function checkOf(
  edge: Edge,
  parser: BatchParser,
  { ifAbsent, ifVersion, ifExists, ...address }: Fields,
  place: string,
): TransactionCheck {
  const { bucket, key, sort } = parser.read(address, place);
  const other = conditionOfItem({ ifAbsent, ifVersion }, { bucket, key, sort }, edge.bucket(bucket), place);
  const condition = other instanceof Problem ? other : withIfExists(ifExists, other, place);
  if (condition instanceof Problem) throw refuseWith(condition);
  if (condition === undefined)
    throw refusal(place, "a check needs a condition: ifVersion, ifExists: true or ifAbsent: true");
  return { bucket, key, sort, condition };
}

/** The name of the call, with a hash of its items. The order of an item's fields does not change the hash. */
function idOf(idKey: string, { writes = [], checks = [] }: Fields): ChangeId {
  // The list of names would also filter the fields inside `json`, so that goes in as a text.
  const flat = (writes as readonly Fields[]).map((write) => ({
    ...write,
    json: hasJson(write) ? sentText(write, "json") : undefined,
  }));
  const items = JSON.stringify([flat, checks], [...TRANSACTION_ITEM_FIELDS.writes]);
  // The native hash spares `changeIdOf` megabytes, which it would copy and hash in JavaScript.
  const value = createHash("sha256").update(items).digest();
  return changeIdOf(idKey, { kind: "put", contentType: JSON_TYPE, value, expiresAtMs: undefined });
}

function checkOnce(transaction: ParsedTransaction): void {
  const places = new Map<string, string>();
  for (const list of LISTS) {
    for (const [index, { bucket, key, sort }] of transaction[list].entries()) {
      const name = JSON.stringify([bucket, bytesToMapKey(key), sort && bytesToMapKey(sort)]);
      const place = `${list}[${index}]`;
      const before = places.get(name);
      if (before !== undefined) {
        throw refusal(
          place,
          `the same key as ${before}; a transaction names a key once, and a write carries its own condition`,
        );
      }
      places.set(name, place);
    }
  }
}
