/** The files of certificates for tests, in a folder of the test. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { newAuthority, newNodeCertificate } from "../src/cli/setup/certificates.js";
import type { TlsFiles } from "../src/core/config/cluster.js";

/** Makes the authority of a cluster. Returns the path of its certificate. */
export async function makeAuthority(folder: string): Promise<string> {
  const { cert, key } = await newAuthority("test");
  writeFileSync(join(folder, "ca.key"), key, { mode: 0o600 });
  writeFileSync(join(folder, "ca.crt"), cert);
  return join(folder, "ca.crt");
}

/** Makes the certificate and key of a node on this machine, signed by the authority of this folder. */
export async function makeCertificate(folder: string, id: string): Promise<TlsFiles> {
  const ca = join(folder, "ca.crt");
  const authorityKey = join(folder, "ca.key");
  const authority = { cert: readFileSync(ca, "utf8"), key: readFileSync(authorityKey, "utf8") };
  const { cert, key } = await newNodeCertificate(authority, { cluster: "test", id, hosts: [] });
  const files = { ca, cert: join(folder, `${id}.crt`), key: join(folder, `${id}.key`) };
  writeFileSync(files.key, key, { mode: 0o600 });
  writeFileSync(files.cert, cert);
  return files;
}
