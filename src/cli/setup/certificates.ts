/**
 * The certificates of a cluster: an authority (CA) of its own, which signs one certificate for each node.
 *
 * A node's certificate is for the names that others dial, and for `murmur://CLUSTER/NODE-ID`: nodes let each other in by
 * that name, so a certificate of one node cannot speak for another, nor for another cluster.
 *
 * Only commands that make certificates load this file, because its library takes long to start.
 */
import "reflect-metadata";
import { createPrivateKey, randomBytes, type webcrypto } from "node:crypto";
import { isIP } from "node:net";
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  type JsonGeneralNames,
  KeyUsageFlags,
  KeyUsagesExtension,
  PemConverter,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
} from "@peculiar/x509";
import { nodeUri } from "../../core/config/cluster.js";
import { handshakeTrouble } from "../../machine/system/trial-handshake.js";
import { failure } from "../exit.js";
import type { NodeNames } from "./certificate-facts.js";

/** A certificate and its private key, as PEM. */
export interface Issued {
  readonly cert: string;
  readonly key: string;
}

const DAY_MS = 86_400_000;
const AUTHORITY_DAYS = 3650;
/** Apple's programs refuse certificates of servers that are valid for more than 825 days. */
const NODE_DAYS = 730;
/** Clocks of other machines may be behind, or set to a wrong time zone. */
const EARLIER_MS = DAY_MS;
const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const OWN_MACHINE = ["localhost", "127.0.0.1", "::1"];
const CLUSTER_CHARACTERS_MAX = 40;

export async function newAuthority(cluster: string, nowMs: number = Date.now()): Promise<Issued> {
  const keys = await newKeys();
  // Two authorities are trusted while one replaces the other. With different names, no program takes one for the other.
  const name = `${cluster.slice(0, CLUSTER_CHARACTERS_MAX)} CA ${randomBytes(4).toString("hex")}`;
  const certificate = await X509CertificateGenerator.createSelfSigned({
    name: [{ CN: [name] }],
    keys,
    signingAlgorithm: ALGORITHM,
    ...validity(AUTHORITY_DAYS, nowMs),
    extensions: [
      new BasicConstraintsExtension(true, 0, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return issued(certificate, keys);
}

/**
 * Issues a certificate that TLS accepts from a node which trusts `ca`, or throws the reason why there is none. It has
 * those names of the node's own machine that the CAs allow: a company's CA is often limited to the company's domain.
 */
export async function triedNodeCertificate(authority: Issued, names: NodeNames, ca: string): Promise<Issued> {
  const attempt = async (ownNames: readonly string[]) => {
    const made = await newNodeCertificate(authority, names, Date.now(), ownNames);
    return { made, trouble: await handshakeTrouble({ ...made, ca }) };
  };
  const complete = await attempt(OWN_MACHINE);
  if (complete.trouble === undefined) return complete.made;

  let { made, trouble } = await attempt([]);
  if (trouble !== undefined) {
    const wanted = [...names.hosts, nodeUri(names.cluster, names.id)].join(", ");
    const remedy = "no certificate was changed; correct that, or use another CA";
    throw failure(`TLS refuses this CA's certificate for ${names.id} (${wanted}): ${trouble}; ${remedy}`);
  }
  const allowed: string[] = [];
  for (const name of OWN_MACHINE) {
    const wider = await attempt([...allowed, name]);
    if (wider.trouble !== undefined) continue;
    allowed.push(name);
    made = wider.made;
  }
  return made;
}

/** Issues the certificate of a node. It is valid from `nowMs` for about two years, and no longer than its CA. */
export async function newNodeCertificate(
  authority: Issued,
  names: NodeNames,
  nowMs: number = Date.now(),
  ownNames: readonly string[] = OWN_MACHINE,
): Promise<Issued> {
  const keys = await newKeys();
  const signer = new X509Certificate(authority.cert);
  const { notBefore, notAfter } = validity(NODE_DAYS, nowMs);
  const signerId = signer.getExtension(SubjectKeyIdentifierExtension)?.keyId;
  const certificate = await X509CertificateGenerator.create({
    subject: [{ O: [names.cluster] }, { CN: [names.id] }],
    // Programs find the authority by the bytes of its name and by its own key identifier, so both are copied.
    issuer: signer.subjectName,
    publicKey: keys.publicKey,
    ...(await signingWith(authority.key)),
    notBefore,
    notAfter: signer.notAfter < notAfter ? signer.notAfter : notAfter,
    extensions: [
      new BasicConstraintsExtension(false, undefined, true),
      new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
      new ExtendedKeyUsageExtension([ExtendedKeyUsage.serverAuth, ExtendedKeyUsage.clientAuth]),
      new SubjectAlternativeNameExtension(alternativeNames(names, ownNames)),
      signerId ? new AuthorityKeyIdentifierExtension(signerId) : await AuthorityKeyIdentifierExtension.create(signer),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return issued(certificate, keys);
}

function alternativeNames({ cluster, id, hosts }: NodeNames, ownNames: readonly string[]): JsonGeneralNames {
  const dialled = [...new Set([...hosts.map(withoutDottedPart), ...ownNames])];
  return [
    ...dialled.map((host) => ({ type: isIP(host) === 0 ? ("dns" as const) : ("ip" as const), value: host })),
    { type: "url", value: nodeUri(cluster, id) },
  ];
}

/** The library misreads an IPv6 address such as `::ffff:10.0.0.1`. A URL spells it in hexadecimal digits alone. */
function withoutDottedPart(host: string): string {
  return isIP(host) === 6 && host.includes(".") ? new URL(`https://[${host}]`).hostname.slice(1, -1) : host;
}

function validity(days: number, nowMs: number): { readonly notBefore: Date; readonly notAfter: Date } {
  return { notBefore: new Date(nowMs - EARLIER_MS), notAfter: new Date(nowMs + days * DAY_MS) };
}

function newKeys(): Promise<webcrypto.CryptoKeyPair> {
  return crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]) as Promise<webcrypto.CryptoKeyPair>;
}

/** How the keys of companies' authorities sign, by their curve or their type. */
const SIGNING_ALGORITHMS: Readonly<Record<string, { name: string; namedCurve?: string; hash?: string }>> = {
  prime256v1: ALGORITHM,
  secp384r1: { name: "ECDSA", namedCurve: "P-384", hash: "SHA-384" },
  secp521r1: { name: "ECDSA", namedCurve: "P-521", hash: "SHA-512" },
  rsa: { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256" },
  ed25519: { name: "Ed25519" },
};

async function signingWith(
  pem: string,
): Promise<{ signingKey: webcrypto.CryptoKey; signingAlgorithm: { name: string } }> {
  const key = createPrivateKey(pem);
  const kind = key.asymmetricKeyDetails?.namedCurve ?? String(key.asymmetricKeyType);
  const signingAlgorithm = SIGNING_ALGORITHMS[kind];
  if (signingAlgorithm === undefined) {
    const remedy = "use a CA with RSA, P-256, P-384, P-521 or Ed25519, or let it issue the certificates itself";
    throw failure(`the key of the CA is ${kind}, which cannot sign here: ${remedy}`);
  }
  const pkcs8 = key.export({ type: "pkcs8", format: "der" });
  return {
    signingKey: await crypto.subtle.importKey("pkcs8", pkcs8, signingAlgorithm, false, ["sign"]),
    signingAlgorithm,
  };
}

async function issued(certificate: X509Certificate, { privateKey }: webcrypto.CryptoKeyPair): Promise<Issued> {
  const key = PemConverter.encode(await crypto.subtle.exportKey("pkcs8", privateKey), "PRIVATE KEY");
  return { cert: `${certificate.toString("pem")}\n`, key: `${key}\n` };
}
