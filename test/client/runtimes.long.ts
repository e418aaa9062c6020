/** The client on Node.js, Bun and Deno: its calls work, and an https:// address gets verified TLS or no bytes. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, type TestContext, test } from "node:test";
import { createServer as createTlsServer } from "node:tls";
import { promisify } from "node:util";
import { newAuthority, newNodeCertificate } from "../../src/cli/setup/certificates.js";
import { makeAuthority, makeCertificate } from "../certificates.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { COMMAND_MS_MAX, PATIENCE_MS } from "../patience.js";
import type { Orders } from "./runtime-program.js";

const installed = (path: string) => join(process.env.MURMUR_RUNTIMES ?? "", "node_modules", path);
const DENO_WORDS = ["run", "--allow-all", "--no-lock", "--node-modules-dir=manual"];
const RUNTIMES: Readonly<Record<string, readonly [file: string, ...words: string[]]>> = {
  "Node.js": [process.execPath],
  "Bun 1.3": [installed("bun-1.3/bin/bun"), "--no-install"],
  "Bun 1.5": [installed("bun-1.5/bin/bun"), "--no-install"],
  "Deno 2.7": [installed("deno-2.7/deno"), ...DENO_WORDS],
  "Deno 2.9": [installed("deno-2.9/deno"), ...DENO_WORDS],
};
const PROGRAM = join(import.meta.dirname, "runtime-program.js");
/** The first byte of a TLS handshake. */
const HANDSHAKE = 0x16;

const folder = mkdtempSync(join(tmpdir(), "murmur-runtimes-"));
const ca = readFileSync(await makeAuthority(folder), "utf8");
const files = await makeCertificate(folder, "n1");
const env = { ...process.env, DENO_DIR: folder, DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1" };
const nodes: OneNode[] = [];

before(async () => {
  const buckets = "buckets: { users: { feed: true } }";
  nodes.push(await startOneNode(buckets));
  nodes.push(await startOneNode(`${buckets}\nsecurity: { tls: ${JSON.stringify(files)} }`));
});
after(async () => {
  for (const node of nodes) await node.stop();
  rmSync(folder, { recursive: true });
});

/** Starts servers that no client may trust. `received` gets all that they can read, and `unvisited` loses their URLs. */
async function startImpostors(context: TestContext) {
  const received: string[] = [];
  const unvisited = new Set<string>();
  const record = (socket: Socket) => {
    socket.on("error", () => {});
    socket.once("data", (data: Buffer) => {
      if (data[0] !== HANDSHAKE) received.push(data.toString());
      socket.destroy();
    });
  };
  const listen = async (server: Server, host: string) => {
    await once(server.listen(0, host), "listening");
    context.after(() => server.close());
    const url = `https://${host}:${(server.address() as AddressInfo).port}`;
    unvisited.add(url);
    server.on("connection", () => unvisited.delete(url));
  };

  await listen(createServer(record), "127.0.0.1");
  const untrusted = await newNodeCertificate(await newAuthority("other"), { cluster: "test", id: "n1", hosts: [] });
  await listen(createTlsServer(untrusted, record), "127.0.0.1");
  // The trusted certificate is not for this loopback address, which macOS lacks.
  const trusted = { cert: readFileSync(files.cert), key: readFileSync(files.key) };
  if (process.platform !== "darwin") await listen(createTlsServer(trusted, record), "127.0.0.2");
  return { received, unvisited };
}

for (const [name, [file, ...words]] of Object.entries(RUNTIMES)) {
  const skip =
    !existsSync(file) && `${name} is missing: on Linux, run \`bash .ci/runtimes DIR\`, and set MURMUR_RUNTIMES=DIR`;
  if (skip) assert.ok(process.env.MURMUR_REQUIRE_ALL !== "1", skip);

  const run = async (task: Orders["task"], urls: readonly string[]) => {
    const orders = JSON.stringify({ task, urls, ca, timeoutMs: PATIENCE_MS } satisfies Orders);
    const { stdout } = await promisify(execFile)(file, [...words, PROGRAM, orders], { env, timeout: COMMAND_MS_MAX });
    assert.equal(stdout, "done\n");
  };

  test(`on ${name}, all kinds of calls work with and without TLS`, { skip }, async () => {
    const urls = nodes.map(({ url }) => url);
    assert.deepEqual(
      urls.map((url) => new URL(url).protocol),
      ["http:", "https:"],
    );
    await run("use", urls);
  });

  test(`on ${name}, a server without TLS, a trusted CA or the right name gets no request`, {
    skip,
  }, async (context) => {
    const { received, unvisited } = await startImpostors(context);
    await run("distrust", [...unvisited]);
    assert.deepEqual(received, []);
    assert.deepEqual([...unvisited], []);
  });
}

test("the manual names the versions that are tested", () => {
  const manual = readFileSync(new URL("../../../docs/client.md", import.meta.url), "utf8");
  for (const name of Object.keys(RUNTIMES)) assert.ok(manual.includes(name), name);
});
