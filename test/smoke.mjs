// Uses the installed package as a stranger would: its import, its command, and then the samples named.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { loadClusterFile, startNode } from "murmurdb";

/** All ports are held until the last is found, because the system may give out a closed one again. */
async function freePorts(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const ports = servers.map((server) => server.address().port);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return ports;
}

/** One node inside this process. */
async function embed() {
  const [http, peer] = await freePorts(2);
  const node = `{ id: n1, host: 127.0.0.1, http: ${http}, peer: ${peer} }`;
  writeFileSync("cluster.yaml", `cluster: smoke\nreplication: 1\npartitions: 8\ndata: ./data\nnodes:\n  - ${node}\n`);
  const config = loadClusterFile("cluster.yaml");
  assert.ok(!Array.isArray(config), JSON.stringify(config));
  const log = { info() {}, warn() {} };
  const options = { config, id: "n1", dataDir: "./data/n1", newCluster: false, log };
  const outcome = await new Promise((resolve) => startNode(options, resolve));
  assert.ok(outcome.ok, outcome.message);
  const url = `${outcome.running.httpUrl}/v1/buckets/b/keys/k`;
  assert.equal((await fetch(url, { method: "PUT", body: "hello" })).status, 204);
  assert.equal(await (await fetch(url)).text(), "hello");
  await loadDashboard(outcome.running.httpUrl);
  await new Promise((resolve) => outcome.running.stop(resolve));
}

/** Loads the page and all that it names, as a browser would: files of this package, and of others. */
async function loadDashboard(url) {
  const wanted = new Set([`${url}/`]);
  for (const address of wanted) {
    const answer = await fetch(address, { headers: { accept: "text/html" } });
    assert.equal(answer.status, 200, address);
    const named = (await answer.text()).matchAll(/"((?:web|\.\.?)\/[\w./-]+\.(?:js|css|svg|woff2))"/g);
    for (const [, path] of named) wanted.add(new URL(path, address).href);
  }
  for (const name of ["preact.js", "uplot.js", "geist.woff2"]) assert.ok(wanted.has(`${url}/web/lib/${name}`), name);
}

/** The CommonJS files, which Node.js itself does not use: they are for test runners that cannot require ES modules. */
async function requireAll() {
  const require = createRequire(import.meta.url);
  const { startCluster } = require("./node_modules/murmurdb/dist/cjs/testing/commonjs.js");
  const { MurmurClient } = require("./node_modules/murmurdb/dist/cjs/client/client.js");
  const cluster = await startCluster({ nodes: 1 });
  const users = new MurmurClient({ nodes: cluster.urls }).bucket("users");
  await users.put("ada", { name: "Ada" });
  assert.deepEqual((await users.get("ada")).value, { name: "Ada" });
  await cluster.stop();
}

function command() {
  assert.match(execFileSync("npx", ["murmur", "--help"], { encoding: "utf8" }), /murmur put/);
  assert.match(execFileSync("npx", ["murmur", "config", "check"], { encoding: "utf8" }), /cluster\.yaml/);
}

/** What the packed README points to is packed too. */
function links() {
  const readme = readFileSync("node_modules/murmurdb/README.md", "utf8");
  const pages = [...readme.matchAll(/\]\((docs\/[^)#]+)/g)].map(([, page]) => page);
  assert.ok(pages.length > 0);
  for (const page of pages) assert.ok(existsSync(`node_modules/murmurdb/${page}`), page);
}

/** Beside the cluster that `npm start` would run. */
async function runSamples(samples) {
  const words = ["up", "--config", "node_modules/murmurdb/cluster.yaml", "--data", "./data/up"];
  const up = spawn(process.execPath, ["node_modules/.bin/murmur", ...words]);
  const ended = once(up, "exit");
  let said = "";
  for (const stream of [up.stdout, up.stderr]) stream.setEncoding("utf8").on("data", (text) => (said += text));
  while (!said.includes("Ctrl-C stops all")) {
    await Promise.race([once(up.stdout, "data"), ended.then(() => assert.fail(`murmur up has ended:\n${said}`))]);
  }
  try {
    await createAgreedBuckets();
    // `command` has tried the real npx, which takes as long to start as what it runs.
    mkdirSync("shims", { recursive: true });
    writeFileSync("shims/npx", '#!/bin/sh\nexec "$@"\n', { mode: 0o755 });
    for (const sample of samples) await runSample(sample);
  } finally {
    up.kill("SIGINT");
    await ended;
  }
}

/** Creates the buckets that docs/transactions.md asks for, once the new cluster has its log. */
async function createAgreedBuckets() {
  const node = "http://127.0.0.1:8101";
  const signal = AbortSignal.timeout(60_000);
  for (let hasLog = false; !hasLog; ) {
    const answer = await fetch(`${node}/v1/layout/plan`, { signal });
    await answer.text();
    hasLog = answer.ok;
  }
  for (const name of ["accounts", "members", "emails"]) {
    execFileSync("node_modules/.bin/murmur", ["bucket", "create", name, "--writes", "agreed", "--node", node]);
  }
}

/** Code by Node, commands by a shell that finds the package's own. */
async function runSample(sample) {
  const [command, ...words] = sample.endsWith(".sh") ? ["sh", "-e", sample] : [process.execPath, sample];
  const PATH = `${process.cwd()}/shims:${process.cwd()}/node_modules/.bin:${process.env.PATH}`;
  const env = { ...process.env, PATH, MURMUR_CONFIG: "node_modules/murmurdb/cluster.yaml" };
  const child = spawn(command, words, { env, stdio: ["ignore", "pipe", "inherit"] });
  // A server runs until it is told to stop, and must then end by itself.
  child.stdout.setEncoding("utf8").on("data", (text) => text === "listening\n" && child.kill("SIGTERM"));
  const [code, signal] = await once(child, "close");
  assert.equal(signal ?? code, 0, sample);
}

const samples = process.argv.slice(2).filter((name) => name !== "smoke.mjs");
await embed();
await requireAll();
command();
links();
await runSamples(samples);
console.log(`Node ${process.versions.node}: the packed package starts, stores and answers; it ran ${samples.join(", ")}`);
