/**
 * The parts of the API's description: JSON Schemas of bodies, parameters, headers and answers.
 *
 * People make clients from it with openapi-generator, which knows little of what JSON Schema can say. So where several
 * types are possible, the schema says in words which ones, and a title names what would else have a long made-up name.
 */

import { PROBLEMS, type ProblemCode } from "../../../api/problem.js";
import type { Limits } from "../../../core/config/limits.js";
import type { ReplicaCall } from "../../../core/coordinator/coordinator.js";
import { DURATION_PATTERN } from "../../../util/text.js";

export type Json = Readonly<Record<string, unknown>>;

export const VALUES_TEXT =
  "json: answer JSON values as they are, in the field json. Other values stay in base64, in value.";
export const VALUES_SCHEMA = { type: "string", enum: ["base64", "json"] };
const ANSWERED_JSON = { description: "With values=json: a JSON value as it is, in place of value." };

const SIBLING_SCHEMA = {
  title: "Sibling",
  type: "object",
  required: ["contentType"],
  properties: {
    contentType: { type: "string" },
    value: { type: "string", contentEncoding: "base64" },
    json: ANSWERED_JSON,
    expiresAt: { type: "string", format: "date-time" },
  },
};

export const SIBLINGS_SCHEMA = {
  title: "Siblings",
  type: "object",
  required: ["siblings", "context"],
  properties: {
    siblings: { type: "array", items: SIBLING_SCHEMA, minItems: 2, description: "In the same order at every node." },
    context: { type: "string" },
  },
};

export const CHANGED_SCHEMA = {
  title: "Changed",
  type: "object",
  required: ["value", "context"],
  properties: {
    value: {
      description: "A counter's sum (an integer), a set's elements (a list of texts), or a map's fields (an object).",
    },
    context: { type: "string" },
  },
};

const INTEGER = {
  type: "integer",
  format: "int64",
  minimum: -Number.MAX_SAFE_INTEGER,
  maximum: Number.MAX_SAFE_INTEGER,
};

/** The operations on a counter, a set and a map. The type of the bucket decides which fields it takes. */
export function opSchema({ elementBytesMax }: Limits): object {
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
      "A counter takes add. A set takes add, remove or both. A map takes all but add: its fields are changed at once, and each may be in one of these only.",
    properties: {
      add: { description: "A counter: the integer to add. A set: a list of texts." },
      remove: { ...texts, description: "Elements of a set, or names of a map's fields." },
      set: { type: "object", additionalProperties: {}, description: "A map's registers by name, each any JSON." },
      counters: { ...fieldsOf(INTEGER), description: "What to add to a map's counters, by name." },
      sets: { ...fieldsOf(set), description: "Changes of a map's sets, by name." },
      maps: { ...fieldsOf({ type: "object" }), description: "Changes of the maps in this map, by name." },
    },
  };
}

/** The level of a request, in an answer or in a batch. */
const LEVEL = { description: "A consistency level: a name such as QUORUM, or a number of replicas." };

/** The fields of a request that did not meet its level. */
const OF_FAILURES = {
  detail: { type: "string", description: "What is wrong, for people." },
  level: LEVEL,
  required: { type: "integer", description: "Answers that the consistency level needs." },
  received: { type: "integer", description: "Answers that came." },
  alive: {
    type: "integer",
    description:
      "Replicas that this node can reach; with code unavailable, those of them that count for the consistency level.",
  },
  mayHaveApplied: { type: "boolean", description: "False only if it is certain that the write was not made." },
};

export const PROBLEM_SCHEMA = {
  type: "object",
  required: ["type", "title", "status", "detail", "code", "mayHaveApplied"],
  properties: {
    type: { type: "string" },
    title: { type: "string" },
    status: { type: "integer" },
    code: { type: "string", enum: Object.keys(PROBLEMS) },
    ...OF_FAILURES,
    limits: {
      type: "object",
      description: "The limits of this node that the request exceeds, by name. A request within them is accepted.",
      additionalProperties: { type: "number" },
    },
  },
};

const STATES: Readonly<Record<ReplicaCall["state"], string>> = {
  same: "has the answered value",
  behind: "had an older value, and is repaired",
  failed: "refused the read, or its data is damaged",
  pending: "has not answered yet",
};

export const ENVELOPE_SCHEMA = {
  type: "object",
  required: ["bucket", "found", "siblings", "context", "level", "replicas", "repaired"],
  properties: {
    bucket: { type: "string" },
    key: { type: "string", description: "Always there, unless the key is not UTF-8." },
    key64: { type: "string", description: "A key that is not UTF-8, in base64url." },
    found: { type: "boolean" },
    value: { type: "string", contentEncoding: "base64" },
    contentType: { type: "string" },
    expiresAt: SIBLING_SCHEMA.properties.expiresAt,
    siblings: { type: "array", items: SIBLING_SCHEMA, description: "All values if there are several; else empty." },
    merged: {
      type: "boolean",
      description: "The bucket's merge function made this value from siblings. The context covers all of them.",
    },
    context: { type: "string" },
    level: LEVEL,
    replicas: {
      type: "array",
      items: {
        type: "object",
        properties: {
          node: { type: "string" },
          ms: { type: ["number", "null"] },
          askedMs: { type: "number" },
          role: { enum: ["first", "hedge", "late", "self"] },
          state: {
            enum: Object.keys(STATES),
            description: Object.entries(STATES)
              .map(([state, means]) => `${state}: ${means}.`)
              .join(" "),
          },
        },
      },
    },
    repaired: {
      type: "array",
      items: { type: "string" },
      description: "Replicas that were behind and were sent this value.",
    },
    mended: { type: "array", items: { type: "string" }, deprecated: true, description: "The same as repaired." },
  },
};

const ADDRESS = {
  bucket: { type: "string" },
  key: { type: "string", description: "Required, unless there is key64." },
  key64: { type: "string", description: "The key's bytes in base64url without padding." },
  sort: { type: "string", description: "The sort key of a cell. Required in a row bucket, and not allowed in others." },
};

/** The only value of some options. */
export const NEVER_SCHEMA = { type: "string", enum: ["never"] };

const WRAPPED_TYPE = {
  type: "string",
  enum: ["counter", "set", "map"],
  description: 'Only in reads of these types, whose values are JSON of the form {"value": …}.',
};

const BATCH_ITEM = {
  title: "BatchResult",
  type: "object",
  required: ["status"],
  description: "The same as the answer to a request for this key alone.",
  properties: {
    status: {
      type: "integer",
      description:
        "A read: 200, 300 or 404. A write: 204; with an op 200 and the new value, or 204 if the answer has no room for it.",
    },
    json: ANSWERED_JSON,
    value: { type: "string", contentEncoding: "base64" },
    contentType: { type: "string" },
    expiresAt: { type: "string", format: "date-time", description: "When the value expires, if it does." },
    op: { type: "string", description: "With details, of a map: the operation that makes an equal map, as JSON." },
    siblings: { type: "array", items: SIBLING_SCHEMA },
    merged: { type: "boolean" },
    context: {
      type: "string",
      description: "The causal context. For a write with status 412, it is that of the present version.",
    },
    fence: {
      type: "integer",
      format: "int64",
      description: "The fencing token of a value in an agreed bucket. The context is then its version.",
    },
    code: {
      type: "string",
      description: "With every status but 200, 204 and 300. The fields below are those of a Problem.",
    },
    ...OF_FAILURES,
    type: WRAPPED_TYPE,
  },
};

export function itemSchema(title: string, properties: object): object {
  return { title, type: "object", required: ["bucket"], properties, additionalProperties: false };
}

/** The fields of a write in a batch. */
export function writeFields(limits: Limits): Json {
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
    stamp: { type: "integer", minimum: 1, description: "As the query parameter of a key." },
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
export function batchSchema(limits: Limits): object {
  return {
    title: "Batch",
    type: "object",
    additionalProperties: false,
    description: `At most ${limits.batchItemsMax} reads and writes, which run side by side. Each key may be written only once, but a counter may be incremented many times.`,
    properties: {
      reads: { type: "array", items: itemSchema("BatchRead", ADDRESS) },
      writes: { type: "array", items: itemSchema("BatchWrite", writeFields(limits)) },
      r: LEVEL,
      w: LEVEL,
      consistency: { ...LEVEL, description: "One consistency level in place of r and w." },
      timeoutMs: { type: "number", minimum: 1, maximum: limits.requestDeadlineMsMax },
      partial: { type: "boolean", default: true, description: "false: if one item fails, the answer is an error." },
      hedge: { type: "string" },
      readRepair: { ...NEVER_SCHEMA, description: "Do not repair replicas that are behind." },
      merge: NEVER_SCHEMA,
      repeated: {
        ...DURATION_SCHEMA,
        description:
          "How long after the first attempt, which was not answered, the batch is sent again. It needs Murmur-Began, and each write that is not of a register an idempotencyKey.",
      },
      values: { ...VALUES_SCHEMA, description: VALUES_TEXT },
      details: { type: "boolean", description: "true: reads of maps answer op as well, for copies of the data." },
      return: { enum: ["minimal", "representation"], description: "minimal: successful writes answer only 204." },
    },
  };
}

export const BATCH_ANSWER_SCHEMA = {
  title: "BatchAnswer",
  type: "object",
  required: ["results", "missing"],
  properties: {
    results: {
      type: "array",
      items: BATCH_ITEM,
      description: "One for each read, then one for each write, both in the order of the request.",
    },
    missing: { type: "array", items: { type: "integer" }, description: "Indexes of the results with status 504." },
  },
};

export const PAGE_SCHEMA = {
  title: "KeyPage",
  type: "object",
  required: ["keys", "next"],
  properties: {
    keys: {
      type: "array",
      items: { type: "string" },
      description: "In the order of their tokens. May be empty before the end.",
    },
    keys64: {
      type: "array",
      items: { type: "string" },
      description: "The keys of this page that are not UTF-8, in base64url, if it has any. Redis' clients write them.",
    },
    next: {
      type: ["string", "null"],
      description: "The `after` of the next request. Only null means that there are no more keys.",
    },
  },
};

export const DELETED_SCHEMA = {
  title: "Deleted",
  type: "object",
  required: ["next"],
  properties: {
    deleted: {
      type: "integer",
      description: "How many cells. More may be left even if it is 0. Only a clear leaves it out.",
    },
    cleared: { type: "boolean", description: "True in the answer to a clear, which does not count its cells." },
    next: { type: ["string", "null"], description: "The `from` of the next request. Null if no cell is left." },
  },
};

export const RANGE_SCHEMA = {
  title: "CellPage",
  type: "object",
  required: ["cells", "next"],
  properties: {
    cells: {
      type: "array",
      description:
        "There may be fewer than `limit`, even none, before the end. Only `next: null` means that there are no more.",
      items: {
        title: "Cell",
        type: "object",
        required: ["sort", "context"],
        properties: {
          sort: { type: "string" },
          json: ANSWERED_JSON,
          value: { type: "string", contentEncoding: "base64" },
          contentType: { type: "string" },
          siblings: {
            type: "array",
            items: SIBLING_SCHEMA,
            description: "In place of a value, if there are several.",
          },
          context: { type: "string" },
          fence: BATCH_ITEM.properties.fence,
          expiresAt: BATCH_ITEM.properties.expiresAt,
        },
      },
    },
    next: { type: ["string", "null"], description: "The `from` of the next request; with `reverse`, its `to`." },
    count: { type: "integer", minimum: 0, description: "Only with `count`: how many cells there are up to `next`." },
    type: WRAPPED_TYPE,
  },
};

export const FOUND_SCHEMA = {
  title: "FoundPage",
  type: "object",
  required: ["items", "next"],
  properties: {
    items: {
      type: "array",
      description: "In the order of the index. There may be fewer than `limit`, even none, before the end.",
      items: {
        title: "Found",
        type: "object",
        required: ["context"],
        properties: {
          key: ENVELOPE_SCHEMA.properties.key,
          key64: ENVELOPE_SCHEMA.properties.key64,
          ...RANGE_SCHEMA.properties.cells.items.properties,
        },
      },
    },
    next: PAGE_SCHEMA.properties.next,
  },
};

export const COUNT_SCHEMA = { type: "integer", format: "int64", minimum: 1 };
/** The name of a bucket or of a token. */
export const NAME_SCHEMA = { type: "string", pattern: "^[A-Za-z0-9_.-]{1,64}$" };
export const DURATION_SCHEMA = { type: "string", pattern: DURATION_PATTERN, examples: ["500ms"] };

export function pathParameter(name: string, description: string, schema: Json): Json {
  return { name, in: "path", required: true, description, schema };
}

export function headerParameter(name: string, description: string): Json {
  return { name, in: "header", description, schema: { type: "string" } };
}

export const CONTEXT_PARAMETER = headerParameter(
  "Murmur-Context",
  "The context of the last read of this key. The write supersedes what was read.",
);
/** The header `Murmur-Delete`. In a batch, it applies to all deletes. */
export const DELETE_OPTION = {
  ...headerParameter(
    "Murmur-Delete",
    "latest: delete the present value, even if it was not read. The context then says only which writes the delete comes after.",
  ),
  schema: { type: "string", enum: ["latest"] },
};
export const DELETE_PARAMETERS = [
  headerParameter(
    "Murmur-Context",
    "The context of the last read of this key. The delete removes what was read, and no newer write.",
  ),
  DELETE_OPTION,
];
export const ID_PARAMETER = headerParameter(
  "Idempotency-Key",
  "An idempotency key that the client chooses for this write of this key, so that a retry counts once, at any node.",
);

export const CALL_PARAMETER = headerParameter(
  "Murmur-Call",
  "For a call that reads and writes again after a 412: its name, the milliseconds since its first write, and those of its last read and computation, with spaces between them. Such calls take turns, and a 412 has `Murmur-Turn: now` or `later`.",
);

/** The header `Murmur-Began`, with which a write of a register may be repeated. */
export const BEGAN_PARAMETER = headerParameter(
  "Murmur-Began",
  "When the client began this write, in microseconds since 1970, by the `clockMs` of `/v1/cluster`. All attempts send the same.",
);

export const ANSWER_HEADERS = {
  "Murmur-Context": { description: "The causal context, opaque.", schema: { type: "string" } },
  ETag: {
    description: "A hash of the context. It names the version in a bucket with writes: agreed.",
    schema: { type: "string" },
  },
  "Murmur-Expires": {
    description: "When the value that was read expires, or the last of its siblings.",
    schema: { type: "string", format: "date-time" },
  },
  "Murmur-Fence": {
    description:
      "The fencing token of this version, which rises with each change. Only in buckets with writes: agreed.",
    schema: { type: "integer" },
  },
  "Murmur-Clock": {
    description: "The node's time in milliseconds since 1970, if the `Murmur-Began` of a write does not fit it.",
    schema: { type: "integer" },
  },
  "Murmur-Step": {
    description:
      "The `step` of `/v1/cluster`, which rises when members change or a bucket is made. Left out while it is 1.",
    schema: { type: "integer" },
  },
  "Server-Timing": {
    description:
      "One entry for each replica that was asked. `start` is when, if not at once, and `dur` how long it took, in milliseconds.",
    schema: { type: "string" },
  },
};

export function answer(description: string, content?: Json): Json {
  const headers = Object.keys(ANSWER_HEADERS).map((name) => [name, { $ref: `#/components/headers/${name}` }]);
  return { description, headers: Object.fromEntries(headers), ...(content === undefined ? {} : { content }) };
}

export function jsonOf(description: string, schema: object): Json {
  return { description, content: { "application/json": { schema } } };
}

export const PROBLEM_CONTENT = { "application/problem+json": { schema: { $ref: "#/components/schemas/Problem" } } };

/** The error answers, by status. The description has all codes of a status. */
export function problems(...codes: readonly ProblemCode[]): Json {
  const texts = new Map<number, string[]>();
  for (const code of codes) {
    const { status, title } = PROBLEMS[code];
    texts.set(status, [...(texts.get(status) ?? []), `${code}: ${title}.`]);
  }
  const responses = [...texts].map(([status, lines]) => [
    status,
    { description: lines.join(" "), content: PROBLEM_CONTENT },
  ]);
  return { ...Object.fromEntries(responses), default: { description: "Any other error.", content: PROBLEM_CONTENT } };
}
