/** HTTPS on the port for clients: with TLS alone, and with plain HTTP beside it. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { connect, type TLSSocket } from "node:tls";
import type { Clock } from "../../../src/core/ports.js";
import { Certificate } from "../../../src/machine/system/certificate.js";
import { SimMeter } from "../../../src/sim/meter.js";
import { makeAuthority, makeCertificate } from "../../certificates.js";
import { eventually } from "../../eventually.js";
import { bodyOf, startEdge, type TestEdge } from "./harness.js";

const folder = mkdtempSync(join(tmpdir(), "murmur-tls-"));
const ca = readFileSync(await makeAuthority(folder));
const files = await makeCertificate(folder, "n1");
after(() => rmSync(folder, { recursive: true }));

const ADA = "/v1/buckets/users/keys/ada";
const GET = `GET ${ADA} HTTP/1.1\r\nHost: localhost\r\n\r\n`;

/** Follows its files only when the test says so. */
function certificate(log: string[] = []): { certificate: Certificate; look: () => void; meter: SimMeter } {
  let look = () => {};
  const after: Clock["after"] = (_, fn) => {
    look = fn;
    return () => {};
  };
  const clock = { after, nowMs: () => 0, wallMs: () => 0, wallUs: () => 0 };
  const note = (line: string) => void log.push(line);
  const meter = new SimMeter();
  return { certificate: new Certificate(files, clock, { info: note, warn: note }, meter), look: () => look(), meter };
}

async function dial(edge: TestEdge): Promise<TLSSocket> {
  const socket = connect({ port: edge.server.port, host: "127.0.0.1", ca });
  socket.on("error", () => {});
  await once(socket, "secureConnect");
  return socket;
}

async function everything(socket: TLSSocket): Promise<string> {
  let text = "";
  socket.setEncoding("latin1").on("data", (piece: string) => {
    text += piece;
  });
  await once(socket, "close");
  return text;
}

function statusOf(port: number, path: string, headers = {}): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    const sent = request({ port, host: "127.0.0.1", path, headers, ca, agent: false }, (response) => {
      response.resume().on("end", () => resolve(response.statusCode));
    });
    sent.on("error", reject).end();
  });
}

test("a port with TLS alone serves https, and tells plain clients so", async () => {
  const edge = await startEdge(certificate());
  assert.equal(await statusOf(edge.server.port, ADA), 404);
  assert.equal(await statusOf(edge.server.port, ADA, { Connection: "Upgrade", Upgrade: "h2c" }), 404);
  const refused = await edge.raw(`PUT ${ADA} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\nhi`);
  assert.match(refused, /^HTTP\/1.1 400 /);
  assert.match(bodyOf(refused).detail as string, /this node speaks https/);
  assert.equal(edge.store.writes.length, 0);
  await edge.stop();
});

test("with plainHttp, the same port serves both", async () => {
  const edge = await startEdge({ ...certificate(), security: { plainHttp: true } });
  assert.equal(await statusOf(edge.server.port, ADA), 404);
  assert.equal((await edge.ask("PUT", ADA, { body: "x".repeat(100_000) })).status, 204);
  assert.equal((await edge.ask("GET", ADA)).body.length, 100_000);
  assert.equal(await statusOf(edge.server.port, ADA), 200);
  await edge.stop();
});

test("connections over TLS are kept, may be half-closed, and count toward connectionsMax", async () => {
  const edge = await startEdge({ ...certificate(), limits: { connectionsMax: 2 } });
  const kept = await dial(edge);
  for (let round = 0; round < 2; round++) {
    kept.write(GET);
    assert.match(String((await once(kept, "data"))[0]), /^HTTP\/1.1 404 /);
  }
  const half = await dial(edge);
  const answer = everything(half);
  half.end(GET);
  assert.match(await answer, /^HTTP\/1.1 404 /);
  const other = await dial(edge);
  await eventually(() => edge.server.connections === 2);
  assert.equal(await statusOf(edge.server.port, ADA), 503);
  assert.equal(await statusOf(edge.server.port, "/health/live", { Host: "10.1.2.3:8101" }), 200);
  for (const socket of [kept, other]) socket.destroy();
  await eventually(() => edge.server.connections === 0);
  await edge.stop();
});

test("a stopping node tells idle connections so, and waits for none that says nothing", async () => {
  const edge = await startEdge({ ...certificate(), limits: { drainNoticeMs: 10 } });
  const idle = everything(await dial(edge));
  const silent = edge.raw("");
  await edge.stop();
  assert.equal(bodyOf(await idle).code, "draining");
  assert.equal(await silent, "");
});

test("a new certificate is used without a restart, and a faulty one is not", async () => {
  const log: string[] = [];
  const made = certificate(log);
  const edge = await startEdge({ ...made, security: { plainHttp: true } });
  const serial = async () => {
    const socket = await dial(edge);
    const { serialNumber } = socket.getPeerCertificate();
    socket.destroy();
    return serialNumber;
  };
  const first = await serial();
  const former = readFileSync(files.cert);
  writeFileSync(files.cert, "no certificate");
  made.look();
  assert.match(log.at(-1) as string, /^the new certificate is not used, and the old one stays/);
  assert.match(made.certificate.problem ?? "", /PEM/);
  assert.equal(await serial(), first);
  writeFileSync(files.cert, former);
  const next = await makeCertificate(folder, "next");
  renameSync(next.key, files.key);
  renameSync(next.cert, files.cert);
  made.look();
  await eventually(async () => log.at(-1) === "the node uses its new certificate");
  assert.equal(made.certificate.problem, undefined);
  assert.notEqual(await serial(), first);
  assert.equal(
    made.meter.value("murmur_certificate_expires_seconds"),
    new X509Certificate(readFileSync(files.cert)).validToDate.getTime() / 1000,
  );
  await edge.stop();
});

test("a failed handshake is logged", async () => {
  const edge = await startEdge(certificate());
  await edge.raw("\x16 is how a handshake begins, but this is none");
  assert.deepEqual(edge.warnings, ["a client's TLS handshake failed"]);
  await edge.stop();
});
