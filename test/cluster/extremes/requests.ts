/**
 * Requests in which one parameter, header or field is extreme. They are made from the description of the API, so a new
 * route, parameter or field is covered without a line here.
 */
import { contextText } from "../../../src/api/value-json.js";
import { pageToken } from "../../../src/api/wire/page-token.js";
import { HEADERS } from "../../../src/api/wire/request-frames.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import type { Context } from "../../../src/core/crdt/causal-context.js";
import { orderedToken } from "../../../src/core/replica/storage-keys.js";
import { listingCursor } from "../../../src/server/http/feed/listing.js";
import { openApi } from "../../../src/server/http/openapi.js";
import { postKindOf } from "../../../src/server/http/operations.js";
import { NO_BYTES, utf8 } from "../../../src/util/bytes.js";
import { tokenOf } from "../../../src/util/hash.js";
import { BUCKETS } from "./cluster.js";
import { DURATIONS, HUGE, NUMBERS, TEXTS } from "./values.js";

interface Schema {
  readonly type?: string;
  readonly pattern?: string;
  readonly enum?: readonly string[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly items?: Schema;
  readonly additionalProperties?: Schema | boolean;
}

interface Parameter {
  readonly name: string;
  readonly in: "path" | "query" | "header";
  readonly required?: boolean;
  readonly schema: Schema;
}

export interface Operation {
  readonly method: string;
  readonly path: string;
  readonly parameters: readonly Parameter[];
  /** If it is JSON. */
  readonly body: Schema | undefined;
}

/** One value of a request. In a body, `name` has the steps to it, and `text` is JSON. */
export interface Input {
  readonly in: Parameter["in"] | "body";
  readonly name: string;
  readonly text: string;
}

export interface Request {
  readonly method: string;
  readonly target: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
}

const KEY = "k";
const SORT = "s";
/** How the JSON of a type begins. */
const OPENINGS: Readonly<Record<string, string>> = { string: '"', array: "[", object: "{", integer: "1", boolean: "t" };
const STEP = "\t";

export function operations(): Operation[] {
  type Described = { parameters?: Parameter[]; requestBody?: { content: Record<string, { schema: Schema }> } };
  const paths = openApi("", DEFAULT_LIMITS).paths as Record<string, Record<string, Described>>;
  return Object.entries(paths).flatMap(([path, { parameters: ofPath = [], ...methods }]) =>
    Object.entries(methods).map(([method, { parameters = [], requestBody }]) => ({
      method: method.toUpperCase(),
      path,
      parameters: [...(ofPath as Parameter[]), ...parameters],
      body: requestBody?.content["application/json"]?.schema,
    })),
  );
}

export function bucketsOf({ path, body }: Operation): string[] {
  if (path === "/v1/transaction") return ["agreed"];
  return path.includes("{bucket}") || body !== undefined ? Object.keys(BUCKETS) : ["register"];
}

/** All extremes of an operation in a bucket. The lists of all buckets are in the same order. */
export function inputsOf({ parameters, body, path }: Operation, bucket: string): Input[] {
  const texts = [...TEXTS, ...tokensOf(bucket)];
  const valuesOf = (schema: Schema) => {
    if (schema.enum !== undefined) return schema.enum;
    if (schema.type === "boolean") return ["true", "false"];
    if (schema.type === "integer" || schema.type === "number") return NUMBERS;
    return schema.pattern?.includes("ms|s") ? DURATIONS : [...texts, ...NUMBERS, ...DURATIONS];
  };
  const undescribed = HEADERS.filter((name) => name !== "" && path.endsWith("/keys/{key}"))
    .filter((name) => parameters.every((each) => each.name.toLowerCase() !== name))
    .map((name): Parameter => ({ name, in: "header", schema: { enum: TEXTS } }));
  const jsonOf = (schema: Schema) => [
    ...["null", "true", "[]", "{}", '[""]', '{"":1}', '{"__proto__":1}', '"\\ud800"'],
    ...valuesOf(schema).map((text) => JSON.stringify(text)),
    ...(schema.type === "string" ? [] : NUMBERS),
    ...HUGE.filter((json) => json.startsWith(OPENINGS[schema.type ?? ""] ?? "")),
  ];
  return [
    ...[...parameters, ...undescribed].flatMap(({ in: place, name, schema }) =>
      valuesOf(schema).map((text) => ({ in: place, name: place === "header" ? name.toLowerCase() : name, text })),
    ),
    ...fieldsOf(body ?? {}, []).flatMap(([steps, schema]) =>
      jsonOf(schema).map((text): Input => ({ in: "body", name: steps.join(STEP), text })),
    ),
  ];
}

function fieldsOf(
  { properties = {}, items, additionalProperties: others }: Schema,
  steps: string[],
): [string[], Schema][] {
  const inner = Object.entries({
    ...properties,
    ...(items && { 0: items }),
    ...(typeof others === "object" && { f: others }),
  });
  return inner.flatMap(([step, schema]): [string[], Schema][] => [
    [[...steps, step], schema],
    ...fieldsOf(schema, [...steps, step]),
  ]);
}

/** Contexts, ETags and page tokens have checksums, which every client can compute. */
function tokensOf(bucket: string): string[] {
  const stamps = [0, 1, 2 ** 52, Number.MAX_SAFE_INTEGER].map((timeUs) => ({ timeUs, actor: 2n ** 64n - 1n }));
  const many = Array.from({ length: 250 }, (_, index) => ({ timeUs: 1, actor: BigInt(index) }));
  const contexts: Context[] = [
    { vector: [], dots: [] },
    { vector: many, dots: [] },
    ...stamps.flatMap((stamp) => [
      { vector: [stamp], dots: [] },
      { vector: [], dots: [stamp] },
    ]),
  ];
  const owner = { bucket, key: utf8(KEY), sort: isRow(bucket) ? utf8(SORT) : undefined };
  return [
    ...contexts.map((context) => contextText(owner, context)).flatMap((text) => [text, `"${text}"`]),
    "start",
    ...[NO_BYTES, Uint8Array.of(0xff), new Uint8Array(4096).fill(0xfe)].map((sort) => {
      const after = { token: orderedToken(tokenOf(owner.key)), key: owner.key, sort };
      return listingCursor(bucket, { feedCursor: "A", beganMs: 36 ** 9 - 1, after });
    }),
    ...[0n, 2n ** 64n - 1n].flatMap((token) =>
      [NO_BYTES, new Uint8Array(4096).fill(0xff)].map((sort) => pageToken(bucket, { token, key: NO_BYTES, sort })),
    ),
  ];
}

export function isHuge({ text }: Input): boolean {
  return text.length > 100_000;
}

function isRow(bucket: string): boolean {
  return BUCKETS[bucket]?.type === "row";
}

/** An ordinary request, changed by `inputs`. */
export function requestOf(operation: Operation, bucket: string, inputs: readonly Input[]): Request {
  const { method, path, parameters } = operation;
  const given = (place: Input["in"]) =>
    Object.fromEntries(inputs.filter((input) => input.in === place).map(({ name, text }) => [name, text]));
  // A huge value would make all later requests for its key slow.
  const key = inputs.some(isHuge) ? `huge${++uniques}` : KEY;
  const names: Record<string, string> = { bucket, key, id: "none", index: "byA", ...given("path") };
  const encoded = (name: string) =>
    name === "key" && path.includes("64/")
      ? Buffer.from(names.key as string).toString("base64url")
      : encodeURIComponent(names[name] ?? "");
  const usual: Record<string, string> = {
    id: `t${++uniques}`,
    role: "read",
    fields: "a,-b",
    ...(isRow(bucket) && { sort: SORT }),
  };
  const query = parameters.flatMap(({ name, in: place }) =>
    place === "query" && usual[name] !== undefined ? [[name, usual[name]]] : [],
  );
  const queryText = new URLSearchParams({ ...Object.fromEntries(query), ...given("query") });
  const headers = { "content-type": "application/json", "murmur-began": `${Date.now()}000`, ...given("header") };
  const json = operation.body === undefined ? "" : bodyOf(operation, bucket, key, given("body"));
  const target = `${path.replace(/\{(\w+)\}/g, (_, name) => encoded(name))}?${queryText}`.replace(/\?$/, "");
  return { method, target, headers, body: utf8(method === "PUT" && path.includes("{key}") ? "v" : json) };
}

let uniques = 0;

const CHANGES = { add: { add: 1 }, "edit-set": { add: ["e"] }, "edit-map": { set: { name: 1 } } };

function bodyOf({ body }: Operation, bucket: string, key: string, fields: Readonly<Record<string, string>>): string {
  const { type = "register", cells } = BUCKETS[bucket] as { type?: string; cells?: string };
  const kind = postKindOf({ type, cells: type === "row" ? (cells ?? "register") : undefined });
  const op = kind && CHANGES[kind];
  const item = { bucket, key, sort: isRow(bucket) ? SORT : undefined };
  const batch = { reads: [{ ...item }], writes: [{ ...item, ...(op ? { op } : { value: "dg==" }) }] };
  const transaction = Object.keys(fields).some((name) => name.startsWith("reads"))
    ? { reads: batch.reads }
    : { writes: batch.writes, checks: [{ ...item, key: "checked", ifAbsent: true }] };
  const lists = body?.properties?.checks === undefined ? batch : transaction;
  const json = structuredClone(body?.properties?.writes === undefined ? (op ?? {}) : lists);
  // The texts are put in as they are, because JSON.stringify cannot write all of them.
  for (const [index, name] of Object.keys(fields).entries()) setAt(json, name.split(STEP), `@${index}@`);
  return JSON.stringify(json).replace(/"@(\d+)@"/g, (_, index) => Object.values(fields)[index] as string);
}

/** Sets a value in maps and lists, and makes those that are missing on its way. */
export function setAt(target: object, [step = "", ...rest]: readonly string[], value: unknown): void {
  const parent = target as Record<string, unknown>;
  if (rest.length === 0) parent[step] = value;
  else {
    if (typeof parent[step] !== "object") parent[step] = rest[0] === "0" ? [] : {};
    setAt(parent[step] as object, rest, value);
  }
}
