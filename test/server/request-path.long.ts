/** architecture.md names the functions that run for a get, a put and a transaction. A cluster in this process shows it. */
import assert from "node:assert/strict";
import { mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { Session } from "node:inspector/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { loadClusterFile, startNode } from "../../src/index.js";
import { freePorts } from "../../src/testing/processes.js";
import { eventually } from "../eventually.js";
import { PATIENT, withPace } from "../patience.js";

const ROOT = join(import.meta.dirname, "../../../");
const SILENT = { info() {}, warn() {}, error() {} };

/** The steps of the page: a file and a function each. */
function steps(operation: string): string[] {
  const page = readFileSync(join(ROOT, "docs/internals/architecture.md"), "utf8");
  const [, block = ""] = new RegExp(`^\`{3}${operation}\n(.*?)^\`{3}`, "ms").exec(page) ?? [];
  return [...block.matchAll(/^(\S+)\.ts (\w+)/gm)].map(([, file, name]) => `${file} ${name}`);
}

async function calledBy(session: Session, call: () => Promise<unknown>): Promise<Set<string>> {
  await session.post("Profiler.takePreciseCoverage");
  await call();
  const { result } = await session.post("Profiler.takePreciseCoverage");
  return new Set(
    result.flatMap(({ url, functions }) =>
      functions
        .filter(({ ranges }) => (ranges[0]?.count ?? 0) > 0)
        .map(({ functionName }) => `${url.split("/dist/src/")[1]?.replace(/\.js$/, "")} ${functionName}`),
    ),
  );
}

test("a put, a get and a transaction of the client take the ways that the docs describe", async () => {
  using temporary = mkdtempDisposableSync(join(tmpdir(), "murmur-"));
  const folder = temporary.path;
  const ports = await freePorts(6);
  const nodes = [0, 1, 2].map(
    (at) => `  - { id: n${at}, host: 127.0.0.1, http: ${ports[at]}, peer: ${ports[at + 3]} }`,
  );
  const file = join(folder, "cluster.yaml");
  const lines = [
    "cluster: path",
    "partitions: 8",
    `data: ${folder}`,
    "buckets: { accounts: { writes: agreed } }",
    "nodes:",
    ...nodes,
  ];
  writeFileSync(file, withPace(lines.join("\n"), PATIENT));
  const config = loadClusterFile(file);
  assert.ok(!Array.isArray(config) && "nodes" in config);
  const start = (id: string) =>
    new Promise<{ stop(onStopped: () => void): void }>((resolve, reject) =>
      startNode({ config, id, dataDir: join(folder, id), newCluster: true, log: SILENT }, (outcome) =>
        outcome.ok ? resolve(outcome.running) : reject(new Error(outcome.message)),
      ),
    );
  const session = new Session();
  session.connect();
  // V8 may miss calls of a function that has run before the counting began.
  await session.post("Profiler.enable");
  await session.post("Profiler.startPreciseCoverage", { callCount: true, detailed: false });
  const running = await Promise.all(["n0", "n1", "n2"].map(start));
  const client = new MurmurClient({ nodes: [`http://127.0.0.1:${ports[0]}`], timeoutMs: 30_000 });
  const users = client.bucket("users");
  const calls = {
    put: () => users.put("ada", "Ada", { consistency: "ALL" }),
    get: () => users.get("ada", { consistency: "QUORUM" }),
    transaction: () =>
      client.transaction(async (tx) => {
        await tx.getMany("accounts", ["ada", "bob"]);
        tx.put("accounts", "ada", 90);
        tx.put("accounts", "bob", 110);
      }),
  };
  try {
    await eventually(() => calls.put().then(Boolean, () => false));
    for (let count = 0; count < 60; count++) await calls.get();
    for (const [operation, call] of Object.entries(calls)) {
      assert.ok(steps(operation).length > 15);
      const missingSteps = async () => {
        const called = await calledBy(session, call);
        return steps(operation).filter((step) => !called.has(step));
      };
      // On a busy machine a request may be slow, and then gets an ordinary response.
      await eventually(missingSteps, (missing) => missing.length === 0);
    }
  } finally {
    await client.close();
    session.disconnect();
    await Promise.all(running.map((node) => new Promise<void>((resolve) => node.stop(resolve))));
  }
});
