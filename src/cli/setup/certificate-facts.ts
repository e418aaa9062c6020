/**
 * Whether a node can use its certificate, and until when. This needs no library, and no private key of an authority.
 */
import type { X509Certificate } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { isIP } from "node:net";
import { nodeUri, type TlsFiles } from "../../core/config/cluster.js";
import {
  certificatesOf,
  dayOf,
  isIssuer,
  issuersExpiryMs,
  NEW_AUTHORITY,
  notAfterMs,
  readTlsFiles,
} from "../../machine/system/tls.js";
import { handshakeTrouble } from "../../machine/system/trial-handshake.js";
import { shown } from "../output/terminal.js";

/** The node of a certificate, and the names and addresses that others dial. */
export interface NodeNames {
  readonly cluster: string;
  readonly id: string;
  readonly hosts: readonly string[];
}

const DAY_MS = 86_400_000;
/** `murmur certs` renews a certificate in its last days, so that running it once a month is often enough. */
const RENEWAL_DAYS = 60;

export function certificatesIn(path: string): X509Certificate[] {
  return certificatesOf(readFileSync(path, "utf8"));
}

export function lastDayOf(certificate: X509Certificate): string {
  return dayOf(notAfterMs(certificate));
}

export function expiresSoon(endMs: number): boolean {
  return endMs < Date.now() + RENEWAL_DAYS * DAY_MS;
}

/** When a CA expires, or one above it in the same file if that is earlier. */
export function caExpiryOf(authority: X509Certificate, trusted: readonly X509Certificate[]): number {
  return Math.min(notAfterMs(authority), issuersExpiryMs(authority, trusted) ?? Number.POSITIVE_INFINITY);
}

export function caExpiryWarning(endMs: number): string {
  return `the certificate authority expires on ${dayOf(endMs)}, and all certificates with it; ${NEW_AUTHORITY}`;
}

/** Why a node cannot use its TLS files, or undefined if it can. */
export async function troubleOf(files: TlsFiles, names: NodeNames): Promise<string | undefined> {
  const missing = [files.ca, files.cert, files.key].find((path) => !existsSync(path));
  if (missing !== undefined) return `${shown(missing)} is missing`;
  try {
    const material = readTlsFiles(files);
    // A company's certificate may be followed by those of the authorities between it and the trusted one.
    const chain = certificatesIn(files.cert);
    const [certificate] = chain as [X509Certificate];
    if (!certificatesIn(files.ca).some((authority) => chain.some((each) => isIssuer(authority, each)))) {
      return `${shown(files.cert)} is signed by no CA in ${shown(files.ca)}`;
    }
    const lacking = lackingNames(certificate, names);
    if (lacking.length > 0) return `${shown(files.cert)} is not for ${lacking.join(", ")}`;
    const refusal = await handshakeTrouble(material);
    return refusal === undefined ? undefined : `TLS refuses ${shown(files.cert)}: ${refusal}`;
  } catch (error) {
    return (error as Error).message;
  }
}

function lackingNames(certificate: X509Certificate, { cluster, id, hosts }: NodeNames): string[] {
  const isFor = (host: string) => (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host));
  const uri = nodeUri(cluster, id);
  return [...hosts.filter((host) => isFor(host) === undefined), ...(urisOf(certificate).includes(uri) ? [] : [uri])];
}

export function urisOf({ subjectAltName = "" }: X509Certificate): string[] {
  return subjectAltName.split(", ").flatMap((name) => (name.startsWith("URI:") ? name.slice("URI:".length) : []));
}
