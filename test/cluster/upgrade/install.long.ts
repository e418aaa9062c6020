/** Installing a package never harms a running node: neither one of the last release, nor one of this release. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, type TestContext, test } from "node:test";
import { fileURLToPath } from "node:url";
import { KIB, MIB } from "../../../src/core/config/limits.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { eventually } from "../../eventually.js";
import { RawClient } from "../../server/redis/harness.js";
import { createCluster } from "../../unstarted-cluster.js";
import { packageOf, RELEASES, type Release, reasonToSkip } from "./releases.js";

const checkout = fileURLToPath(new URL("../../../../", import.meta.url));
const scratch = mkdtempSync(join(tmpdir(), "murmur-install-"));
const packed = join(scratch, "package");

before(() => {
  execFileSync("npm", ["pack", "--ignore-scripts", "--silent", "--pack-destination", scratch], { cwd: checkout });
  execFileSync("tar", ["-xf", readdirSync(scratch)[0] as string], { cwd: scratch });
});
after(() => rmSync(scratch, { recursive: true, force: true }));

/** A project with the package murmurdb. Its libraries are those of this checkout, so that no registry is asked. */
class Project {
  readonly folder = mkdtempSync(join(scratch, "project-"));
  readonly installed = join(this.folder, "node_modules", "murmurdb");

  /** As npm does, this leaves no file of the package that was there. */
  install(from: string): void {
    this.uninstall();
    mkdirSync(this.installed, { recursive: true });
    const filter = (file: string) => !file.endsWith(".d.ts");
    for (const part of ["package.json", "dist/src"])
      cpSync(join(from, part), join(this.installed, part), { recursive: true, filter });
    symlinkSync(join(checkout, "node_modules"), join(this.installed, "node_modules"));
  }

  /** Gives the installed package a better-sqlite3 of its own, in new files. */
  installSqlite(): void {
    const path = join("node_modules", "better-sqlite3");
    cpSync(join(checkout, path), join(this.installed, "dist", path), { recursive: true });
  }

  uninstall(): void {
    rmSync(this.installed, { recursive: true, force: true });
  }

  /** The paths at which the installed release serves its own web files. */
  webPaths(): string[] {
    const folder = join(this.installed, "dist/src/web");
    const names = existsSync(folder) ? readdirSync(folder, { recursive: true, encoding: "utf8" }) : [];
    return names.filter((name) => /\.(js|css|svg)$/.test(name)).map((name) => `/web/${name}`);
  }
}

/** For the key `end` this merge function ends its thread, so that the node has to start another one. */
const MERGE = `export default (siblings, { key }) => (key === "end" ? process.exit() : "merged");\n`;

/** Runs `murmur node` of the installed package. */
async function startInstalled(context: TestContext, project: Project): Promise<TestNode> {
  const merge = join(project.folder, "merge.mjs");
  writeFileSync(merge, MERGE);
  const { cluster, nodes } = await createCluster({
    nodes: 1,
    limits: { walBytesMax: MIB },
    buckets: { carts: { type: "siblings", merge } },
  });
  context.after(() => cluster.stop());
  const node = nodes[0] as TestNode;
  const processFile = join(project.installed, "dist/src/cli/main.js");
  node.launch = { processFile, argv: ["node", node.id, "--config", cluster.file] };
  await node.start();
  return node;
}

async function statusOf(node: TestNode, path: string, options?: RequestInit): Promise<number> {
  const answer = await fetch(node.url + path, options).catch(() => assert.fail(`${path}:\n${node.lastLines}`));
  await answer.arrayBuffer();
  return answer.status;
}

function put(node: TestNode, path: string, body: string): Promise<void> {
  const options = { method: "PUT", body };
  // A busy machine may let a write time out.
  return eventually(async () => (await statusOf(node, `/v1/buckets/${path}`, options)) === 204);
}

async function assertCheckpoints(node: TestNode): Promise<void> {
  for (let key = 0; key < 30; key++) await put(node, `files/keys/${key}`, "x".repeat(200 * KIB));
  const bytesOf = (name: string) => statSync(join(node.folder, name)).size;
  assert.ok(bytesOf("store.db") > 3 * MIB && bytesOf("store.db-wal") < 3 * MIB, node.lastLines);
}

async function endMergeThread(node: TestNode): Promise<void> {
  for (const key of ["end", "cart"]) for (const value of ["a", "b"]) await put(node, `carts/keys/${key}`, value);
  assert.equal(await statusOf(node, "/v1/buckets/carts/keys/end"), 300);
}

async function assertMergesAgain(node: TestNode): Promise<void> {
  await eventually(async () => (await (await fetch(`${node.url}/v1/buckets/carts/keys/cart`)).text()) === "merged");
}

async function assertStartsNoThread(node: TestNode): Promise<void> {
  await eventually(() => node.lastLines.includes("another release of murmurdb was installed"));
  assert.equal(await statusOf(node, "/v1/buckets/carts/keys/cart"), 300);
}

async function assertServed(node: TestNode, paths: readonly string[]): Promise<void> {
  for (const path of ["/metrics", "/health/ready", ...paths]) assert.equal(await statusOf(node, path), 200, path);
}

async function assertCreatesBucket(node: TestNode): Promise<void> {
  const create = () => statusOf(node, "/v1/buckets?name=tags&type=set", { method: "POST" });
  // The cluster's log may not have begun yet.
  await eventually(async () => ![409, 503].includes(await create()));
  assert.equal(await create(), 200, node.lastLines);
}

const release = RELEASES.at(-1) as Release;

test("a node of the last release goes on when the packed package is installed over it", {
  skip: reasonToSkip(release) ?? false,
}, async (context) => {
  const project = new Project();
  project.install(packageOf(release));
  const node = await startInstalled(context, project);
  const webPaths = project.webPaths();
  project.install(packed);
  await assertCheckpoints(node);
  await endMergeThread(node);
  await assertStartsNoThread(node);
  await assertServed(node, webPaths);
  await assertCreatesBucket(node);
  node.signal("SIGTERM");
  assert.equal(await node.ended(), 0, node.lastLines);
});

test("a node of this release needs no file of its package, and starts no thread of another release", async (context) => {
  const project = new Project();
  project.install(packed);
  const node = await startInstalled(context, project);
  const webPaths = project.webPaths();
  project.uninstall();
  await assertCheckpoints(node);
  await assertServed(node, [...webPaths, "/web/lib/preact.js"]);
  const redis = await RawClient.to(Number(new URL(node.url).port));
  context.after(() => redis.socket.destroy());
  const script = ["EVAL", "return 1", "0"];
  await redis.expect([script, /^-UNSUPPORTED scripts cannot run: .* cannot be read/], ["PING", "+PONG"]);
  await assertCreatesBucket(node);

  project.install(packed);
  const manifest = join(project.installed, "package.json");
  writeFileSync(manifest, JSON.stringify({ ...JSON.parse(readFileSync(manifest, "utf8")), version: "99.0.0" }));
  await endMergeThread(node);
  await assertStartsNoThread(node);
  project.install(packed);
  await assertMergesAgain(node);
  await eventually(async () => (await redis.ask(script)) === 1);
});

test("a store of this release starts no thread after better-sqlite3 was installed anew", () => {
  const project = new Project();
  project.install(packed);
  project.installSqlite();
  const program = `
    import { copyFileSync, renameSync } from "node:fs";
    import { DEFAULT_LIMITS as limits } from "./src/core/config/limits.js";
    import { openStorage } from "./src/machine/storage/storage.js";
    const store = openStorage({ dir: "store", durability: "os", limits, log: { info() {}, warn: console.log } });
    const binary = process.report.getReport().sharedObjects.find((file) => /dist.node_modules.better-sqlite3/.test(file));
    copyFileSync(binary, "new.node");
    renameSync("new.node", binary);
    store.rebuild(() => store.close(() => {}));
    store.release();`;
  const cwd = join(project.installed, "dist");
  writeFileSync(join(cwd, "program.js"), program);
  const output = execFileSync(process.execPath, ["program.js"], { cwd, encoding: "utf8" });
  assert.match(output, /could not be copied.*better-sqlite3 was removed or installed anew/s);
});
