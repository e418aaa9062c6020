/**
 * The JSON Schemas of the bodies of requests for data.
 */

import { TRANSACTION_KEYS_MAX } from "../core/agreement/transactions/transaction-api.js";
import type { Limits } from "../core/config/limits.js";
import { DURATION_SCHEMA, type Json, LEVEL_SCHEMA, NEVER_SCHEMA } from "./json-schemas.js";
import { SORT, VALUES } from "./parameters.js";

const INTEGER = {
  type: "integer",
  format: "int64",
  minimum: -Number.MAX_SAFE_INTEGER,
  maximum: Number.MAX_SAFE_INTEGER,
};

/** The operations on a counter, a set and a map. The type of the bucket decides which fields it takes. */
export function opSchema({ elementBytesMax }: Limits): Json {
  const texts = {
    type: "array",
    items: { type: "string", description: `At most ${elementBytesMax} bytes of UTF-8.` },
  };
  const set = {
    title: "SetChange",
    type: "object",
    properties: { add: texts, remove: texts },
    description: "A text may be in one of them only.",
    minProperties: 1,
    additionalProperties: false,
  };
  const fieldsOf = (value: object) => ({ type: "object", additionalProperties: value });
  return {
    title: "Change",
    type: "object",
    minProperties: 1,
    additionalProperties: false,
    description:
      "A counter takes add. A set takes add, remove or both. A map takes all but add: its fields are changed at once, and each may be in one of these only. touch stands alone.",
    properties: {
      touch: {
        type: "boolean",
        description: "true: only extend the life of the key, if it exists. Also for buckets with writes: agreed.",
      },
      add: { description: "A counter: the integer to add. A set: a list of texts." },
      remove: { ...texts, description: "Elements of a set, or names of a map's fields." },
      set: { type: "object", additionalProperties: {}, description: "A map's registers by name, each any JSON." },
      counters: { ...fieldsOf(INTEGER), description: "What to add to a map's counters, by name." },
      sets: { ...fieldsOf(set), description: "Changes of a map's sets, by name." },
      maps: { ...fieldsOf({ type: "object" }), description: "Changes of the maps in this map, by name." },
    },
  };
}

const VALUES_FIELD = { ...VALUES.schema, description: VALUES.description };

const ADDRESS = {
  bucket: { type: "string" },
  key: { type: "string", description: "Required, unless there is key64." },
  key64: { type: "string", description: "The key's bytes in base64url without padding." },
  sort: { type: "string", description: SORT.description },
};

function itemSchema(title: string, properties: object): Json {
  return { title, type: "object", required: ["bucket"], properties, additionalProperties: false };
}

/** The fields of a write in a batch. */
function writeFields(limits: Limits): Json {
  return {
    ...ADDRESS,
    value: { type: "string", contentEncoding: "base64", description: "Any bytes. A put has this or json." },
    json: { description: "Any JSON value, which is stored as application/json, so that indexes find it." },
    op: opSchema(limits),
    contentType: { type: "string" },
    context: {
      type: "string",
      description: "From the last read: the write supersedes that value, and a delete removes no newer one.",
    },
    idempotencyKey: {
      type: "string",
      description: "An idempotency key that the client chooses for this write, so that a retry counts once.",
    },
    ttl: { type: "string", description: "As the query parameter of a key: a duration, or none for no expiry." },
    expiresAt: {
      type: "string",
      description:
        "Instead of ttl: a time by the clocks of the nodes, such as 2030-01-01T00:00:00Z, or milliseconds since 1970.",
    },
    stamp: { type: "integer", minimum: 1, description: "As the query parameter of a key." },
    above: { type: "integer", format: "int64", minimum: 1, description: "As the query parameter of a key." },
    readAt: {
      type: "integer",
      format: "int64",
      description: "From the response that gave the context: this put of a register loses against all writes since.",
    },
    delete: { type: ["boolean", "null"], description: "true: delete the key. Not allowed beside a value or an op." },
    ifAbsent: { type: ["boolean", "null"], description: "true: only if the key has no value. In agreed buckets." },
    ifVersion: {
      type: "string",
      description: "Only if the key is still in the version with this context or ETag. In agreed buckets.",
    },
    fence: { type: "integer", minimum: 0, description: "As the query parameter of a key. In agreed buckets." },
  };
}

/** The body of a batch. */
export function batchSchema(limits: Limits): Json {
  return {
    title: "Batch",
    type: "object",
    additionalProperties: false,
    description: `At most ${limits.batchItemsMax} reads and writes, which run side by side. Each key may be written only once, but a counter may be incremented many times.`,
    properties: {
      reads: { type: "array", items: itemSchema("BatchRead", ADDRESS) },
      writes: { type: "array", items: itemSchema("BatchWrite", writeFields(limits)) },
      r: LEVEL_SCHEMA,
      w: LEVEL_SCHEMA,
      consistency: { ...LEVEL_SCHEMA, description: "One consistency level in place of r and w." },
      timeoutMs: { type: "number", minimum: 1, maximum: limits.requestDeadlineMsMax },
      partial: { type: "boolean", default: true, description: "false: if one item fails, the answer is an error." },
      hedge: { type: "string" },
      readRepair: { ...NEVER_SCHEMA, description: "Do not repair replicas that are behind." },
      merge: NEVER_SCHEMA,
      actor: { type: "string", description: "As the query parameter of a key, for all puts and deletes of registers." },
      repeated: {
        ...DURATION_SCHEMA,
        description:
          "How long after the first attempt, which was not answered, the batch is sent again. It needs Murmur-Began. Writes of registers need actor too, and each other write needs an idempotencyKey.",
      },
      values: VALUES_FIELD,
      details: { type: "boolean", description: "true: reads of maps answer op as well, for copies of the data." },
      return: { enum: ["minimal", "representation"], description: "minimal: successful writes answer only 204." },
    },
  };
}

const READ_FIELDS = ["bucket", "key", "key64", "sort"];
const CHECK_FIELDS = [...READ_FIELDS, "ifAbsent", "ifVersion", "ifExists"];
export const TRANSACTION_ITEM_FIELDS = {
  reads: READ_FIELDS,
  checks: CHECK_FIELDS,
  writes: [...CHECK_FIELDS, "value", "json", "contentType", "ttl", "delete", "fence"],
} as const;

/** The body of a transaction. Its items have some of the fields of the writes of a batch. */
export function transactionSchema(limits: Limits): Json {
  const ifExists = { type: ["boolean", "null"], description: "true: only if the key has a value. It is never false." };
  const fields: Json = { ...writeFields(limits), ifExists };
  const listOf = (title: string, names: readonly string[]): Json => ({
    type: "array",
    items: itemSchema(title, Object.fromEntries(names.map((name) => [name, fields[name]]))),
  });
  return {
    title: "Transaction",
    type: "object",
    additionalProperties: false,
    description: `Writes and checks, or reads alone: at most ${TRANSACTION_KEYS_MAX} keys or cells, and each only once.`,
    properties: {
      writes: listOf("TransactionWrite", TRANSACTION_ITEM_FIELDS.writes),
      checks: listOf("TransactionCheck", TRANSACTION_ITEM_FIELDS.checks),
      reads: listOf("TransactionRead", TRANSACTION_ITEM_FIELDS.reads),
      timeoutMs: { type: "number", minimum: 1, maximum: limits.requestDeadlineMsMax },
      values: VALUES_FIELD,
      onlyWait: {
        enum: ["transaction", "put"],
        description:
          "The request changes nothing, and goes on waiting after such a write got a 412 with `Murmur-Turn: later`. The answer is 412.",
      },
      firstAttempt: {
        type: "boolean",
        description:
          "true: this Idempotency-Key was never sent before. A refusal is then not remembered, which keeps a busy key small.",
      },
    },
  };
}
