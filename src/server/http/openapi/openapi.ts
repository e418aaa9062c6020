/**
 * The description of the HTTP API, in OpenAPI 3.1.
 *
 * Administrative routes, parameters and error codes come from the tables that the server uses, so that the description cannot promise what the
 * server refuses.
 */

import type { ProblemCode } from "../../../api/problem.js";
import { LEVEL_PARAMETER, type Operation, PARAMETERS } from "../../../api/query.js";
import { EVENTS } from "../../../api/reports/events.js";
import { jsonSchemaOf } from "../../../api/reports/fields.js";
import { HEDGE_EXPECTED } from "../../../core/config/hedge-policy.js";
import { INDEX_NAME } from "../../../core/config/index-definition.js";
import { LEVEL_NAMES, type Limits, READ_LEVEL_NAMES } from "../../../core/config/limits.js";
import { essenceOf } from "../../../util/json-value.js";
import { CHANGE_PAGE } from "../feed/change-json.js";
import { ENVELOPE_TYPE } from "../headers.js";
import { JSON_TYPE } from "../operations.js";
import { ROUTES } from "../routes/admin.js";
import { parametersOf, type Route } from "../routes/route.js";
import {
  ANSWER_HEADERS,
  answer,
  BATCH_ANSWER_SCHEMA,
  BEGAN_PARAMETER,
  batchSchema,
  CALL_PARAMETER,
  CHANGED_SCHEMA,
  CONTEXT_PARAMETER,
  COUNT_SCHEMA,
  DELETE_OPTION,
  DELETE_PARAMETERS,
  DELETED_SCHEMA,
  DURATION_SCHEMA,
  ENVELOPE_SCHEMA,
  FOUND_SCHEMA,
  headerParameter,
  ID_PARAMETER,
  type Json,
  jsonOf,
  NAME_SCHEMA,
  NEVER_SCHEMA,
  opSchema,
  PAGE_SCHEMA,
  PROBLEM_CONTENT,
  PROBLEM_SCHEMA,
  pathParameter,
  problems,
  RANGE_SCHEMA,
  SIBLINGS_SCHEMA,
  VALUES_SCHEMA,
  VALUES_TEXT,
} from "./schemas.js";
import { transactionOperation } from "./transaction.js";

export function openApi(version: string, limits: Limits): Json {
  return {
    openapi: "3.1.0",
    info: { title: "MurmurDB", version, description: "A leaderless, replicated key-value store." },
    paths: {
      ...keyPaths(limits),
      ...manyPaths(limits),
      ...rangePaths(),
      ...indexPaths(),
      ...changesPaths(),
      ...adminPaths(),
    },
    // Whether a token is needed depends on the cluster file.
    security: [{ token: [] }, {}],
    components: {
      securitySchemes: {
        token: { type: "http", scheme: "bearer", description: "Needed if the cluster file has a tokensFile." },
      },
      schemas: { Problem: PROBLEM_SCHEMA, Envelope: ENVELOPE_SCHEMA, ...eventSchemas() },
      headers: ANSWER_HEADERS,
    },
  };
}

const BUCKET = pathParameter("bucket", "A bucket's name.", NAME_SCHEMA);
const KEY = pathParameter("key", "UTF-8, percent-encoded once; a / is %2F. At most 1,024 bytes.", { type: "string" });
const KEY64 = pathParameter("key", "The key's bytes in base64url without padding.", { type: "string" });

const LEVEL_SCHEMA = { type: "string", minLength: 1, examples: ["QUORUM", "2"] };

/** The schemas of the query parameters in api/query.ts. */
const PARAMETER_SCHEMAS: Readonly<Record<string, Json>> = {
  sort: { type: "string", minLength: 1 },
  from: { type: "string", minLength: 1 },
  to: { type: "string", minLength: 1 },
  prefix: { type: "string" },
  reverse: { type: "boolean" },
  count: { type: "boolean" },
  clear: { type: "boolean" },
  has: { type: "array", items: { type: "string" } },
  size: { type: "boolean" },
  field: { type: "string" },
  return: { type: "string", enum: ["minimal", "representation"] },
  values: VALUES_SCHEMA,
  limit: COUNT_SCHEMA,
  after: { type: "string" },
  key: { type: "string", minLength: 1 },
  wait: DURATION_SCHEMA,
  r: LEVEL_SCHEMA,
  w: LEVEL_SCHEMA,
  timeout: DURATION_SCHEMA,
  ttl: { ...DURATION_SCHEMA, pattern: `^keep$|^none$|${DURATION_SCHEMA.pattern}` },
  stamp: COUNT_SCHEMA,
  repeated: DURATION_SCHEMA,
  fence: COUNT_SCHEMA,
  readRepair: NEVER_SCHEMA,
  merge: NEVER_SCHEMA,
  hedge: { type: "string", examples: ["p95", "10ms", "min(p99,50ms)", "max(p95,5ms)", "tied", "always", "never"] },
};

const PARAMETER_TEXTS: Readonly<Record<string, string>> = {
  sort: "The sort key of a cell. Required in a row bucket, and not allowed in others.",
  from: "The first sort key, or the `next` of the previous page. Default: from the first cell.",
  to: "The sort key before which the range ends. Default: up to the last cell.",
  prefix: "Only keys, or cells, whose key or sort key begins with this text. Send it again for each page.",
  reverse: "true: begin with the last cell. `next` is then the `to` of the next page.",
  count: "true: answer how many cells there are, and no cells. If there is a `next`, go on from there and add up.",
  clear:
    "true: clear the whole range in one write, which leaves no tombstones. Only for cells of the type register, without writes: agreed. `limit=all` is the same.",
  has: "An element of a set, once for each. The answer is JSON, whose `value` has true or false for each element.",
  size: "true: the answer is JSON, whose `value` is the number of the elements of a set, or of the fields of a map.",
  field: "The name of a field of a map. The answer is JSON, whose `value` is that of the field, if `found` is true.",
  return: "minimal: answer 204 without the new value. The header `Prefer: return=minimal` does the same.",
  values: VALUES_TEXT,
  limit: "How many keys, cells or changes at most. Default: 100.",
  after: "The `next` of the previous page. A feed also takes `start` (a reset and all keys), and `now` (the default).",
  key: "Only the changes of this key, or of its cells.",
  wait: "How long to wait for a first change, up to 60s. Default: do not wait.",
  r: `How many replicas must answer: ${READ_LEVEL_NAMES.join(", ")}, in any case, or a number. Default: the bucket's. \`r\` is the same.`,
  w: `How many replicas must have the write on disk: ${LEVEL_NAMES.join(", ")}, in any case, or a number. Default: the bucket's. \`w\` is the same.`,
  timeout: "How long the request may take.",
  ttl: "After how long the value expires. Default: the ttl of the bucket. none: never. keep: when the version in If-Match would have.",
  stamp: "The client's own timestamp, in microseconds since 1970. Only for buckets with clientStamps: true.",
  repeated:
    "How long after the first attempt of this write, which was not answered, it is sent again. It needs Murmur-Began, and is for registers: others take an Idempotency-Key.",
  fence:
    "A fencing token: the write is refused if the key has seen a higher one. Only for buckets with writes: agreed.",
  readRepair: "never: do not repair replicas that are behind.",
  merge: "never: answer siblings as they are, without the bucket's merge function.",
  hedge: `After how long a spare replica is asked too, because an answer is late: ${HEDGE_EXPECTED}. Default: the bucket's.`,
};

/**
 * The operations of a path, with their names in generated clients. The path with the key in base64url has the same
 * operations, and `suffix` is added to their names there.
 */
function named(
  tag: string,
  operations: Readonly<Record<string, readonly [name: string, operation: Json]>>,
  suffix = "",
): Json {
  const entries = Object.entries(operations).map(([method, [name, operation]]) => [
    method,
    { operationId: name + suffix, tags: [tag], ...operation },
  ]);
  return Object.fromEntries(entries);
}

function keyPaths(limits: Limits): Json {
  const operations = {
    get: ["getValue", read("The value of a key.")],
    head: ["headValue", read("As GET, without the value.")],
    put: ["putValue", put(limits)],
    post: ["changeValue", change(limits)],
    delete: ["deleteValue", remove()],
  } as const;
  return {
    "/v1/buckets/{bucket}/keys/{key}": { parameters: [BUCKET, KEY], ...named("keys", operations) },
    "/v1/buckets/{bucket}/keys64/{key}": { parameters: [BUCKET, KEY64], ...named("keys", operations, "64") },
  };
}

const BYTES = { schema: { type: "string", format: "binary" } };
const ENVELOPE = { schema: { $ref: "#/components/schemas/Envelope" } };

function read(summary: string): Json {
  return {
    summary,
    parameters: [
      ...queryParameters("read"),
      headerParameter("If-None-Match", "ETags: the answer is 304 if one of them is that of the value."),
      headerParameter("If-Match", "ETags: the answer is 412 if none of them is that of the value."),
      headerParameter("Murmur-Late", "A node whose answer the caller has waited for in vain. It is asked last."),
    ],
    responses: {
      // Generated clients send the first JSON type of this list in Accept, and expect what the first entry says.
      200: answer(`The value, with its own Content-Type. With \`Accept: ${ENVELOPE_TYPE}\`, its envelope.`, {
        "*/*": BYTES,
        [JSON_TYPE]: { schema: { description: "A value that was stored as JSON." } },
        [ENVELOPE_TYPE]: ENVELOPE,
      }),
      300: answer("Several concurrent values (siblings). To resolve them, PUT one value with this context.", {
        "multipart/mixed": BYTES,
        [JSON_TYPE]: { schema: SIBLINGS_SCHEMA },
        [ENVELOPE_TYPE]: ENVELOPE,
      }),
      304: answer("The client has the present value."),
      404: answer("The key has no value. The answer still has a context, which covers deletes.", {
        ...PROBLEM_CONTENT,
        [ENVELOPE_TYPE]: ENVELOPE,
      }),
      ...problems(...DATA_PROBLEMS, "precondition-failed", "type-mismatch"),
    },
  };
}

function put(limits: Limits): Json {
  return {
    summary: "Stores a value.",
    parameters: [
      ...queryParameters("put"),
      CONTEXT_PARAMETER,
      ID_PARAMETER,
      BEGAN_PARAMETER,
      CREATES,
      IF_MATCH,
      CALL_PARAMETER,
    ],
    requestBody: {
      required: true,
      description: `JSON or any other bytes, at most ${limits.valueBytesMax}. Its Content-Type is stored with it.`,
      // Generated clients send the first type of this list, and indexes find only JSON.
      content: {
        [JSON_TYPE]: { schema: { description: "Any JSON value." } },
        "application/octet-stream": BYTES,
        "*/*": BYTES,
      },
    },
    responses: {
      204: answer("Stored by as many replicas as the consistency level requires."),
      ...problems(
        ...WRITE_PROBLEMS,
        ...CONDITION_PROBLEMS,
        "type-mismatch",
        "too-many-siblings",
        "too-large",
        "unsupported-media-type",
      ),
    },
  };
}

function change(limits: Limits): Json {
  return {
    summary: "Changes a counter, a set or a map.",
    parameters: [...queryParameters("post"), CONTEXT_PARAMETER, ID_PARAMETER],
    requestBody: {
      required: true,
      description: `At most ${limits.valueBytesMax} bytes. A set removes what the context covers, or without one what is there.`,
      content: { [JSON_TYPE]: { schema: opSchema(limits) } },
    },
    responses: {
      200: answer("The new value, and the context.", { [JSON_TYPE]: { schema: CHANGED_SCHEMA } }),
      204: answer("The change is made, and the request has asked for a minimal answer."),
      ...problems(
        ...WRITE_PROBLEMS,
        "type-mismatch",
        "out-of-range",
        "outdated-context",
        "too-large",
        "unsupported-media-type",
      ),
    },
  };
}

function remove(): Json {
  return {
    summary: "Deletes a value.",
    parameters: [...queryParameters("delete"), ...DELETE_PARAMETERS, ID_PARAMETER, BEGAN_PARAMETER, IF_MATCH],
    responses: {
      204: answer(
        "Deleted by as many replicas as the consistency level requires: what the context covers, or without one what is there.",
      ),
      ...problems(...WRITE_PROBLEMS, ...CONDITION_PROBLEMS, "type-mismatch", "outdated-context"),
    },
  };
}

const CREATES = headerParameter(
  "If-None-Match",
  "*: only if the key has no value. Only for buckets with writes: agreed.",
);
const IF_MATCH = headerParameter(
  "If-Match",
  "ETags: only if one of them is that of the value. Only for buckets with writes: agreed.",
);

/** The failures of all requests for data. */
const DATA_PROBLEMS: readonly ProblemCode[] = [
  "bad-request",
  "unknown-host",
  "bucket-dropped",
  "unavailable",
  "failed",
  "data-lost",
  "overloaded",
  "draining",
  "clock-skew",
  "timeout",
];
const CONDITION_PROBLEMS: readonly ProblemCode[] = ["precondition-failed", "fenced"];
const WRITE_PROBLEMS: readonly ProblemCode[] = [
  ...DATA_PROBLEMS,
  "forbidden",
  "id-reused",
  "too-many-ids",
  "not-built",
  "disk-full",
];

function manyPaths(limits: Limits): Json {
  const post = {
    summary: "Many reads and writes. The answer is 200 even if some fail: each has a status of its own.",
    parameters: [
      headerParameter(
        "Idempotency-Key",
        "The idempotencyKey of each write that has none of its own. Such a batch may write each key only once.",
      ),
      DELETE_OPTION,
      BEGAN_PARAMETER,
    ],
    requestBody: {
      required: true,
      description: `At most ${limits.batchBytesMax} bytes.`,
      content: { [JSON_TYPE]: { schema: batchSchema(limits) } },
    },
    responses: {
      200: jsonOf("The result of each read and write.", BATCH_ANSWER_SCHEMA),
      ...problems(...WRITE_PROBLEMS, "type-mismatch", "too-large", "unsupported-media-type"),
    },
  };
  const get = {
    summary: "The keys of a bucket, a page at a time.",
    parameters: queryParameters("list"),
    responses: { 200: jsonOf("One page.", PAGE_SCHEMA), ...problems(...DATA_PROBLEMS) },
  };
  return {
    "/v1/batch": named("keys", { post: ["batch", post] }),
    "/v1/transaction": named("keys", { post: ["transact", transactionOperation(limits, WRITE_PROBLEMS)] }),
    "/v1/buckets/{bucket}/keys": { parameters: [BUCKET], ...named("keys", { get: ["listKeys", get] }) },
  };
}

function rangePaths(): Json {
  const get = {
    summary: "The cells of a key of a row bucket, in the order of their sort keys.",
    parameters: queryParameters("range"),
    responses: { 200: jsonOf("One page.", RANGE_SCHEMA), ...problems(...DATA_PROBLEMS) },
  };
  const remove = {
    summary:
      "Deletes the cells of a key, a page with each request. Repeat it with `from` set to `next`, or send `clear=true`.",
    parameters: queryParameters("range-delete"),
    responses: {
      200: jsonOf("How many were deleted, and where to go on.", DELETED_SCHEMA),
      ...problems(...DATA_PROBLEMS, "forbidden", "type-mismatch", "too-large", "not-built", "disk-full"),
    },
  };
  const operations = { get: ["getCells", get], delete: ["deleteCells", remove] } as const;
  return {
    "/v1/buckets/{bucket}/partitions/{key}": { parameters: [BUCKET, KEY], ...named("keys", operations) },
    "/v1/buckets/{bucket}/partitions64/{key}": { parameters: [BUCKET, KEY64], ...named("keys", operations, "64") },
  };
}

function changesPaths(): Json {
  const get = {
    summary: "The changes of a bucket that has a feed, a page at a time. After 410, begin again with `after=start`.",
    parameters: queryParameters("changes"),
    responses: {
      200: jsonOf("One page.", jsonSchemaOf(CHANGE_PAGE)),
      ...problems(...DATA_PROBLEMS, "no-feed", "cursor-expired"),
    },
  };
  return { "/v1/buckets/{bucket}/changes": { parameters: [BUCKET], ...named("keys", { get: ["getChanges", get] }) } };
}

const INDEX = pathParameter("index", "The name of an index.", { type: "string", pattern: INDEX_NAME.source });

/** The parameters that mean something else in a query of an index than in a range. */
const FIND_PARAMETERS: Readonly<Record<string, Json>> = {
  equal: {
    description:
      'The value of the first field as JSON, such as "ada" with its quotes, or 7. Give it again for each further field.',
    schema: { type: "array", items: { type: "string" } },
  },
  from: { description: "The least value of the field after those of `equal`, as JSON: a text or a number." },
  to: { description: "The value below which that field lies, as JSON: a text or a number." },
  prefix: { description: "The text with which that field begins, as JSON: in double quotes." },
  reverse: { description: "true: go through the index in the opposite order. `from` stays the lower bound." },
};

function indexPaths(): Json {
  const get = {
    summary: "The keys whose values match, with these values, in the order of a secondary index.",
    parameters: queryParameters("find").map((each) => ({ ...each, ...FIND_PARAMETERS[each.name as string] })),
    responses: {
      200: jsonOf("One page.", FOUND_SCHEMA),
      ...problems(...DATA_PROBLEMS, "no-such-index", "index-building"),
    },
  };
  return {
    "/v1/buckets/{bucket}/indexes/{index}": { parameters: [BUCKET, INDEX], ...named("keys", { get: ["find", get] }) },
  };
}

/** The names in braces in the paths of administrative routes. */
const PATH_PARAMETERS: Readonly<Record<string, Json>> = {
  bucket: BUCKET,
  key: KEY,
  index: INDEX,
  id: pathParameter("id", "The name of a token.", NAME_SCHEMA),
  stream: pathParameter("stream", "The id of a stream, from its event `hello`.", NAME_SCHEMA),
};

/** The paths that are not about data, from the declarations of their routes. */
function adminPaths(): Json {
  const paths: Record<string, Json> = {};
  for (const route of ROUTES) {
    const { path, method, name } = route;
    const parameters = [...path.matchAll(/\{(\w+)\}/g)].map(([, each = ""]) =>
      each === "key" && path.includes("64/") ? KEY64 : PATH_PARAMETERS[each],
    );
    const operation = named("cluster", { [method.toLowerCase()]: [name, operationOf(route)] });
    paths[path] = { ...(parameters.length > 0 && { parameters }), ...paths[path], ...operation };
  }
  return paths;
}

const BYTES_CONTENT = { "application/octet-stream": { schema: { type: "string", format: "binary" } } };

function operationOf(route: Route): Json {
  const { summary, description, problems: codes = ["unknown-host"] } = route;
  const { schema, contentType = JSON_TYPE, failure, description: answered = "The report." } = route.answer;
  const content = { [essenceOf(contentType)]: { schema: schema ? jsonSchemaOf(schema) : { type: "string" } } };
  const parameters = parametersOf(route).map(([name, { parse: _, ...parameter }]) => ({
    name,
    in: "query",
    ...parameter,
  }));
  return {
    summary,
    ...(description !== undefined && { description }),
    ...(parameters.length > 0 && { parameters }),
    ...(route.body !== undefined && { requestBody: { description: route.body, content: BYTES_CONTENT } }),
    responses: {
      200: { description: answered, content },
      ...(failure && { 503: { description: failure.description, content } }),
      ...problems(...codes),
    },
  };
}

/** The event `hello` is `HelloEvent`, and so on. */
function eventSchemas(): Json {
  const titleOf = (name: string) => `${name.charAt(0).toUpperCase()}${name.slice(1)}Event`;
  return Object.fromEntries(Object.entries(EVENTS).map(([name, schema]) => [titleOf(name), jsonSchemaOf(schema)]));
}

function queryParameters(operation: Operation): Json[] {
  return [...PARAMETERS[operation].keys()].map((name) => ({
    name: name === "r" || name === "w" ? LEVEL_PARAMETER : name,
    in: "query",
    description: PARAMETER_TEXTS[name],
    schema: PARAMETER_SCHEMAS[name],
  }));
}
