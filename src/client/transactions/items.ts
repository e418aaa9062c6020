/**
 * Checks the items of a transaction, and encodes them as `POST /v1/transaction` takes them. Every unknown field is
 * refused, because a misspelled condition would let the transaction commit when it should not.
 */

import type { ValueResponse } from "../../api/responses.js";
import { asBuffer } from "../../util/bytes.js";
import type { EveryField } from "../../util/every-field.js";
import { checkBucket, checkFields, checkKey, hasNoVersion, versionOf } from "../checks/arguments.js";
import { badRequest, MurmurError } from "../errors.js";
import { withSubject } from "../explanations/call-errors.js";
import type { KeyOrCell } from "../types/options.js";
import { type Expiry, expiryIn, type Renewal } from "../values/expiry.js";
import { described, type jsonOf } from "../values/json.js";
import { encodeInPlace } from "../values/values.js";
import type { TransactItems, TransactionCheck, TransactionDelete, TransactionKey, TransactionPut } from "./types.js";

export type SentCheck = Omit<TransactionCheck, "version">;

export interface SentWrite extends SentCheck, Partial<ValueResponse> {
  readonly delete?: true;
  readonly ttl?: Expiry | Renewal;
  readonly fence?: number | undefined;
}

export interface SentItems {
  readonly writes: readonly SentWrite[];
  readonly checks: readonly SentCheck[];
}

const CHECK_FIELDS = ["bucket", "key", "sort", "version", "ifVersion", "ifAbsent", "ifExists"];
const WRITE_FIELDS = [...CHECK_FIELDS, "value", "delete", "contentType", "ttl", "expiresAt", "fence"];

export function nameOf({ bucket, key, sort }: TransactionKey): string {
  return JSON.stringify([bucket, key, sort]);
}

export function encodeItems(items: TransactItems): SentItems {
  checkFields("the transaction", items, ["writes", "checks"]);
  const { writes = [], checks = [] } = items;
  if (!Array.isArray(writes) || !Array.isArray(checks)) throw badRequest("writes and checks are lists");
  return {
    writes: writes.map((write, index) => encodeWrite(write, `writes[${index}]`)),
    checks: checks.map((check, index) => encodeCheck(check, `checks[${index}]`)),
  };
}

export function checkedKey({ bucket, key, sort }: TransactionKey, place: string): TransactionKey {
  try {
    checkBucket(bucket);
    checkKey(key);
    if (sort !== undefined) checkKey(sort, "sort key");
  } catch (error) {
    throw error instanceof MurmurError ? withSubject(badRequest(`${place}: ${error.detail}`), bucket) : error;
  }
  return sort === undefined ? { bucket, key } : { bucket, key, sort };
}

export function checkedKeys(bucket: string, keys: readonly KeyOrCell[], call: string): TransactionKey[] {
  return Array.from(keys, (key, index) => {
    const place = `keys[${index}] of ${call}`;
    const cell = typeof key === "object" ? key : { key };
    checkFields(place, cell, ["key", "sort"]);
    return checkedKey({ ...cell, bucket }, place);
  });
}

function encodeCheck(check: TransactionCheck, place: string, names: readonly string[] = CHECK_FIELDS): SentCheck {
  checkFields(place, check, names);
  const key = checkedKey(check, place);
  const condition = {
    ifAbsent: hasNoVersion(check) || check.ifAbsent,
    ifVersion: versionOf(check),
    ifExists: check.ifExists,
  } satisfies EveryField<SentCheck, keyof TransactionKey>;
  return { ...key, ...condition };
}

export function encodeWrite(
  write: TransactionPut | TransactionDelete,
  place: string,
  toJson?: typeof jsonOf,
): SentWrite {
  try {
    return encodedWrite(write, place, toJson);
  } catch (error) {
    throw withSubject(error, write?.bucket);
  }
}

function encodedWrite(write: TransactionPut | TransactionDelete, place: string, toJson?: typeof jsonOf): SentWrite {
  const item = encodeCheck(write, place, WRITE_FIELDS);
  const {
    value,
    delete: isDelete,
    contentType,
    ttl,
    expiresAt,
    fence,
  } = write as Partial<TransactionPut & TransactionDelete>;
  if (typeof (isDelete ?? false) !== "boolean")
    throw badRequest(`${place}.delete takes true or false, not ${described(isDelete)}`);
  if (isDelete === true) {
    if ([value, contentType, ttl, expiresAt].every((field) => field === undefined))
      return { ...item, delete: isDelete, fence } satisfies EveryField<TransactionDelete, keyof TransactionCheck>;
    throw badRequest(`${place}: a delete has no value, contentType or expiry`);
  }
  if (value === undefined) throw badRequest(`${place} has no value; give it one, or delete the key`);
  const encoded = encodeInPlace(value, contentType, `${place}.value`, toJson);
  const content = {
    value: asBuffer(encoded.bytes).toString("base64"),
    contentType: encoded.contentType,
    ttl: expiryIn({ ttl, expiresAt }),
    fence,
  } satisfies EveryField<TransactionPut, keyof TransactionCheck | "expiresAt">;
  return { ...item, ...content };
}
