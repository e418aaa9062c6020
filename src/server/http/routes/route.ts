/**
 * The declaration of an administrative route. Everything else follows from it: who may use the route
 * (access-rules.ts), its description in /openapi.json, its link on the first page, and the response 405 to other
 * methods.
 *
 *     route({
 *       method: "GET", path: "/v1/hints", role: "metrics",
 *       name: "getHints", summary: "The hints that this node keeps.",
 *       response: { schema: HINTS },
 *       handle: ({ edge }) => edge.reports.hints(),
 *     })
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { ZodType } from "zod";
import { BUCKET_NAME_EXPECTED, isBucketName, splitTarget } from "../../../api/address.js";
import { COUNT_SCHEMA, type Json } from "../../../api/json-schemas.js";
import { badParameter, badRequest, Problem, type ProblemCode, quoted } from "../../../api/problem.js";
import type { TypeOf } from "../../../api/reports/fields.js";
import type { ClusterState } from "../../../core/cluster-log/state.js";
import type { Limits } from "../../../core/config/limits.js";
import type { Log } from "../../../core/ports.js";
import type { CallerWatch } from "../../edge/caller-watch.js";
import type { RequiredRole } from "../../edge/tokens.js";
import type { Survey } from "../../survey/survey.js";
import type { HttpEdge } from "../server/http-edge.js";
import type { Events } from "./events.js";
import type { Subscriptions } from "./subscriptions.js";

/** A parameter of the query. */
export interface Parameter<Value> {
  readonly description: string;
  /** The parameter's JSON Schema. Only a parameter of type `array` may be given several times. */
  readonly schema: Json;
  readonly required?: true;
  /**
   * Returns the parameter's value, or what is wrong with it. `texts` is empty if the request does not have the
   * parameter.
   */
  parse(texts: readonly string[], limits: Limits): Value | Problem;
}

/** What the handlers of all routes of a node may use. */
export interface Services {
  readonly edge: HttpEdge;
  readonly events: Events;
  readonly subscriptions: Subscriptions;
  readonly survey: Survey;
  readonly log: Log;
  /** All metrics in the text format of Prometheus. */
  metrics(): Promise<string>;
  /** The description of the API. */
  openApi(): Json;
}

export interface RouteCall<Query = unknown> extends Services {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** The path as it came, not decoded. */
  readonly path: string;
  readonly query: Query;
  /** Only routes that destroy something have it. A change of the cluster log asks it once more before it is proposed. */
  readonly callerWatch?: CallerWatch | undefined;
  /** For the same routes, the state of the cluster that this node knew when it read the head of the request. */
  readonly stateWhenRead?: ClusterState | undefined;
}

export interface Route<Query = unknown, Schema extends ZodType = ZodType> {
  /** A route for GET serves HEAD too. */
  readonly method: "GET" | "POST" | "PUT" | "DELETE";
  /** The path as in OpenAPI, such as `/v1/tokens/{id}`. openapi.ts describes the names in braces. */
  readonly path: string;
  /** The role that a token needs. If the path or the query names a bucket, this role in that bucket is enough. */
  readonly role: RequiredRole;
  /** The name of the operation in generated clients. */
  readonly name: string;
  readonly summary: string;
  readonly description?: string;
  /** The parameters of the query. Others are refused, but a route that has none and destroys nothing ignores the query. */
  readonly parameters?: { readonly [Name in keyof Query]: Parameter<Query[Name]> };
  /** Set if the route was released without parameters, so that its callers may send any. */
  readonly ignoresOtherParameters?: true;
  /**
   * Set if the route may delete data, replicas, tokens or a plan. It then refuses a body, and does nothing once its caller
   * may have given up. A parameter `deadline` says when that is.
   */
  readonly destroys?: true;
  /** What the refusal of another parameter calls the request, such as `a flush`. Default: its method and path. */
  readonly subject?: string;
  /** A description of the request's body, if the handler reads one. */
  readonly body?: string;
  readonly response: ResponseDeclaration<Schema>;
  /** The refusals that the description names. Default: only that of an unknown host. */
  readonly problems?: readonly ProblemCode[];
  /** Why this node does not have the route at all. It is asked before the parameters are. */
  refusal?(edge: HttpEdge): Problem | undefined;
  handle(call: RouteCall<Query>): Handled<Schema> | Promise<Handled<Schema>>;
}

interface ResponseDeclaration<Schema extends ZodType> {
  readonly description?: string;
  /** The schema of a response in JSON. */
  readonly schema?: Schema;
  /** The content type of a response that is a text. */
  readonly contentType?: string;
  /** When a health check fails. The same report is then sent with the status 503. */
  readonly failure?: { readonly description: string; when(report: TypeOf<Schema>): boolean };
}

/** What a handler returns if it has begun the response itself, as for a stream. */
export const RESPONDED: unique symbol = Symbol("responded");

type Handled<Schema extends ZodType> = TypeOf<Schema> | Problem | typeof RESPONDED;

/** Checks a declaration: the handler gets the values of these parameters, and has to return this response. */
export function route<Query, Schema extends ZodType = ZodType<string>>(declared: Route<Query, Schema>): Route {
  return declared as Route;
}

/** Matches the paths of a route. A key may be anything, so that its handler can say what is wrong with it. */
export function patternOf(path: string): RegExp {
  const source = path.replaceAll(".", "\\.").replace(/\{(\w+)\}/g, (_, name) => (name === "key" ? ".*" : "[^/]*"));
  return new RegExp(`^${source}$`);
}

export function parametersOf(route: Route): readonly (readonly [name: string, parameter: Parameter<unknown>])[] {
  return Object.entries(route.parameters ?? {});
}

export function subjectOf(route: Route): string {
  return route.subject ?? `${route.method} ${route.path}`;
}

/** The values of a route's parameters in the target of a request line, or the first mistake. */
export function queryOf(route: Route, target: string, limits: Limits): Record<string, unknown> | Problem {
  const parameters = parametersOf(route);
  const names = parameters.map(([name]) => name);
  const given = new URLSearchParams(splitTarget(target).queryText);
  const unknown = given.keys().find((name) => !names.includes(name));
  if ((names.length > 0 || route.destroys) && unknown !== undefined && !route.ignoresOtherParameters) {
    const known = names.join(", ").replace(/, (?=\w+$)/, " and ");
    return badRequest(`${subjectOf(route)} takes no parameter${known && ` but ${known}`}`).about({
      missing: "parameter",
      parameter: unknown,
    });
  }
  const query: Record<string, unknown> = {};
  for (const [name, parameter] of parameters) {
    const texts = given.getAll(name);
    if (texts.length > 1 && parameter.schema.type !== "array") return badParameter(name, " is given twice");
    const value = parameter.parse(texts, limits);
    if (value instanceof Problem) return value.about({ parameter: name });
    query[name] = value;
  }
  return query;
}

/** A parameter that is true or false. Default: false. */
export function flagParameter(name: string, description: string): Parameter<boolean> {
  return {
    description,
    schema: { type: "boolean" },
    parse: ([text = "false"]) =>
      text === "true" || text === "false"
        ? text === "true"
        : badRequest(`${name} takes true or false, not ${quoted(text)}`),
  };
}

export function bucketParameter(description: string): Parameter<string | undefined> {
  return {
    description,
    schema: { type: "string" },
    parse: ([name]) => (name === undefined || isBucketName(name) ? name : badRequest(BUCKET_NAME_EXPECTED)),
  };
}

/** The parameter `limit`: the most items of a list. */
export const LIMIT: Parameter<number> = {
  description: "How many at most. Default: 100.",
  schema: COUNT_SCHEMA,
  parse: ([text = "100"]) =>
    /^[1-9]\d{0,5}$/.test(text) ? Number(text) : badRequest(`limit takes a number from 1 on, not ${quoted(text)}`),
};
