/**
 * The description of the HTTP API, in OpenAPI 3.1. It is made of the declarations by which the server responds, so that
 * it cannot promise what the server refuses.
 */

import { ZodType } from "zod";
import { PRIORITY_PARAMETER, RESPONSE_HEADERS, URGENT_PARAMETER, WAITED_PARAMETER } from "../../api/headers.js";
import { type Json, NAME_SCHEMA } from "../../api/json-schemas.js";
import { PARAMETERS } from "../../api/parameters.js";
import { PROBLEM_TYPE, PROBLEMS, type ProblemCode } from "../../api/problem.js";
import { LEVEL_PARAMETER } from "../../api/query.js";
import { EVENTS } from "../../api/reports/events.js";
import { jsonSchemaOf } from "../../api/reports/fields.js";
import { ENVELOPE, PROBLEM } from "../../api/responses.js";
import { UNKNOWN_TYPE } from "../../api/value-json.js";
import { INDEX_NAME } from "../../core/config/index-definition.js";
import type { Limits } from "../../core/config/limits.js";
import { essenceOf, JSON_TYPE } from "../../util/json-value.js";
import { ROUTES } from "./routes/admin.js";
import { DATA_PATHS, type DataPath } from "./routes/data.js";
import { type BodyTypes, BYTES_SCHEMA, type DataResponse, type DataRoute } from "./routes/data-route.js";
import { parametersOf, type Route } from "./routes/route.js";

export function openApi(version: string, limits: Limits): Json {
  return {
    openapi: "3.1.0",
    info: { title: "MurmurDB", version, description: "A leaderless, replicated key-value store." },
    servers: [{ url: "/", description: "The node that has served this document." }],
    paths: Object.assign({}, ...DATA_PATHS.map((each) => dataPaths(each, limits)), adminPaths()),
    // Whether a token is needed depends on the cluster file.
    security: [{ token: [] }, {}],
    components: {
      securitySchemes: {
        token: { type: "http", scheme: "bearer", description: "Needed if the cluster file has a tokensFile." },
      },
      schemas: {
        ...Object.fromEntries([...NAMED].map(([schema, name]) => [name, jsonSchemaOf(schema)])),
        ...eventSchemas(),
      },
      headers: RESPONSE_HEADERS,
    },
  };
}

const BUCKET = pathParameter("bucket", "A bucket's name.", NAME_SCHEMA);
const KEY = pathParameter("key", "UTF-8, percent-encoded once; a / is %2F. At most 1,024 bytes.", { type: "string" });
const KEY64 = pathParameter("key", "The key's bytes in base64url without padding.", { type: "string" });

/** The names in braces in paths. */
const PATH_PARAMETERS: Readonly<Record<string, Json>> = {
  bucket: BUCKET,
  key: KEY,
  index: pathParameter("index", "The name of an index.", { type: "string", pattern: INDEX_NAME.source }),
  id: pathParameter("id", "The name of a token.", NAME_SCHEMA),
  stream: pathParameter("stream", "The id of a stream, from its event `hello`.", NAME_SCHEMA),
};

function pathParameter(name: string, description: string, schema: Json): Json {
  return { name, in: "path", required: true, description, schema };
}

function pathParameters(path: string): Json {
  const parameters = [...path.matchAll(/\{(\w+)\}/g)].map(([, name = ""]) =>
    name === "key" && path.includes("64/") ? KEY64 : PATH_PARAMETERS[name],
  );
  return parameters.length > 0 ? { parameters } : {};
}

/** The schemas that stand once among the components, by their names there. */
const NAMED = new Map<ZodType, string>([
  [PROBLEM, "Problem"],
  [ENVELOPE, "Envelope"],
]);

function contentOf(types: BodyTypes): Json {
  return Object.fromEntries(Object.entries(types).map(([type, schema]) => [type, { schema: schemaOf(schema) }]));
}

function schemaOf(schema: ZodType | Json): Json {
  if (!(schema instanceof ZodType)) return schema;
  return NAMED.has(schema) ? { $ref: `#/components/schemas/${NAMED.get(schema)}` } : jsonSchemaOf(schema);
}

const METHOD_ORDER = ["GET", "HEAD", "PUT", "POST", "DELETE"];

/** A path that ends in a key has a second form with the same operations, whose names end in 64. */
function dataPaths({ path, routes }: DataPath, limits: Limits): Json {
  const ordered = routes.toSorted(
    (one, other) => METHOD_ORDER.indexOf(one.method) - METHOD_ORDER.indexOf(other.method),
  );
  const forms = (path.endsWith("/{key}") ? ["", "64"] : [""]).map((suffix) => {
    const form = path.replace("/{key}", `${suffix}/{key}`);
    const operations = ordered.map((route) => [
      route.method.toLowerCase(),
      { operationId: route.name + suffix, tags: ["keys"], ...dataOperation(route, limits) },
    ]);
    return [form, { ...pathParameters(form), ...Object.fromEntries(operations) }];
  });
  return Object.fromEntries(forms);
}

function dataOperation(route: DataRoute<unknown>, limits: Limits): Json {
  const { summary, query, headers = [] } = route;
  const parameters = (query === undefined ? [] : [...PARAMETERS[query].values()]).map(
    ({ name, description, schema }) => ({
      name: name === "r" || name === "w" ? LEVEL_PARAMETER : name,
      in: "query",
      description,
      schema,
    }),
  );
  const body = route.body?.(limits);
  const responses = Object.entries(route.responses).map(([status, response]) => [status, responseOf(response)]);
  return {
    summary,
    parameters: [...parameters, ...headers, PRIORITY_PARAMETER, URGENT_PARAMETER, WAITED_PARAMETER],
    ...(body && { requestBody: { required: true, description: body.description, content: contentOf(body.types) } }),
    responses: { ...Object.fromEntries(responses), ...problems(route.problems) },
  };
}

function responseOf({ description, types, hasKeyHeaders }: DataResponse): Json {
  const headers = Object.keys(RESPONSE_HEADERS).map((name) => [name, { $ref: `#/components/headers/${name}` }]);
  return {
    description,
    ...(hasKeyHeaders && { headers: Object.fromEntries(headers) }),
    ...(types && { content: contentOf(types) }),
  };
}

/** The error responses, by status. The description has all codes of a status. */
function problems(codes: readonly ProblemCode[]): Json {
  const content = contentOf({ [PROBLEM_TYPE]: PROBLEM });
  const texts = new Map<number, string[]>();
  for (const code of codes) {
    const { status, title } = PROBLEMS[code];
    texts.getOrInsert(status, []).push(`${code}: ${title}.`);
  }
  const responses = [...texts].map(([status, lines]) => [status, { description: lines.join(" "), content }]);
  return { ...Object.fromEntries(responses), default: { description: "Any other error.", content } };
}

function adminPaths(): Json {
  const paths: Record<string, Json> = {};
  for (const route of ROUTES) {
    const { path, method, name } = route;
    const operation = { operationId: name, tags: ["cluster"], ...adminOperation(route) };
    paths[path] = { ...pathParameters(path), ...paths[path], [method.toLowerCase()]: operation };
  }
  return paths;
}

function adminOperation(route: Route): Json {
  const { summary, description, problems: codes = ["unknown-host"] } = route;
  const { schema, contentType = JSON_TYPE, failure, description: ofResponse = "The report." } = route.response;
  const content = contentOf({ [essenceOf(contentType)]: schema ?? { type: "string" } });
  const parameters = parametersOf(route).map(([name, { parse: _, ...parameter }]) => ({
    name,
    in: "query",
    ...parameter,
  }));
  return {
    summary,
    ...(description !== undefined && { description }),
    ...(parameters.length > 0 && { parameters }),
    ...(route.body !== undefined && {
      requestBody: { description: route.body, content: contentOf({ [UNKNOWN_TYPE]: BYTES_SCHEMA }) },
    }),
    responses: {
      200: { description: ofResponse, content },
      ...(failure && { 503: { description: failure.description, content } }),
      ...problems(codes),
    },
  };
}

/** The event `hello` is `HelloEvent`, and so on. */
function eventSchemas(): Json {
  const titleOf = (name: string) => `${name.charAt(0).toUpperCase()}${name.slice(1)}Event`;
  return Object.fromEntries(Object.entries(EVENTS).map(([name, schema]) => [titleOf(name), jsonSchemaOf(schema)]));
}
