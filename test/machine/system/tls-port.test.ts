/** A port with TLS: what becomes of connections that never finish their handshake. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { after, test } from "node:test";
import { connect as connectTls, type TLSSocket } from "node:tls";
import { newAuthority, newNodeCertificate } from "../../../src/cli/setup/certificates.js";
import { TlsPort } from "../../../src/machine/system/tls.js";
import { eventually } from "../../eventually.js";

const authority = await newAuthority("test");
const issued = await newNodeCertificate(authority, { cluster: "test", id: "n1", hosts: [] });
const servers: Server[] = [];
after(() => {
  for (const server of servers) server.close();
});

interface Opened {
  readonly tlsPort: TlsPort;
  readonly port: number;
  readonly secure: TLSSocket[];
  readonly failures: (string | undefined)[];
}

async function open(handshakeTimeout: number): Promise<Opened> {
  const secure: TLSSocket[] = [];
  const failures: (string | undefined)[] = [];
  const tlsPort = new TlsPort({
    tls: { ...issued, handshakeTimeout },
    allowsPlain: false,
    onPlain: () => assert.fail("plain"),
    onSecure: (socket) => void secure.push(socket.on("error", () => {})),
    onPlainRefused: () => assert.fail("plain"),
    onFailed: ({ code }: NodeJS.ErrnoException) => void failures.push(code),
  });
  const server = createServer((socket) => tlsPort.admit(socket)).listen(0, "127.0.0.1");
  servers.push(server);
  await once(server, "listening");
  return { tlsPort, port: (server.address() as AddressInfo).port, secure, failures };
}

/** Begins a handshake and says no more. Resolves when the port has closed the connection. */
async function beginHandshake(port: number): Promise<void> {
  const socket = connect(port, "127.0.0.1").on("error", () => {});
  socket.write(Buffer.from([0x16, 3, 1]));
  await once(socket.resume(), "close");
}

test("a connection that does not finish its handshake is closed", async () => {
  const { port, failures } = await open(10);
  await beginHandshake(port);
  assert.deepEqual(failures, ["ERR_TLS_HANDSHAKE_TIMEOUT"]);
});

test("closing the port ends handshakes under way, and leaves open connections to their owner", async () => {
  const { tlsPort, port, secure } = await open(60_000);
  const client = connectTls({ port, host: "127.0.0.1", ca: authority.cert });
  await eventually(() => secure.length > 0);
  const [socket] = secure as [TLSSocket];
  const late = beginHandshake(port);
  const [below] = (await once(servers.at(-1) as Server, "connection")) as [Socket];
  await eventually(() => below.bytesRead > 0);
  tlsPort.close("silent");
  assert.ok(!below.destroyed);
  tlsPort.close();
  await late;
  client.write("still here");
  assert.equal(String((await once(socket, "data"))[0]), "still here");
  client.destroy();
});
