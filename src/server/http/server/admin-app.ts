/**
 * Serves the administrative routes (routes/admin.ts) with Express, because none of them has to be fast.
 *
 * Unknown paths and errors end in `onUnserved`. So no client gets Express's own error pages, which are HTML and may
 * show a stack trace.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import express, { type Express } from "express";
import helmet from "helmet";
import { splitTarget } from "../../../api/address.js";
import { badRequest, methodNotAllowed, NO_SUCH_PATH, Problem } from "../../../api/problem.js";
import { afterNextPoll } from "../../edge/admission.js";
import { watchCaller } from "../../edge/caller-watch.js";
import { isAdministration } from "../../edge/tokens.js";
import { permissionFor } from "../access-rules.js";
import { openApi } from "../openapi.js";
import { ROUTES } from "../routes/admin.js";
import {
  patternOf,
  queryOf,
  RESPONDED,
  type Route,
  type RouteCall,
  type Services,
  subjectOf,
} from "../routes/route.js";
import { hasBody, readBody, saysNothing, UNWANTED_BODY } from "./body.js";
import type { HttpEdge } from "./http-edge.js";
import { refuse, sendJson, sendText } from "./responses.js";

/** The handler of all requests that are not about data. */
export function createAdmin(
  deps: Omit<Services, "openApi">,
): (request: IncomingMessage, response: ServerResponse) => void {
  const { reports, limits } = deps.edge;
  const services = { ...deps, openApi: () => openApi(reports.cluster().version, limits) };
  let application: Express | undefined;
  return (request, response) => {
    logAction(services, request);
    application ??= createApplication(services);
    const onEnd = (error?: unknown) => onUnserved(services, request, response, error);
    // Express calls the third argument for a request that no route has served. Its types do not know it.
    (application as unknown as Serve)(request, response, onEnd);
  };
}

type Serve = (request: IncomingMessage, response: ServerResponse, next: (error?: unknown) => void) => void;

/** Logs who changes something of the cluster itself, such as with a drain or a new token. */
function logAction({ edge, log }: Services, { method, url = "", headers, socket }: IncomingMessage): void {
  const isAction = method !== "GET" && method !== "HEAD" && isAdministration(permissionFor(method, url)?.role);
  if (!isAction) return;
  const token = edge.access?.tokenOf(headers)?.id;
  log.info("administration", { request: `${method} ${url}`, token, address: socket.remoteAddress });
}

function createApplication(services: Services): Express {
  const app = express();
  app.disable("etag").disable("x-powered-by").set("query parser", false);
  app.use(hardening());
  for (const route of ROUTES) {
    const method = route.method.toLowerCase() as Lowercase<Route["method"]>;
    app[method](patternOf(route.path), (request, response) => serve(services, route, request, response));
  }
  for (const path of new Set(ROUTES.map((route) => route.path))) {
    const methods = ROUTES.filter((route) => route.path === path).map(({ method }) => method);
    const allowed = methods.join(", ").replace("GET", "GET, HEAD");
    app.all(patternOf(path), (request, response) => {
      refuse(services.edge, request, response, methodNotAllowed(request.method, allowed));
    });
  }
  return app;
}

async function serve(
  services: Services,
  route: Route,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { edge } = services;
  const target = request.url as string;
  const query = route.refusal?.(edge) ?? queryOf(route, target, edge.limits);
  if (query instanceof Problem) return refuse(edge, request, response, query);
  const call = { ...services, request, response, path: splitTarget(target).path, query };
  const handled = await (route.destroys ? handleDestructive(route, call) : route.handle(call));
  if (handled === RESPONDED) return;
  const { contentType, failure } = route.response;
  if (handled instanceof Problem) refuse(edge, request, response, handled);
  else if (contentType !== undefined) sendText(edge, response, 200, contentType, handled as string);
  else sendJson(edge, response, failure?.when(handled) ? 503 : 200, handled);
}

/** Runs a route that destroys something, unless the request says more than the route understands, or may be late. */
async function handleDestructive(route: Route, call: RouteCall<{ readonly deadline?: number }>): Promise<unknown> {
  const { edge, request, response, query } = call;
  const callerWatch = watchCaller(edge, { socket: request.socket, epoch: edge.epochOf(request) }, query.deadline);
  const stateWhenRead = edge.reports.clusterLog()?.state;
  if (hasBody(request.headers)) {
    const body = await new Promise<Uint8Array | undefined>((done) =>
      readBody(edge, request, response, UNWANTED_BODY, done),
    );
    if (body === undefined) return RESPONDED;
    if (!saysNothing(body)) return badRequest(`${subjectOf(route)} takes no body, and nothing was done`);
  }
  // The end of a connection is read after the request that came before it.
  await new Promise<void>(afterNextPoll);
  return callerWatch() ?? route.handle({ ...call, callerWatch, stateWhenRead });
}

function onUnserved({ edge }: Services, request: IncomingMessage, response: ServerResponse, error: unknown): void {
  const problem = problemOfUnserved(edge, request, error);
  if (response.headersSent) response.destroy();
  else refuse(edge, request, response, problem);
}

function problemOfUnserved(edge: HttpEdge, { method, url }: IncomingMessage, error: unknown): Problem {
  if (error === undefined || error === null) return NO_SUCH_PATH;
  if (error instanceof URIError) return badRequest("the path is not percent-encoded UTF-8");
  return edge.internalErrors.report("http", error, `${method} ${url}`);
}

/**
 * Security headers: the responses are JSON and text, so a browser has to load and to run nothing. There is no HSTS: a
 * browser would then refuse plain HTTP on all ports of this host name, such as localhost.
 */
function hardening(): ReturnType<typeof helmet> {
  return helmet({
    contentSecurityPolicy: { useDefaults: false, directives: { defaultSrc: ["'none'"], frameAncestors: ["'none'"] } },
    strictTransportSecurity: false,
  });
}
