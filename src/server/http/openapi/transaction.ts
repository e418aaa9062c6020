/**
 * The description of `POST /v1/transaction`. Its items have some of the fields of a batch's writes.
 */

import type { ProblemCode } from "../../../api/problem.js";
import { TRANSACTION_KEYS_MAX } from "../../../core/agreement/transactions/transaction-api.js";
import type { Limits } from "../../../core/config/limits.js";
import { JSON_TYPE } from "../operations.js";
import { TRANSACTION_ITEM_FIELDS } from "../routes/transaction-request.js";
import {
  BATCH_ANSWER_SCHEMA,
  BEGAN_PARAMETER,
  CALL_PARAMETER,
  headerParameter,
  itemSchema,
  type Json,
  jsonOf,
  PROBLEM_SCHEMA,
  problems,
  VALUES_SCHEMA,
  VALUES_TEXT,
  writeFields,
} from "./schemas.js";

const ANSWER_SCHEMA = {
  title: "TransactionAnswer",
  type: "object",
  required: ["results"],
  properties: { results: BATCH_ANSWER_SCHEMA.properties.results },
};

const REFUSAL_SCHEMA = {
  ...PROBLEM_SCHEMA,
  title: "TransactionRefusal",
  properties: {
    ...PROBLEM_SCHEMA.properties,
    failed: {
      type: "array",
      description: "The items whose conditions were found not to hold. It may be empty for a repeated transaction.",
      items: {
        title: "FailedItem",
        type: "object",
        required: ["list", "index", "detail"],
        properties: { list: { enum: ["writes", "checks"] }, index: { type: "integer" }, detail: { type: "string" } },
      },
    },
    remembered: { type: "boolean", description: "true: all other attempts with this Idempotency-Key are refused too." },
  },
};

export function transactionOperation(limits: Limits, writeProblems: readonly ProblemCode[]): Json {
  return {
    summary: "Writes several keys of agreed buckets, all or none, or reads several at one moment.",
    parameters: [
      headerParameter(
        "Idempotency-Key",
        "Names the transaction, so that a retry counts once and learns the outcome, at any node.",
      ),
      BEGAN_PARAMETER,
      CALL_PARAMETER,
    ],
    requestBody: {
      required: true,
      description: `At most ${limits.batchBytesMax} bytes.`,
      content: { [JSON_TYPE]: { schema: bodySchema(limits) } },
    },
    responses: {
      200: jsonOf("The new version of each write, or the value of each read.", ANSWER_SCHEMA),
      412: {
        description: "precondition-failed: A condition does not hold. fenced: A higher fencing token was here before.",
        content: { "application/problem+json": { schema: REFUSAL_SCHEMA } },
      },
      ...problems(...writeProblems, "type-mismatch", "too-large", "unsupported-media-type"),
    },
  };
}

function bodySchema(limits: Limits): Json {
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
      values: { ...VALUES_SCHEMA, description: VALUES_TEXT },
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
