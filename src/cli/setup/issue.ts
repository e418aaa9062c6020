/**
 * Makes the files that the nodes of a cluster need to trust each other and their clients: what is missing, and what can
 * no longer be used. All else stays as it is.
 */
import { createPrivateKey, type KeyObject, type X509Certificate } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join, relative, resolve, sep } from "node:path";
import type { ClusterConfig, TlsFiles } from "../../core/config/cluster.js";
import { readSecret } from "../../machine/system/secret-files.js";
import { dayOf, isIssuer, NEW_AUTHORITY, notAfterMs } from "../../machine/system/tls.js";
import { hashOfToken, newToken, type Role, tokenLine } from "../../server/edge/tokens.js";
import { BACKUP_TOKEN_FILE } from "../connection/token.js";
import { failure } from "../exit.js";
import {
  caExpiryOf,
  caExpiryWarning,
  certificatesIn,
  expiresSoon,
  lastDayOf,
  type NodeNames,
  troubleOf,
} from "./certificate-facts.js";
import type { Issued } from "./certificates.js";
import { commonFiles, HOSTS, type NodeFiles, namesOf, nodeFilesOf } from "./host-folders.js";
import { ignoreInGit, ignoreLineOf } from "./private-files.js";

/** What became of the certificate of a node. One that is `renewed` or `made` has a new key too. */
export interface NodeCertificate {
  readonly files: NodeFiles;
  readonly until: string;
  readonly change: "kept" | "made" | "renewed";
  /** Why the certificate was renewed. */
  readonly reason?: string;
}

export interface IssuedFiles {
  readonly nodes: readonly NodeCertificate[];
  /** The last days of the authorities that are trusted, the one that signs first. */
  readonly authorities: readonly string[];
  /** A warning that the signing CA expires soon, with the remedy. */
  readonly warning: string | undefined;
  /** The other files that were written. */
  readonly written: readonly { readonly file: string; readonly isReplaced: boolean }[];
  /** The first token of an administrator, if it was made now. Only its hash is in a file. */
  readonly token: string | undefined;
}

export type AuthorityChange = "new" | "remove-old" | undefined;

/** The authority that signs. Without its private key it cannot, and `key` is undefined. */
interface Authority {
  readonly certificate: X509Certificate;
  readonly key: string | undefined;
  readonly endMs: number;
}

const PUBLIC = 0o644;
const PRIVATE = 0o600;

export async function issueFiles(
  config: ClusterConfig,
  tls: TlsFiles,
  path: string,
  change: AuthorityChange,
): Promise<IssuedFiles> {
  const written: { file: string; isReplaced: boolean }[] = [];
  const write = (file: string, content: string | Buffer, mode: number) => {
    const isReplaced = existsSync(file);
    if (isReplaced && readFileSync(file).equals(Buffer.from(content))) return;
    replaceFile(file, content, mode);
    written.push({ file: relative("", file), isReplaced });
  };
  const places = nodeFilesOf(config, tls, path);
  keepOutOfGit(config, tls, places, resolve(dirname(path)));
  const authority = await authorityOf(config.cluster, tls.ca, change, write);
  const remaining = change === "remove-old" ? withoutOldAuthority(places, tls.ca, authority) : undefined;
  const renewals: (Renewal | undefined)[] = [];
  for (const { node, tls: own } of places) {
    // The copies of the CA's file in the folders of the hosts may still be outdated.
    const files = { ...own, ca: relative("", tls.ca) };
    renewals.push(await renewalFor(namesOf(config, node), files, authority, change));
  }

  // Nothing is refused from here on: running nodes adopt the files, and the token is shown only at the end.
  if (remaining !== undefined) write(tls.ca, remaining, PUBLIC);
  const { tokensFile } = config.security;
  const token = tokensFile === undefined || existsSync(tokensFile) ? undefined : newToken();
  if (token !== undefined && tokensFile !== undefined) {
    const backupToken = newToken();
    write(join(dirname(path), BACKUP_TOKEN_FILE), `${backupToken}\n`, PRIVATE);
    write(tokensFile, lineOf("admin", token) + lineOf("backup", backupToken), PRIVATE);
  }
  for (const { folder } of places) {
    if (folder === undefined) continue;
    for (const file of commonFiles(config, path)) {
      const source = join(dirname(path), file);
      const target = file === basename(path) ? "cluster.yaml" : file;
      write(join(folder, target), readFileSync(source), resolve(source) === tls.ca ? PUBLIC : PRIVATE);
    }
  }
  const nodes = places.map((files, index) => writeCertificate(files, renewals[index]));
  const warning = expiresSoon(authority.endMs) ? caExpiryWarning(authority.endMs) : undefined;
  return { nodes, authorities: certificatesIn(tls.ca).map(lastDayOf), warning, written, token };
}

/** The line of a token that is named after its role. */
function lineOf(role: Role, token: string): string {
  return `${tokenLine({ id: role, hash: hashOfToken(token), grants: [{ role, buckets: undefined }] })}\n`;
}

/**
 * Writes .gitignore files, before the first key is written. The folder of the CA and hosts/ are ignored entirely.
 * Elsewhere only the secrets are, because cluster.yaml may well belong into a repository.
 */
function keepOutOfGit({ security }: ClusterConfig, tls: TlsFiles, places: readonly NodeFiles[], home: string): void {
  const hasHosts = places.some(({ folder }) => folder !== undefined);
  const whole = [dirname(tls.ca), ...(hasHosts ? [join(home, HOSTS)] : [])].filter((folder) => {
    return folder.startsWith(home + sep) && !existsSync(join(folder, ".gitignore"));
  });
  for (const folder of whole) ignoreInGit(folder, ["*"]);
  const keys = places.flatMap(({ folder, tls: { key } }) => (folder === undefined ? key : []));
  for (const file of [keyFileOf(tls.ca), ...keys, security.tokensFile, security.secretFile]) {
    if (file !== undefined) ignoreInGit(dirname(file), [ignoreLineOf(file)]);
  }
  // The docs call the files with tokens so, such as admin.token.
  if (security.tokensFile !== undefined) ignoreInGit(home, ["*.token"]);
}

function keyFileOf(ca: string): string {
  return ca.replace(/(\.[^./\\]*)?$/, ".key");
}

/**
 * Replaces a file atomically: readers find the old content or the new one, and other users can at no moment read a key.
 */
function replaceFile(file: string, content: string | Buffer, mode: number): void {
  mkdirSync(dirname(file), { recursive: true });
  const next = `${file}.new`;
  // A file that was left would keep its own mode.
  rmSync(next, { force: true });
  writeFileSync(next, content, { mode });
  renameSync(next, file);
}

type Write = (file: string, content: string, mode: number) => void;

async function authorityOf(cluster: string, ca: string, change: AuthorityChange, write: Write): Promise<Authority> {
  const keyFile = keyFileOf(ca);
  if (change === "new" || !(existsSync(ca) || existsSync(keyFile))) {
    const { newAuthority } = await import("./certificates.js");
    const { cert, key } = await newAuthority(cluster);
    // The new certificate without its key does no harm, but a key without its certificate could not sign.
    write(ca, cert + (existsSync(ca) ? readFileSync(ca, "utf8") : ""), PUBLIC);
    write(keyFile, key, PRIVATE);
  }
  if (!existsSync(ca)) {
    throw failure(
      `${ca} is missing: copy it back from a host, or run \`murmur certs --new-ca\` for a new certificate authority (CA)`,
    );
  }
  const trusted = certificatesIn(ca);
  const key = existsSync(keyFile) ? readSecret(keyFile).toString() : undefined;
  const own = key === undefined ? undefined : privateKeyOf(key, keyFile);
  const candidates = own === undefined ? trusted.slice(0, 1) : trusted.filter((each) => each.checkPrivateKey(own));
  // An authority that was renewed with its key may be there twice.
  const [certificate] = candidates.sort((a, b) => notAfterMs(b) - notAfterMs(a));
  if (certificate === undefined) {
    throw failure(`${ca} has no certificate${own === undefined ? "" : ` that belongs to ${keyFile}`}`);
  }
  if (own !== undefined && !certificate.ca) {
    throw failure(`the certificate in ${ca} may not sign others (it lacks CA:TRUE); ${NEW_AUTHORITY}`);
  }
  if (!trusted.some((each) => isIssuer(each, each))) {
    throw failure(`${ca} has no root: add the certificates of the CAs above yours to it, or nodes trust nobody`);
  }
  const endMs = caExpiryOf(certificate, trusted);
  if (endMs < Date.now()) throw failure(`the CA in ${ca} has expired on ${dayOf(endMs)}; ${NEW_AUTHORITY}`);
  return { certificate, key, endMs };
}

function privateKeyOf(pem: string, file: string): KeyObject {
  // Checked first, because OpenSSL would ask for the passphrase on the terminal.
  if (pem.includes("ENCRYPTED")) {
    throw failure(`${file} has a passphrase: put a copy without one there, which \`openssl pkey\` makes`);
  }
  try {
    return createPrivateKey(pem);
  } catch {
    throw failure(`${file} is no private key in the format PEM: put the key of the CA there`);
  }
}

/** The text of `ca` that ends a change of the authority: nothing that the old one has signed is trusted any more. */
function withoutOldAuthority(places: readonly NodeFiles[], ca: string, { certificate, key }: Authority): string {
  if (key === undefined) throw failure(NO_KEY);
  const late = places.find(
    ({ tls }) => existsSync(tls.cert) && !certificatesIn(tls.cert).some((each) => isIssuer(certificate, each)),
  );
  if (late !== undefined) {
    const remedy = "run `murmur certs`, and copy the new certificates to their hosts first";
    throw failure(`the certificate of ${late.node.id} is still signed by the old CA: ${remedy}`);
  }
  const kept = [certificate];
  // A company's authority needs those above it. The loop also visits what it adds.
  for (const below of kept) {
    const isKept = (each: X509Certificate) => kept.some(({ raw }) => raw.equals(each.raw));
    if (!isIssuer(below, below))
      kept.push(...certificatesIn(ca).filter((each) => isIssuer(each, below) && !isKept(each)));
  }
  return kept.join("");
}

const NO_KEY = "the private key of the CA (ca.key) is not here: run this on the machine that has it";

/** A new certificate that is not written yet, and why the node needs it. */
interface Renewal {
  readonly issued: Issued;
  readonly reason: string;
}

/** Returns undefined if the node keeps its certificate. */
async function renewalFor(
  names: NodeNames,
  tls: TlsFiles,
  authority: Authority,
  change: AuthorityChange,
): Promise<Renewal | undefined> {
  const reason = (await troubleOf(tls, names)) ?? reasonToRenew(tls, authority, change);
  if (reason === undefined) return undefined;
  if (authority.key === undefined) throw failure(`${names.id}: ${reason}; ${NO_KEY}`);
  const { triedNodeCertificate } = await import("./certificates.js");
  const signer: Issued = { cert: authority.certificate.toString(), key: authority.key };
  return { issued: await triedNodeCertificate(signer, names, readFileSync(tls.ca, "utf8")), reason };
}

function writeCertificate(files: NodeFiles, renewal: Renewal | undefined): NodeCertificate {
  const { tls } = files;
  const isThere = existsSync(tls.cert);
  if (renewal !== undefined) {
    replaceFile(tls.key, renewal.issued.key, PRIVATE);
    replaceFile(tls.cert, renewal.issued.cert, PUBLIC);
  }
  const [certificate] = certificatesIn(tls.cert) as [X509Certificate];
  const until = lastDayOf(certificate);
  if (renewal === undefined) return { files, until, change: "kept" };
  return isThere ? { files, until, change: "renewed", reason: renewal.reason } : { files, until, change: "made" };
}

/**
 * After `--new-ca` the certificates of the old authority stay: the hosts do not trust the new one before they have the
 * new ca.crt. The next `murmur certs` replaces them.
 */
function reasonToRenew({ cert }: TlsFiles, authority: Authority, change: AuthorityChange): string | undefined {
  const [certificate] = certificatesIn(cert) as [X509Certificate];
  if (authority.key === undefined || change === "new") return undefined;
  const endMs = notAfterMs(certificate);
  if (expiresSoon(endMs) && endMs < authority.endMs) return `it expires on ${dayOf(endMs)}`;
  return isIssuer(authority.certificate, certificate) ? undefined : "the old CA has signed it";
}
