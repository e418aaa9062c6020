/**
 * How a command reaches the nodes of its cluster: over https or http, and which certificates it trusts. A command works
 * on one cluster, so all its requests use the same.
 */

import { readFileSync } from "node:fs";
import type { Agent, AgentOptions } from "node:http";
import { agentFor } from "../../client/connection/runtime.js";
import { type ClusterConfig, isLocal, tlsFilesOf } from "../../core/config/cluster.js";
import { isConnectError, tlsTrouble } from "../../util/network.js";
import { usage } from "../exit.js";
import { perInvocation } from "../invocation.js";

interface Security {
  protocol: string;
  /** The CA certificates of `--ca`, or those of the cluster file once they are read. */
  ca?: Buffer;
  /** The path of the CA certificates, as the cluster file names it. */
  caPath?: string | undefined;
}

const chosen = perInvocation<Security>(() => ({ protocol: "http:" }));

/** Trusts the CA certificates in the file of `--ca`. This is called before the command runs. */
export function useCaFile(path: string): void {
  chosen().ca = readPem(path, "--ca");
}

export function hasCaFile(): boolean {
  return chosen().ca !== undefined;
}

/**
 * Called when the command has read its cluster file. While a cluster on one machine gets TLS, some of its nodes still
 * run without: all of them take plain HTTP, which nobody else can read there.
 */
export function useSecurityOf({ security, nodes }: Pick<ClusterConfig, "security" | "nodes">): void {
  const isPlain = security.tls === undefined || (security.plainHttp === true && isLocal({ nodes }));
  chosen().protocol = isPlain ? "http:" : "https:";
  chosen().caPath = security.tls && tlsFilesOf(security.tls, nodes[0]?.id ?? "").ca;
}

/** Uses the protocol of the address of `--node` for all nodes. */
export function useAddress(url: URL): void {
  chosen().protocol = url.protocol;
}

/** `https:` or `http:`, for the addresses of all nodes of the cluster. */
export function nodeProtocol(): string {
  return chosen().protocol;
}

/** The CA certificates that are trusted for nodes, or undefined for those of the system. */
export function trustedCa(): Buffer | undefined {
  const own = chosen();
  if (own.caPath !== undefined) own.ca ??= readPem(own.caPath, "security.tls.ca");
  return own.ca;
}

export function nodeAgent(url: string, settings?: AgentOptions): Agent {
  return agentFor(url, url.startsWith("https:") ? trustedCa() : undefined, settings);
}

/** The agents that outlive a command, by protocol and trusted certificates. */
let keptAgents: Map<string, Agent> | undefined;

/** Lets the following commands of this process share their connections. */
export function keepConnections(): void {
  keptAgents ??= new Map();
}

/** An agent that keeps its connections open between requests. */
export function keepAliveAgent(url: string): Agent {
  const trust = url.startsWith("https:") ? `https ${trustedCa() ?? ""}` : "http";
  const agent = keptAgents?.get(trust) ?? nodeAgent(url, { keepAlive: true });
  keptAgents?.set(trust, agent);
  return agent;
}

const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: "refused",
  ECONNABORTED: "silent",
  ETIMEDOUT: "silent",
  ECONNRESET: "hung up",
  ENOTFOUND: "unknown host",
  EAI_AGAIN: "no name server answers for this host",
  EHOSTUNREACH: "no way to this host",
};

/** Why a connection failed, for messages. */
export function reasonOf(error: NodeJS.ErrnoException): string {
  const { code = "ERR_NETWORK" } = error;
  return tlsTrouble(error, "--ca FILE") ?? REASONS[code] ?? code;
}

/** Whether the node is there, but no TLS connection with it is possible. */
export function hasTlsTrouble(error: NodeJS.ErrnoException): boolean {
  return tlsTrouble(error, "") !== undefined;
}

/** The request of node:https, as an error of axios has it. Nothing of it is sent before the TLS handshake is done. */
interface FailedRequest {
  readonly socket?: { readonly secureConnecting?: boolean } | null;
}

/** Whether the request certainly did not reach the node. */
export function wasNeverSent(error: NodeJS.ErrnoException & { readonly request?: FailedRequest }): boolean {
  return isConnectError(error) || hasTlsTrouble(error) || error.request?.socket?.secureConnecting === true;
}

function readPem(path: string, name: string): Buffer {
  let pem: Buffer;
  try {
    pem = readFileSync(path);
  } catch (error) {
    throw usage(`${name}: ${(error as Error).message}`);
  }
  if (pem.includes("-----BEGIN CERTIFICATE-----")) return pem;
  throw usage(`${name}: expected a file with certificates (PEM), such as tls/ca.crt, found ${path}`);
}
