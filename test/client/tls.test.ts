/** The client over https: which certificates it accepts, what it says of others, and that it never leaves https. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import nodeTls, { type TLSSocket } from "node:tls";
import { ConnectionError, MurmurClient } from "../../src/client/client.js";
import { FOLLOW_MS } from "../../src/client/cluster/shared-coordinator.js";
import { Pool } from "../../src/client/connection/pool.js";
import { CLIENT_LIMITS } from "../../src/client/limits.js";
import { makeAuthority, makeCertificate } from "../certificates.js";
import { Deadline, eventually } from "../eventually.js";
import { FakeCluster } from "./fake-cluster.js";
import { OVER_HTTP } from "./frame-gateway.js";
import { SimWorld } from "./sim-world.js";

const folder = mkdtempSync(join(tmpdir(), "murmur-tls-"));
const ca = readFileSync(await makeAuthority(folder));
const { cert, key } = await makeCertificate(folder, "n1");
const tls = { cert: readFileSync(cert), key: readFileSync(key) };
let cluster: FakeCluster;

before(async () => {
  cluster = await FakeCluster.start(2, tls);
});
after(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

test("it reaches all nodes over https, also those that it learns, and keeps its connections", async () => {
  const world = new SimWorld();
  const db = world.client({ nodes: cluster.urls.slice(1), ca });
  const users = db.bucket("users");
  await users.put("ada", 1);
  world.pass(FOLLOW_MS);
  const first = cluster.node("n1");
  for (const deadline = new Deadline(); first.asked.length < 5; deadline.check())
    assert.equal((await users.get("ada")).value, 1);
  assert.ok(first.sockets.size < first.asked.length);
  await db.close();
});

test("it resumes its TLS session when a node has closed an idle connection", OVER_HTTP, async () => {
  let unexpected = 0;
  const pool = new Pool(
    cluster.urls[0] as string,
    CLIENT_LIMITS,
    () => unexpected++,
    () => [],
    ca,
  );
  const resumed: boolean[] = [];
  let last: TLSSocket | undefined;
  cluster.node("n1").onSecure = (socket) => {
    resumed.push(socket.isSessionReused());
    last = socket;
  };
  const get = () =>
    new Promise((resolve) => pool.send({ method: "GET", path: "/", headers: [], body: undefined }, resolve));
  await get();
  await get();
  assert.equal(resumed.length, 1);
  last?.end();
  for (const deadline = new Deadline(); resumed.length < 2; deadline.check()) await get();
  assert.deepEqual(resumed, [false, true]);
  assert.equal(unexpected, 0, "the end of TLS is no answer");
  pool.destroy();
});

test("a certificate that it does not trust is an error with the node, the reason and the remedy", async () => {
  const db = new SimWorld().client({ nodes: cluster.urls });
  cluster.node("n1").asked.length = 0;
  await assert.rejects(db.bucket("users").put("ada", 1), (error: ConnectionError) => {
    assert.ok(error instanceof ConnectionError);
    assert.match(
      error.detail,
      /https:\/\/127.0.0.1:\d+: .*unknown certificate authority .* give the ca.crt .* the option `ca`/,
    );
    assert.equal(error.mayHaveApplied, false);
    return true;
  });
  assert.equal(cluster.node("n1").asked.length, 0);
  await db.close();
});

test("where certificates are not checked, a request that was sent does not count as unsent", async () => {
  const { NODE_TLS_REJECT_UNAUTHORIZED: former = "1" } = process.env;
  process.env.NODE_TLS_REJECT_UNAUTHORIZED = "0";
  const pool = new Pool(cluster.urls[0] as string, CLIENT_LIMITS, assert.fail, () => []);
  const { asked } = cluster.node("n1");
  asked.length = 0;
  const sent = pool.send({ method: "POST", path: "/", headers: [], body: undefined }, () => {});
  await eventually(() => asked.length > 0);
  assert.equal(sent.destroy(), true);
  process.env.NODE_TLS_REJECT_UNAUTHORIZED = former;
  pool.destroy();
});

test("options that mix http and https are refused", () => {
  const [url = ""] = cluster.urls;
  assert.throws(() => new MurmurClient({ nodes: [url, "http://127.0.0.1:1"] }), /all .* https:\/\/, or all/);
  assert.throws(() => new MurmurClient({ nodes: ["http://127.0.0.1:1"], ca }), /ca is for TLS/);
  for (const wrong of ["./tls/ca.crt", ca.toString().replace("MII", "M?I")]) {
    assert.throws(() => new MurmurClient({ nodes: [url], ca: wrong }), /the content of a PEM file/);
  }
});

test("an address in the certificate is accepted, also where Node.js refuses all of them", async (context) => {
  context.mock.method(nodeTls, "checkServerIdentity", () => new Error("refused by Node.js"));
  const db = new SimWorld().client({ nodes: cluster.urls, ca });
  await db.bucket("users").put("ada", 1);
  await db.close();
  const other = new MurmurClient({ nodes: cluster.urls.map((url) => url.replace("127.0.0.1", "localhost")), ca });
  await assert.rejects(other.bucket("users").put("ada", 1), /refused by Node.js/);
  await other.close();
});
