/** docs/internals/architecture.md names the functions that run for a PUT: three nodes in this process show it. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { Session } from "node:inspector/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { loadClusterFile, startNode } from "../../src/index.js";
import { freePorts } from "../../src/testing/processes.js";
import { eventually } from "../eventually.js";
import { PATIENT, withPace } from "../patience.js";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
const SILENT = { info() {}, warn() {}, error() {} };

/** The steps of the page: a file and a function each. */
function steps(): string[] {
  const page = readFileSync(join(ROOT, "docs/internals/architecture.md"), "utf8");
  const [, block = ""] = /^```put\n(.*?)^```/ms.exec(page) ?? [];
  return [...block.matchAll(/^(\S+)\.ts (\w+)/gm)].map(([, file, name]) => `${file} ${name}`);
}

test("a PUT takes the way that the docs describe", async () => {
  const folder = mkdtempSync(join(tmpdir(), "murmur-"));
  const ports = await freePorts(6);
  const nodes = [0, 1, 2].map(
    (at) => `  - { id: n${at}, host: 127.0.0.1, http: ${ports[at]}, peer: ${ports[at + 3]} }`,
  );
  const file = join(folder, "cluster.yaml");
  const lines = ["cluster: path", "partitions: 8", `data: ${folder}`, "nodes:", ...nodes];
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
  try {
    const put = () =>
      fetch(`http://127.0.0.1:${ports[0]}/v1/buckets/users/keys/ada?w=ALL`, { method: "PUT", body: "Ada" });
    await eventually(put, ({ status }) => status === 204);
    await session.post("Profiler.takePreciseCoverage");
    assert.equal((await put()).status, 204);
    const { result } = await session.post("Profiler.takePreciseCoverage");
    const called = new Set(
      result.flatMap(({ url, functions }) =>
        functions
          .filter(({ ranges }) => (ranges[0]?.count ?? 0) > 0)
          .map(({ functionName }) => `${url.split("/dist/src/")[1]?.replace(/\.js$/, "")} ${functionName}`),
      ),
    );
    assert.ok(steps().length > 15);
    assert.deepEqual(
      steps().filter((step) => !called.has(step)),
      [],
    );
  } finally {
    session.disconnect();
    await Promise.all(running.map((node) => new Promise<void>((resolve) => node.stop(resolve))));
    rmSync(folder, { recursive: true });
  }
});
