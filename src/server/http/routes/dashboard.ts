/**
 * The dashboard: its page at `/` for browsers, and its files. They hold no data, so they need no token, and any Host
 * may ask for them. A browser could not send a token here.
 */

import { splitTarget } from "../../../api/address.js";
import { JSON_TYPE } from "../../../util/json-value.js";
import { prefers } from "../headers.js";
import { FramedRequest } from "../server/framed-call.js";
import type { HttpRequest, HttpResponse } from "../server/http-call.js";
import type { HttpEdge } from "../server/http-edge.js";
import { send } from "../server/responses.js";
import { type WebFile, webFile, webPage, webResponse } from "../web-files.js";

let page: WebFile | undefined;

/** The file that a request asks for, or undefined if the request is not for the dashboard. */
export function dashboardFile(request: HttpRequest): WebFile | undefined {
  const { method, url = "" } = request;
  if (url.startsWith("/v1/") || (method !== "GET" && method !== "HEAD")) return undefined;
  if (request instanceof FramedRequest) return undefined;
  const { path } = splitTarget(url);
  if (path !== "/") return webFile(path);
  if (!prefers(request.headers.accept, "text/html", JSON_TYPE)) return undefined;
  page ??= webPage({
    title: "MurmurDB",
    script: "dashboard/main.js",
    styles: ["lib/uplot.css", "dashboard/style.css"],
  });
  return page;
}

export function sendDashboardFile(edge: HttpEdge, request: HttpRequest, response: HttpResponse, file: WebFile): void {
  const { status, headers, body } = webResponse(file, request.headers);
  // Others get JSON at `/`, so a cache must tell them apart.
  send(edge, response, status, file === page ? [...headers, "Vary", "Accept"] : headers, body);
}
