/** A cluster of real processes with real sockets. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { freePorts } from "../../src/testing/processes.js";
import { eventually } from "../eventually.js";
import { eachOf, ProcessCluster } from "../process-cluster.js";
import { Described } from "./http/described.js";

const MIB = 1024 * 1024;
let cluster: ProcessCluster;

before(async () => {
  // Misconfigured nodes stop after less than half the usual time.
  const limits = "limits: { handshakeVerdictMs: 1000, pingIntervalMs: 250, dialRetryMsMax: 200 }";
  cluster = await ProcessCluster.create({ nodes: 3, lines: [limits] });
  await cluster.startAll();
});
after(() => cluster.close());

/** The error of a second n1 that must not start. */
function refusalOf(file: string, data = join(cluster.folder, `newcomer-${Math.random()}`)): Promise<string> {
  return cluster.refusalOf("n1", file, ["--data", data]);
}

/** The changed file of the same cluster, in which n1 has other ports. */
async function fileWithNewPorts(change: (text: string) => string): Promise<string> {
  const [http, peer] = await freePorts(2);
  const ports = `http: ${http}, peer: ${peer}`;
  const lines = readFileSync(cluster.file, "utf8").split("\n");
  const moved = lines.map((line) => (line.includes("id: n1,") ? line.replace(/http: \d+, peer: \d+/, ports) : line));
  const file = join(cluster.folder, `moved-${Math.random()}.yaml`);
  writeFileSync(file, change(moved.join("\n")));
  return file;
}

test("any key is stored byte for byte, and can be read at any node", async () => {
  const keys = ["__proto__", "constructor", "..", ".", "a/b", "\0", "%00", "é", "e\u0301", " ", "🐦", "k".repeat(1024)];
  await eachOf(keys, 4, async (key) => {
    const written = await cluster.put("n1", "odd", key, `value of ${key}`);
    assert.equal(written.status, 204, `${key}: ${written.body}`);
  });
  await eachOf(keys, 4, async (key) => {
    for (const reader of ["n2", "n3"]) {
      assert.equal(String((await cluster.get(reader, "odd", key)).body), `value of ${key}`);
      const path = `/v1/buckets/odd/keys/${encodeURIComponent(key)}`;
      assert.equal(String((await cluster.call("GET", reader, path)).body), `value of ${key}`);
    }
  });
});

test("a node tells which buckets it stores, named in the cluster file or not", async () => {
  assert.equal((await cluster.put("n1", "unnamed", "key", "value", "?w=ALL")).status, 204);
  for (const id of cluster.ids) {
    const { storedBuckets } = JSON.parse(String((await cluster.call("GET", id, "/v1/cluster")).body));
    assert.ok(storedBuckets.includes("unnamed"), `${id}: ${storedBuckets}`);
  }
});

test("a value of 1 MiB comes back byte for byte; one byte more is refused", async () => {
  const value = Buffer.alloc(MIB, "0123456789abcdef");
  assert.equal((await cluster.put("n1", "large", "key", value, "?w=ALL&timeout=20s")).status, 204);
  for (const reader of cluster.ids) assert.ok((await cluster.get(reader, "large", "key", "?r=ONE")).body.equals(value));
  assert.equal((await cluster.put("n1", "large", "more", Buffer.alloc(MIB + 1))).status, 413);
  assert.equal((await cluster.get("n1", "large", "more")).status, 404);
});

test("a wrong request gets an error that says what is wrong", async () => {
  await cluster.put("n1", "b", "kept", "here");
  const refusals: readonly (readonly [method: string, path: string, status: number, says: RegExp])[] = [
    ["GET", "/v1/buckets/b/keys/%zz", 400, /% without two hexadecimal digits/],
    ["GET", "/v1/buckets/b/keys/%ff", 400, /UTF-8/],
    ["GET", "/v1/buckets/b/keys/", 400, /empty/],
    ["PUT", `/v1/buckets/b/keys/${"k".repeat(1025)}`, 400, /1,?025|1,?024/],
    ["GET", "/v1/buckets/b/keys/k?r=MOST", 400, /^r takes ONE, TWO,.*not "MOST"/],
    ["GET", "/v1/buckets/b/keys/k?r=4", 400, /4/],
    ["GET", "/v1/buckets/b/keys/k?r=ANY", 400, /^ANY is a level of writes/],
    ["GET", "/v1/buckets/not%20one/keys/k", 400, /bucket/],
  ];
  for (const [method, path, status, says] of refusals) {
    const answer = await cluster.call(method, "n2", path, method === "PUT" ? Buffer.from("x") : undefined);
    assert.equal(answer.status, status, path);
    assert.equal(answer.headers["content-type"], "application/problem+json", path);
    assert.match(JSON.parse(String(answer.body)).detail, says, path);
  }
  assert.equal(String((await cluster.get("n3", "b", "kept")).body), "here");
});

test("malformed bytes on the peer port close only that connection", async () => {
  for (const garbage of [Buffer.from("GET / HTTP/1.1\r\n\r\n"), Buffer.alloc(100_000, 255), Buffer.from("MU")]) {
    const socket = connect(cluster.peerPortOf("n1"), "127.0.0.1");
    socket.on("error", () => {});
    const closed = new Promise((resolve) => socket.once("close", resolve));
    socket.resume().end(garbage);
    await closed;
  }
  assert.equal((await cluster.put("n2", "b", "after garbage", "x", "?w=ALL")).status, 204);
});

test("a node with another configuration is refused, and the error names the field", async () => {
  const renamed = await fileWithNewPorts((text) => text.replace("cluster: test", "cluster: other"));
  assert.match(await refusalOf(renamed), /cluster is other here and test there/);
  const copies = await fileWithNewPorts((text) => text.replace("replication: 3", "replication: 2"));
  assert.match(await refusalOf(copies), /replication is 2 here and 3 there/);
  const secretFile = join(cluster.folder, "secret");
  writeFileSync(secretFile, "a secret that nobody else has", { mode: 0o600 });
  const secured = await fileWithNewPorts((text) => `${text}security: { secretFile: ${JSON.stringify(secretFile)} }\n`);
  assert.match(await refusalOf(secured), /secret is a secret here and no secret there/);
  // The twin gives up only after the time in which the first n1 would count as down.
  const twin = await fileWithNewPorts((text) => text.replace(/peerSilenceMsMax: \d+/, "peerSilenceMsMax: 900"));
  assert.match(await refusalOf(twin), /node id/);
  assert.equal((await cluster.put("n1", "b", "unmoved", "x", "?w=ALL")).status, 204);
});

test("errors about a port in use, a data directory in use and an unusable one name it, with a remedy", async () => {
  assert.match(await refusalOf(cluster.file), /127\.0\.0\.1:\d+/);
  const moved = await fileWithNewPorts((text) => text);
  assert.ok((await refusalOf(moved, dirname(cluster.dataOf("n1")))).includes(cluster.dataOf("n1")));
  const notFolder = join(cluster.folder, "file");
  writeFileSync(notFolder, "");
  assert.ok((await refusalOf(moved, notFolder)).includes(join(notFolder, "n1")));
});

test("an edited file that would change the stored layout is refused, and the error names the difference", async () => {
  const other = await ProcessCluster.create({ nodes: 3 });
  try {
    await other.startAll();
    await other.killAll();
    other.writeFile(other.file, { partitions: 2 });
    const message = await other.start("n1").then(String, (reason: Error) => reason.message);
    assert.match(message, /partitions.*set it back/s);
  } finally {
    await other.close();
  }
});

test("the data directory of a stopped node can be opened again at once", async () => {
  assert.equal(await cluster.kill("n3", "SIGTERM"), 0);
  mkdirSync(cluster.dataOf("n3"), { recursive: true });
  await cluster.start("n3");
  await eventually(
    () => cluster.put("n3", "b", "back", "x", "?w=ALL"),
    ({ status }) => status === 204,
  );
});

test("the reports of a node have the fields that /openapi.json describes, and no others", async () => {
  const described = new Described(JSON.parse(String((await cluster.call("GET", "n1", "/openapi.json")).body)));
  await cluster.put("n1", "b", "ada", "blind");
  await cluster.put("n2", "b", "ada", "blind too");
  const reports = described.operations.filter(
    (operation) => !/buckets|batch|drain|events|subscribe|head /.test(operation),
  );
  for (const operation of reports) {
    const [method, template] = operation.split(" ") as [string, string];
    const path = template.replace("{bucket}/{key}", "b/YWRh");
    described.checkAnswer(operation, await cluster.call(method.toUpperCase(), "n2", path));
  }
});
