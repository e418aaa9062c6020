/**
 * TLS on the ports of a node.
 *
 * A port takes connections with and without TLS while a running cluster is being secured. The first byte tells them
 * apart: 0x16 begins a TLS handshake, but neither an HTTP request nor a frame of a node.
 */
import { createPublicKey, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import type { Socket } from "node:net";
import { createServer, type SecureContextOptions, type Server, type TLSSocket, type TlsOptions } from "node:tls";
import type { TlsFiles } from "../../core/config/cluster.js";
import { readSecret } from "./secret-files.js";

const TLS_HANDSHAKE = 0x16;
/** The time until the first byte, and then for the TLS handshake. A slower client is closed. */
const FIRST_BYTE_MS = 10_000;
/** The most connections that may be in their handshake, or before it. Beyond that, the oldest is closed. */
const OPENING_MAX = 1024;
const PEM = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/** The certificate, key and authorities of a node. */
export type TlsMaterial = Required<Pick<SecureContextOptions, "ca" | "cert" | "key">>;

/** Reads the files of one node, and checks that they fit together. Throws an error with the remedy. */
export function readTlsFiles({ ca, cert, key }: TlsFiles, nowMs: number = Date.now()): TlsMaterial {
  const material = { ca: readFileSync(ca), cert: readFileSync(cert), key: readSecret(key) };
  const certificate = new X509Certificate(material.cert);
  const { authorityMs } = expiryOf(material);
  // The certificate authority is checked first, because no renewal helps once it has expired.
  if (authorityMs !== undefined && authorityMs < nowMs) {
    throw new Error(`the certificate authority in ${ca} has expired on ${dayOf(authorityMs)}; ${NEW_AUTHORITY}`);
  }
  if (notAfterMs(certificate) < nowMs) {
    throw new Error(`the certificate ${cert} has expired on ${certificate.validTo}; \`murmur certs\` renews it`);
  }
  const spki = { type: "spki", format: "der" } as const;
  if (!createPublicKey(material.key).export(spki).equals(certificate.publicKey.export(spki))) {
    throw new Error(`the key ${key} does not belong to the certificate ${cert}`);
  }
  return material;
}

export const NEW_AUTHORITY = "`murmur certs --new-ca` makes a new one";

/**
 * When a node's certificate and its certificate authority expire, in milliseconds since 1970. The earlier time counts.
 */
export interface CertificateExpiry {
  readonly nodeMs: number;
  /** The expiry of the certificate authority, or undefined if none of those that the node has is the issuer. */
  readonly authorityMs: number | undefined;
}

export function expiryOf({ ca, cert }: Pick<TlsMaterial, "ca" | "cert">): CertificateExpiry {
  const own = new X509Certificate(cert as Buffer);
  // A company's authority may have further ones above it, in either file.
  const authorities = [...certificatesOf(String(cert)).slice(1), ...certificatesOf(String(ca))];
  return { nodeMs: notAfterMs(own), authorityMs: issuersExpiryMs(own, authorities) };
}

/**
 * When the first certificate authority above a certificate expires. If one was renewed with the same key, its later
 * expiry counts.
 */
export function issuersExpiryMs(certificate: X509Certificate, known: readonly X509Certificate[]): number | undefined {
  const issuers = known.filter((each) => isIssuer(each, certificate));
  const others = known.filter((each) => !issuers.includes(each));
  const ends = issuers.map((issuer) =>
    Math.min(notAfterMs(issuer), issuersExpiryMs(issuer, others) ?? notAfterMs(issuer)),
  );
  return ends.length === 0 ? undefined : Math.max(...ends);
}

/** All certificates in the text of a PEM file. While authorities are changed, their file has two. */
export function certificatesOf(pem: string): X509Certificate[] {
  return (pem.match(PEM) ?? []).map((each) => new X509Certificate(each));
}

export function isIssuer(authority: X509Certificate, certificate: X509Certificate): boolean {
  return certificate.checkIssued(authority) && certificate.verify(authority.publicKey);
}

export function notAfterMs({ validToDate }: X509Certificate): number {
  return validToDate.getTime();
}

/** The day of a time in UTC, such as `2028-12-19`. */
export function dayOf(timeMs: number): string {
  return new Date(timeMs).toISOString().slice(0, 10);
}

/** Why a TLS handshake failed, in the words of OpenSSL but without its file names. */
export function handshakeReason({ message, reason = message }: Error & { readonly reason?: string }): string {
  const isDistrusted = /unknown ca|bad certificate|certificate unknown/.test(reason);
  return isDistrusted ? `${reason}: the client does not trust this node's certificate; give it ca.crt` : reason;
}

export interface TlsPortOptions {
  /** The options for TLS, or undefined if all connections are plain. */
  readonly tls: TlsOptions | undefined;
  readonly allowsPlain: boolean;
  onPlain(socket: Socket): void;
  onSecure(socket: TLSSocket): void;
  /** Called with a plain connection on a port that wants TLS. The first bytes can still be read from it. */
  onPlainRefused(socket: Socket): void;
  /**
   * Called when a TLS handshake has failed, for instance because the client does not trust the certificate. The port
   * closes the socket.
   */
  onFailed(error: Error, socket: Socket): void;
}

/** Hands each new connection on, after its TLS handshake if it has one. */
export class TlsPort {
  private readonly server: Server | undefined;
  /** Connections that have not been handed on yet, the oldest first. */
  private readonly opening = new Set<Socket>();

  constructor(private readonly options: TlsPortOptions) {
    const { tls } = options;
    if (tls === undefined) return;
    this.server = createServer({ handshakeTimeout: FIRST_BYTE_MS, ...tls }, (socket) => {
      this.opening.delete(underlying(socket));
      options.onSecure(socket);
    });
    this.server.on("tlsClientError", (error, socket) => {
      options.onFailed(error, socket);
      // After a handshake that took too long, node:tls leaves the connection open.
      socket.destroy();
    });
  }

  admit(socket: Socket): void {
    const { server, options } = this;
    if (server === undefined) return options.onPlain(socket);
    this.opening.add(socket);
    const [oldest] = this.opening;
    if (this.opening.size > OPENING_MAX) oldest?.destroy();
    const onError = () => socket.destroy();
    const timer = setTimeout(onError, FIRST_BYTE_MS);
    socket.once("error", onError);
    socket.once("close", () => {
      clearTimeout(timer);
      this.opening.delete(socket);
    });
    socket.once("readable", () => {
      const first: Buffer | null = socket.read();
      clearTimeout(timer);
      socket.off("error", onError);
      if (first === null) return void socket.destroy();
      socket.unshift(first);
      if (first[0] === TLS_HANDSHAKE) {
        // Otherwise a client that leaves during the handshake would never be closed.
        socket.allowHalfOpen = false;
        return void server.emit("connection", socket);
      }
      this.opening.delete(socket);
      if (options.allowsPlain) options.onPlain(socket);
      else options.onPlainRefused(socket);
    });
  }

  /** Uses another certificate from now on. Open connections stay. */
  renew(material: TlsMaterial): void {
    this.server?.setSecureContext(material);
  }

  /** Closes connections that have not been handed on yet: all, or only those on which nothing has come. */
  close(which: "silent" | "all" = "all"): void {
    for (const socket of this.opening) if (which === "all" || socket.bytesRead === 0) socket.destroy();
  }
}

/** The TCP connection below a TLS connection, which node:tls has under this private name, or a plain one itself. */
export function underlying(socket: Socket): Socket {
  return (socket as { _parent?: Socket | null })._parent ?? socket;
}
