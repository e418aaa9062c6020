/**
 * Connects in a way that is safe on each runtime, so that an https:// address gets verified TLS or no bytes.
 *
 * Bun and Deno imitate the modules of Node.js, and some of their versions ignore or mishandle the rarer options. So TLS
 * always goes through `request` and an agent of node:https, and only Node.js gets more options than `ca`.
 */
import { X509Certificate } from "node:crypto";
import { Agent, type AgentOptions, request } from "node:http";
import { Agent as TlsAgent, type AgentOptions as TlsAgentOptions, request as tlsRequest } from "node:https";
import { isIP } from "node:net";
import tls, { createSecureContext, type PeerCertificate } from "node:tls";

export const IS_NODE_JS: boolean = process.versions.bun === undefined && process.versions.deno === undefined;

/** The certificate authorities that sign the certificates of nodes, as PEM; undefined: those of the system. */
export type CaCertificates = string | Uint8Array | undefined;

/**
 * The function that sends requests to an address, or to those of a protocol. An agent with TLS is not enough: Bun 1.3
 * does not ask it for the connection, and sends what `request` of node:http gets as plain text.
 */
export function requestFor(url: string): typeof request {
  return url.startsWith("https:") ? tlsRequest : request;
}

/** An agent for addresses like `url`, with or without TLS. */
export function agentFor(url: string, ca: CaCertificates, settings: AgentOptions = {}): Agent {
  return url.startsWith("https:") ? new TlsAgent({ ...settings, ...tlsSettings(ca) }) : new Agent(settings);
}

/** The options for agents of node:https. Many connections should share them, because this parses the certificates. */
export function tlsSettings(certificates: CaCertificates): TlsAgentOptions {
  const ca = typeof certificates === "object" ? Buffer.from(certificates).toString() : certificates;
  // Bun 1.3 calls a given `checkServerIdentity` only after it has sent the request. A resumed session skips the check
  // of names, which is safe only if the runtime keeps no session of a refused connection.
  if (!IS_NODE_JS) return { ca, maxCachedSessions: 0 };
  return { ca, secureContext: createSecureContext({ ca }), checkServerIdentity };
}

/** The check of a certificate's names. Some releases of Node.js 22, 24 and 26 refuse every IPv6 address in theirs. */
function checkServerIdentity(host: string, certificate: PeerCertificate): Error | undefined {
  const isForAddress = isIP(host) !== 0 && new X509Certificate(certificate.raw).checkIP(host) !== undefined;
  return isForAddress ? undefined : tls.checkServerIdentity(host, certificate);
}
