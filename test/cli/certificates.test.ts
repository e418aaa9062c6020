/** The certificates that `murmur init --hosts` and `murmur certs` make. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { connect, createServer, type TLSSocket } from "node:tls";
import { type Issued, newAuthority, newNodeCertificate } from "../../src/cli/setup/certificates.js";

const DAY_MS = 86_400_000;
const names = { cluster: "shop", id: "n1", hosts: ["a.example", "10.0.0.1", "fd00::1"] };

test("a node's certificate is signed by the authority, for its hosts and its node", async () => {
  const authority = await newAuthority("shop");
  const other = await newAuthority("shop");
  const { cert, key } = await newNodeCertificate(authority, names);
  const certificate = new X509Certificate(cert);
  assert.ok(certificate.checkIssued(new X509Certificate(authority.cert)));
  assert.ok(certificate.verify(new X509Certificate(authority.cert).publicKey));
  assert.equal(certificate.verify(new X509Certificate(other.cert).publicKey), false);
  assert.equal(certificate.ca, false);
  for (const address of ["10.0.0.1", "fd00::1", "127.0.0.1", "::1"]) assert.ok(certificate.checkIP(address), address);
  for (const name of ["a.example", "localhost"]) assert.ok(certificate.checkHost(name), name);
  assert.equal(certificate.checkHost("b.example"), undefined);
  assert.match(certificate.subjectAltName ?? "", /URI:murmur:\/\/shop\/n1$/);
  assert.match(key, /^-----BEGIN PRIVATE KEY-----\n/);
});

test("TLS takes both sides' certificates, and refuses an expired one and another authority's", async () => {
  const authority = await newAuthority("shop");
  const node = await newNodeCertificate(authority, names);
  const server = createServer({ ...node, ca: authority.cert, requestCert: true, rejectUnauthorized: false });
  server.on("secureConnection", (socket: TLSSocket) => socket.end(socket.authorized ? "ok" : "refused"));
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const responseFor = async (own: Issued) => {
    const socket = connect({ port, host: "127.0.0.1", ca: authority.cert, ...own });
    const [response] = await once(socket, "data");
    return String(response);
  };
  assert.equal(await responseFor(await newNodeCertificate(authority, { ...names, id: "n2" })), "ok");
  assert.equal(await responseFor(await newNodeCertificate(authority, names, Date.now() - 1000 * DAY_MS)), "refused");
  assert.equal(await responseFor(await newNodeCertificate(await newAuthority("shop"), names)), "refused");
  server.close();
});
