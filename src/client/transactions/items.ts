/**
 * Checks the items of a transaction, and encodes them as `POST /v1/transaction` takes them.
 */

import type { ValueResponse } from "../../api/responses.js";
import { asBuffer } from "../../util/bytes.js";
import type { EveryField } from "../../util/every-field.js";
import { checkBucket, checkFields, checkKey, hasNoVersion, versionOf } from "../checks/arguments.js";
import { AT_QUORUM, type Circumstances, checkOptions } from "../checks/option-checks.js";
import { badRequest, MurmurError } from "../errors.js";
import { withSubject } from "../explanations/call-errors.js";
import type { KeyOrCell } from "../types/options.js";
import { type Expiry, expiryIn, type Renewal } from "../values/expiry.js";
import { described } from "../values/json.js";
import { asText } from "../values/temporal.js";
import { encodeInPlace, type ToJson } from "../values/values.js";
import type {
  TransactItems,
  TransactionCell,
  TransactionCheck,
  TransactionDelete,
  TransactionKey,
  TransactionPut,
} from "./types.js";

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

export function nameOf({ bucket, key, sort }: TransactionKey): string {
  return JSON.stringify([bucket, key, sort]);
}

export function encodeItems(items: TransactItems, toJson: ToJson): SentItems {
  checkFields("the transaction", items, ["writes", "checks"]);
  const { writes = [], checks = [] } = items;
  if (!Array.isArray(writes) || !Array.isArray(checks)) throw badRequest("writes and checks are lists");
  return {
    writes: writes.map((write, index) => encodeWrite(write, `writes[${index}]`, toJson)),
    checks: checks.map((check, index) => encodeCheck(check, `checks[${index}]`)),
  };
}

export function checkedKey(given: Omit<TransactionKey, "sort"> & TransactionCell, place: string): TransactionKey {
  const { bucket, key } = given;
  const sort = asText(given.sort);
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

function encodeCheck(check: TransactionCheck, place: string, kind: "check" | "write" = "check"): SentCheck {
  // A version decides what is replaced, so the context of the same read is harmless.
  const isMet: Circumstances["isMet"] = (name, value, meaning) =>
    meaning === "context" ? "version" in check : AT_QUORUM.isMet?.(name, value, meaning) === true;
  checkOptions(`a ${kind} of a transaction`, check, { place, isMet });
  const key = checkedKey(check, place);
  const condition = {
    ifAbsent: hasNoVersion(check) || check.ifAbsent,
    ifVersion: versionOf(check),
    ifExists: check.ifExists,
  } satisfies EveryField<SentCheck, keyof TransactionKey>;
  return { ...key, ...condition };
}

export function encodeWrite(write: TransactionPut | TransactionDelete, place: string, toJson: ToJson): SentWrite {
  try {
    return encodedWrite(write, place, toJson);
  } catch (error) {
    throw withSubject(error, write?.bucket);
  }
}

function encodedWrite(write: TransactionPut | TransactionDelete, place: string, toJson: ToJson): SentWrite {
  const item = encodeCheck(write, place, "write");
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
