/**
 * How connections between nodes are secured: with TLS by certificates, with TLS by the shared secret, or not at all.
 *
 * With certificates, each node shows which node of which cluster it is. With a secret alone, TLS uses it as its key
 * (PSK), and a node shows only that it belongs to the cluster. In both cases the handshake of the nodes follows inside.
 *
 * While a running cluster is being secured, `plainPeers: true` accepts nodes with and without all that. A node then
 * dials without it first, and again with TLS if the peer says that it has TLS.
 */
import { createHmac } from "node:crypto";
import { readFileSync } from "node:fs";
import { connect, type LookupFunction, type Socket } from "node:net";
import { type PSKCallbackNegotation, TLSSocket, type TlsOptions, connect as tlsConnect } from "node:tls";
import { type ClusterConfig, isLocal, nodeUri } from "../../core/config/cluster.js";
import { secretsIn, secretTrouble } from "../../core/config/secret.js";
import type { Cancel, Clock, Log, NodeId } from "../../core/ports.js";
import type { Certificate } from "../system/certificate.js";
import { permissionProblem, watchFiles } from "../system/secret-files.js";
import type { Party } from "./handshake.js";
import type { Difference } from "./refusals.js";

/** How a peer is dialled: with or without TLS, and with which secret. */
export interface DialMode {
  readonly isSecure: boolean;
  readonly secret: Uint8Array | undefined;
}

interface Address {
  readonly host: string;
  readonly port: number;
  readonly lookup: LookupFunction;
}

/**
 * The only cipher for pre-shared keys with forward secrecy: old connections stay protected if the secret leaks later.
 */
const PSK_CIPHERS = "ECDHE-PSK-CHACHA20-POLY1305";
/** OpenSSL has these ciphers in TLS 1.2 only. */
const PSK_VERSION = "TLSv1.2";
const NO_TLS: Difference = { field: "TLS", ours: "required", theirs: "none" };

export class PeerSecurity {
  private secrets: readonly Uint8Array[];
  private stopWatching: Cancel = () => {};

  constructor(
    private readonly config: Pick<ClusterConfig, "cluster" | "nodes" | "security">,
    private readonly self: NodeId,
    /** This node's certificate, or undefined if the nodes have no certificates. */
    readonly certificate?: Certificate | undefined,
  ) {
    this.secrets = config.security.secret === undefined ? [] : [config.security.secret];
  }

  /** Reads the file of the secret, and again after each change. Throws an error with the remedy. */
  open(clock: Clock, log: Log): void {
    const { secretFile } = this.config.security;
    if (secretFile === undefined) return;
    const refusal = permissionProblem(secretFile);
    // Releases up to 0.1.0, which are for one machine only, did not check that.
    if (refusal !== undefined && !isLocal(this.config)) throw new Error(refusal);
    if (refusal !== undefined) log.warn(refusal);
    this.secrets = readSecrets(secretFile);
    this.stopWatching = watchFiles(
      clock,
      [secretFile],
      () => {
        try {
          this.secrets = readSecrets(secretFile);
          log.info("uses the new secret for connections between nodes");
        } catch (error) {
          log.warn(`keeps the former secret: ${(error as Error).message}`);
        }
      },
      log,
    );
  }

  close(): void {
    this.stopWatching();
  }

  /** Whether this node takes connections with TLS. */
  get hasTls(): boolean {
    return this.certificate !== undefined || this.usesPsk;
  }

  get allowsPlain(): boolean {
    return !this.hasTls || this.isMixed;
  }

  /** The modes in which a peer is dialled, in the order in which they are tried. */
  get dialModes(): readonly DialMode[] {
    const secrets = this.secrets.length === 0 ? [undefined] : this.secrets;
    const secure = this.hasTls ? secrets.map((secret) => ({ isSecure: true, secret })) : [];
    if (!this.allowsPlain) return secure;
    const others = this.isMixed && this.secrets.length > 0 ? [undefined] : [];
    return [...[...others, ...secrets].map((secret) => ({ isSecure: false, secret })), ...secure];
  }

  connect({ isSecure, secret }: DialMode, address: Address): Socket {
    if (!isSecure) return connect({ ...address, noDelay: true });
    // The handshake of the nodes checks the certificate, and tells both sides what is wrong with it.
    const unchecked = { rejectUnauthorized: false, checkServerIdentity: () => undefined };
    const identity = `${this.config.cluster}/${this.self}`;
    const { certificate } = this;
    const socket = certificate
      ? tlsConnect({ ...address, ...certificate.material, ...unchecked })
      : tlsConnect({
          ...address,
          ...PSK,
          ...unchecked,
          pskCallback: (): PSKCallbackNegotation => pskOf(identity, secret as Uint8Array),
        });
    return socket.setNoDelay(true);
  }

  /** The options of the server, or undefined if it has no TLS. */
  serverOptions(): TlsOptions | undefined {
    if (this.certificate) return { ...this.certificate.material, requestCert: true, rejectUnauthorized: false };
    if (!this.usesPsk) return undefined;
    const keyOf = (_socket: TLSSocket, identity: string) =>
      this.secrets.map((secret) => pskOf(nameIn(identity), secret)).find((psk) => psk.identity === identity)?.psk ??
      null;
    return { ...PSK, pskCallback: keyOf };
  }

  /** The data for the handshake on a connection that this node has dialled. */
  diallerOf(party: Party, socket: Socket, { secret }: DialMode): Party {
    return { ...party, hasTls: this.hasTls, secret, objectionTo: (peer) => this.objectionTo(peer, socket) };
  }

  /** The data for the handshake on a connection that a peer has dialled. */
  acceptorOf(party: Party, socket: Socket): Party {
    const [secret, ...others] = this.secrets;
    return {
      ...party,
      hasTls: this.hasTls,
      secret,
      otherSecrets: this.isMixed ? [...others, undefined] : others,
      objectionTo: (peer) => this.objectionTo(peer, socket),
    };
  }

  private objectionTo(peer: NodeId, socket: Socket): Difference | undefined {
    if (!(socket instanceof TLSSocket)) return this.allowsPlain ? undefined : NO_TLS;
    return this.certificate ? certificateDifference(socket, nodeUri(this.config.cluster, peer)) : undefined;
  }

  /** With a secret, nodes on several machines always use TLS. On one machine that is a choice. */
  private get usesPsk(): boolean {
    const { plainPeers } = this.config.security;
    return (
      this.certificate === undefined && this.secrets.length > 0 && (plainPeers !== undefined || !isLocal(this.config))
    );
  }

  private get isMixed(): boolean {
    return this.config.security.plainPeers === true;
  }
}

function readSecrets(file: string): Uint8Array[] {
  const secrets = secretsIn(readFileSync(file));
  const trouble = secretTrouble(secrets);
  if (trouble !== undefined) throw new Error(`${file}: ${trouble}`);
  return secrets;
}

const PSK = { ciphers: PSK_CIPHERS, minVersion: PSK_VERSION, maxVersion: PSK_VERSION } as const;

/** The key for a secret, and a name that tells the acceptor which secret it is, without showing it. */
function pskOf(node: string, secret: Uint8Array): { identity: string; psk: Buffer } {
  const mark = createHmac("sha256", secret).update("murmur psk name").digest("hex").slice(0, 16);
  return { identity: `${node}/${mark}`, psk: createHmac("sha256", secret).update("murmur psk key").digest() };
}

/** The cluster and node in the name of a key. */
function nameIn(identity: string): string {
  return identity.slice(0, identity.lastIndexOf("/"));
}

/** What is wrong with the certificate of a peer, or undefined if nothing is. */
function certificateDifference(socket: TLSSocket, expected: string): Difference | undefined {
  const { subjectaltname, valid_to: validTo } = socket.getPeerCertificate();
  const field = "certificate";
  if (validTo === undefined) return { field, ours: "required", theirs: "none" };
  if (!socket.authorized) {
    const reason = String(socket.authorizationError);
    if (reason.includes("EXPIRED")) {
      const hasEnded = Date.parse(validTo) < Date.now();
      const theirs = hasEnded ? `expired on ${validTo}` : "signed by an authority that has expired";
      return { field, ours: "one that is valid now", theirs };
    }
    return { field, ours: "signed by an authority of this cluster", theirs: `another one (${reason})` };
  }
  const names = (subjectaltname ?? "").split(", ").flatMap((name) => /^URI:(murmur:.*)$/.exec(name)?.[1] ?? []);
  if (names.includes(expected)) return undefined;
  return { field, ours: `for ${expected}`, theirs: `for ${names.join(" and ") || "no node"}` };
}
