/**
 * The browser guard: protects a node on a developer's machine from pages of other sites.
 *
 * Any page can send requests to a loopback address. It cannot read the responses, because there are no CORS headers,
 * unless its own host name was made to point here (DNS rebinding). So the `Host` must be one of this node. A page could
 * also change data without reading a response. So a change must not come from a foreign `Origin`.
 *
 * A client may also name the cluster that it means, as in `Expect: cluster=shop`. A server must refuse an expectation
 * that it does not know, so nodes that cannot check the name do not serve such a request either.
 */
import type { IncomingMessage } from "node:http";
import { isIP } from "node:net";
import { badRequest, Problem } from "../../../api/problem.js";
import type { NodeConfig, SecurityConfig } from "../../../core/config/cluster.js";
import type { FramedRequest } from "./framed-call.js";

type GuardedRequest = Pick<IncomingMessage, "method" | "url" | "headers" | "httpVersion"> | FramedRequest;

export class BrowserGuard {
  private readonly hosts: ReadonlySet<string>;
  private readonly origins: ReadonlySet<string>;
  /** The last Host that passed. Clients repeat it, and it is not checked again. */
  private lastHost: string | undefined;

  constructor(
    node: NodeConfig,
    security: SecurityConfig,
    private readonly cluster: string,
  ) {
    const names = ["localhost", "127.0.0.1", "::1", node.host, node.bind, ...security.allowedHosts];
    this.hosts = new Set(names.map((name) => (isIP(name) === 6 ? `[${name}]` : name).toLowerCase()));
    this.origins = new Set(security.allowedOrigins.map((origin) => origin.toLowerCase()));
  }

  /**
   * Why the request is not served, or undefined. A request with a valid token (`hasToken`) cannot come from a page of
   * another site, so its Host may be any, such as that of a load balancer.
   */
  refusal(request: GuardedRequest, hasToken = false): Problem | undefined {
    const { host = "" } = request.headers;
    // HTTP/1.0 has no Host, and load balancers check a node's health by it. No browser speaks it.
    const needsHost = request.httpVersion !== "1.0";
    if (host === "" && needsHost) return badRequest("a request needs a Host header");
    const isKnown = hasToken || host === "" || host === this.lastHost || HEALTH.test(request.url as string);
    if (!isKnown) {
      if (!this.isOurs(host)) {
        return new Problem(
          "unknown-host",
          "this node does not serve this Host; to allow it, add it to security.allowedHosts",
        );
      }
      this.lastHost = host;
    }
    const { method } = request;
    const unmet = request.headers.expect === undefined ? undefined : this.unmetExpectation(request.headers.expect);
    if (unmet !== undefined) return unmet;
    return method === "GET" || method === "HEAD" || method === "OPTIONS"
      ? undefined
      : this.originRefusal(request, host);
  }

  private unmetExpectation(expect: string): Problem | undefined {
    for (const expectation of expect.split(",").map((each) => each.trim())) {
      if (expectation.toLowerCase() === "100-continue" || expectation === `cluster=${this.cluster}`) continue;
      const detail = expectation.startsWith("cluster=")
        ? `this node is of the cluster ${this.cluster}`
        : "Expect takes 100-continue and cluster=NAME";
      return new Problem("expectation-failed", detail);
    }
    return undefined;
  }

  private isOurs(host: string): boolean {
    const lowerCase = host.toLowerCase();
    return this.hosts.has(lowerCase) || this.hosts.has(withoutPort(lowerCase));
  }

  private originRefusal(request: GuardedRequest, host: string): Problem | undefined {
    const { origin } = request.headers;
    const site = request.headers["sec-fetch-site"];
    if (origin === undefined && site === undefined) return undefined;
    if (origin !== undefined) {
      const lowerCase = origin.toLowerCase();
      if (this.origins.has(lowerCase)) return undefined;
      if (!isOriginOf(lowerCase, host.toLowerCase())) return FOREIGN;
    }
    return site === "cross-site" || (origin === undefined && site === "same-site") ? FOREIGN : undefined;
  }
}

/** Probes of a node's health use the address of its container, which no cluster file has. */
const HEALTH = /^\/health\//;

const FOREIGN = new Problem(
  "forbidden",
  "a page of another origin may not change data; to allow it, add its origin to security.allowedOrigins",
);

function isOriginOf(origin: string, host: string): boolean {
  return origin === `http://${host}` || origin === `https://${host}`;
}

/** The host without its port, which is a colon and digits at the end. An IPv6 address is in brackets before it. */
function withoutPort(host: string): string {
  const colon = host.lastIndexOf(":");
  if (colon < 0 || colon < host.lastIndexOf("]")) return host;
  for (let index = colon + 1; index < host.length; index++) {
    const code = host.charCodeAt(index);
    if (code < 0x30 || code > 0x39) return host;
  }
  return host.slice(0, colon);
}
