/** Each node behind a real proxy, with the configurations of docs/proxies.md. One node is killed under load. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, type TestContext, test } from "node:test";
import { MurmurClient, type MurmurError } from "../../src/client/client.js";
import { freePorts } from "../../src/testing/processes.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { clusterFile, murmur, temporaryFolder } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES } from "../patience.js";
import { startCluster } from "../patient-cluster.js";
import { LONG_MS } from "./fake-cluster.js";

const MANUAL = readFileSync(new URL("../../../docs/proxies.md", import.meta.url), "utf8");
const NGINX_FOLDERS = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`);

const NGINX_WORDS = "-p . -c config -e stderr";
const NOT_FOUND = 'location @gone { return 404 "404 page not found"; }';

function nginxFileOf(lines: string, port: number): string {
  return `daemon off; master_process off; pid pid; events {}
    http { access_log off; ${NGINX_FOLDERS.join(" ")} ${lines.replace("listen 8080", `listen 127.0.0.1:${port}`)} }`;
}

/** The program of a proxy, which is also the language of its block in the manual. */
const programOf = (name: string) => name.split(" ")[0] as string;

/** Each proxy's arguments, and the manual's lines as a whole file that needs only loopback and a folder. */
const PROXIES: Record<string, { words: string; fileOf(lines: string, port: number): string }> = {
  nginx: { words: NGINX_WORDS, fileOf: nginxFileOf },
  // Traefik does so when it has removed the route of a container that has stopped.
  "nginx that answers 404 for a dead node": {
    words: NGINX_WORDS,
    fileOf: (lines, port) =>
      nginxFileOf(lines.replace("location / {", `${NOT_FOUND} location / { error_page 502 504 = @gone;`), port),
  },
  haproxy: {
    words: "-db -n 500 -f config",
    fileOf: (lines, port) => lines.replace("bind :8080", `bind 127.0.0.1:${port}`),
  },
  caddy: {
    words: "run --adapter caddyfile --config config",
    fileOf: (lines, port) => `{\nadmin off\n}\n${lines.replace(":8080 {", `:${port} {\nbind 127.0.0.1`)}`,
  },
};

async function startProxy(context: TestContext, name: string, node: string, port: number): Promise<string> {
  const { words, fileOf } = PROXIES[name] ?? assert.fail(name);
  const program = programOf(name);
  const lines = MANUAL.split("```").find((block) => block.startsWith(`${program}\n`)) ?? assert.fail(name);
  const cwd = temporaryFolder();
  writeFileSync(
    join(cwd, "config"),
    fileOf(lines.slice(program.length).replace("127.0.0.1:8101", new URL(node).host), port),
  );
  const child = spawn(program, words.split(" "), { cwd, env: { PATH: process.env.PATH, HOME: cwd } });
  let said = "";
  child.stderr.on("data", (text) => {
    said += text;
  });
  context.after(() => child.kill("SIGKILL") && once(child, "exit"));

  const url = `http://127.0.0.1:${port}`;
  await eventually(() => {
    assert.equal(child.exitCode, null, said);
    return fetch(`${url}/health/serving`).then(
      ({ ok }) => ok,
      () => false,
    );
  });
  return url;
}

async function checkFrames(db: MurmurClient): Promise<void> {
  let inFrames = 0;
  const onHttp = () => {
    inFrames = 0;
  };
  subscribe("http.client.request.start", onHttp);
  const read = () =>
    db
      .bucket("users")
      .get("ada")
      .then(() => ++inFrames > 6);
  await eventually(read).finally(() => unsubscribe("http.client.request.start", onHttp));
}

async function checkKillUnderLoad(db: MurmurClient, cluster: TestCluster, name: string): Promise<void> {
  const [users, hits] = [db.bucket("users"), db.bucket("hits")];
  let rounds = 0;
  let roundsMax = Number.POSITIVE_INFINITY;
  const work = async (key: string) => {
    let sent = 0;
    let failed = 0;
    for (; rounds < roundsMax; rounds++) {
      await users.put(key, ++sent);
      assert.equal((await users.get(key)).value, sent);
      await hits.add(`once ${key}`, 1, { idempotencyKey: true });
      await hits.add(key, 1).catch((error: MurmurError) => {
        assert.ok(error.mayHaveApplied, error);
        failed++;
      });
    }
    return { key, sent, failed };
  };
  const kill = async () => {
    await eventually(() => rounds > 20);
    await cluster.kill("n1");
    roundsMax = rounds + 60;
  };
  const [results] = await Promise.all([
    Promise.all([1, 2, 3, 4, 5, 6].map((at) => work(`${name}/../% ${at}`))),
    kill(),
  ]);

  // Only with the killed node do all increments show.
  await cluster.start("n1");
  const countOf = (key: string) =>
    eventually(
      () =>
        hits.count(key, { consistency: "ALL" }).then(
          ({ value }) => value,
          () => -1,
        ),
      (count) => count >= 0,
    );
  for (const { key, sent, failed } of results) {
    assert.equal(await countOf(`once ${key}`), sent);
    const count = await countOf(key);
    assert.ok(sent - failed <= count && count <= sent, `${count} of ${sent}, ${failed} failed`);
  }
}

async function checkCommand(ports: number[]): Promise<void> {
  const file = clusterFile(temporaryFolder(), ports);
  assert.match((await murmur(["put", "users", "ada", "x", "--config", file])).stderr, /belongs to the cluster test/);
  writeFileSync(file, readFileSync(file, "utf8").replace("demo", "test"));
  for (const words of [
    ["put", "users", "ada", "x"],
    ["lock", "locks", "job", "--", "true"],
  ]) {
    const { code, stderr } = await murmur(words.toSpliced(1, 0, "--config", file));
    assert.equal(code, 0, stderr);
  }
}

let cluster: TestCluster | undefined;
after(() => cluster?.stop());

for (const name of Object.keys(PROXIES)) {
  const isMissing = process.env.MURMUR_REQUIRE_ALL !== "1" && spawnSync(programOf(name), ["-h"]).error !== undefined;
  const skip = isMissing && `${programOf(name)} is not installed`;
  test(`behind ${name}, a killed node fails no repeatable call, and no increment counts twice`, {
    skip,
  }, async (context) => {
    cluster ??= await startCluster(
      { buckets: { hits: { type: "counter" }, locks: { writes: "agreed" } } },
      DETECTS_FAILURES,
    );
    const ports = await freePorts(3);
    const nodes = await Promise.all(cluster.urls.map((url, at) => startProxy(context, name, url, ports[at] as number)));
    const db = new MurmurClient({ nodes, onlyGivenNodes: true, consistency: "QUORUM", timeoutMs: LONG_MS });
    context.after(() => db.close());

    await db.ready();
    (await db.subscribe("news", () => {})).unsubscribe();
    await checkCommand(ports);
    await checkFrames(db);
    await checkKillUnderLoad(db, cluster, name);
  });
}
