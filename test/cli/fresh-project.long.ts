/**
 * The packed package in a new project, as a new user has it: what was stored with `npx
 * murmur up` is still there after `npm ci`, and after `murmur init`.
 */
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { freePorts } from "../../src/testing/processes.js";
import { eventually } from "../eventually.js";

const checkout = join(import.meta.dirname, "../../../");
const folder = realpathSync(mkdtempSync(join(tmpdir(), "murmur-fresh-")));
const project = join(folder, "shop");
const modules = join(project, "node_modules");
const QUIET = ["--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline", "--loglevel=error"];
let ports: readonly number[];

/** Without the variables that `npm run` has set for this checkout. */
const inherited = Object.entries(process.env).filter(
  ([name]) => !/^npm_(package|lifecycle|config_local)|^MURMUR_/.test(name),
);
const npmEnv = Object.fromEntries(inherited);
/** Only npm reaches a registry, and to read that file can take longer than the rest of Node's start. */
const plainEnv = { ...npmEnv, NODE_EXTRA_CA_CERTS: undefined };

function run(command: string, words: readonly string[], cwd = project): string {
  const env = command === "npm" ? npmEnv : plainEnv;
  return execFileSync(command, words, { cwd, env, encoding: "utf8", stdio: ["ignore", "pipe", "inherit"] });
}

const npx = (words: readonly string[], cwd?: string) => run("npx", ["--no-install", "murmur", ...words], cwd);

/** Installs the package, and gives its cluster free ports. */
function install(...words: string[]): void {
  run("npm", [...words, ...QUIET]);
  const file = join(modules, "murmurdb", "cluster.yaml");
  let next = 0;
  writeFileSync(
    file,
    readFileSync(file, "utf8").replace(/\b[89]10[1-5]\b/g, () => String(ports[next++])),
  );
  assert.equal(next, ports.length);
}

async function seesAllReady(url: string): Promise<boolean> {
  const { nodes } = (await (await fetch(`${url}/v1/cluster`)).json()) as { nodes: Record<string, unknown>[] };
  return nodes.every(({ state, rebuilding }) => state === "up" && rebuilding === 0);
}

/** Runs `murmur up` for as long as `work` takes, and returns its output up to then. */
async function whileUp(work: () => void): Promise<string> {
  const up = spawn(process.execPath, [join(modules, ".bin", "murmur"), "up"], { cwd: project, env: plainEnv });
  const ended = once(up, "exit");
  let output = "";
  for (const stream of [up.stdout, up.stderr]) {
    stream.setEncoding("utf8").on("data", (text: string) => {
      output += text;
    });
  }
  try {
    await eventually(() => output.includes("Ctrl-C stops all") || up.exitCode !== null);
    assert.equal(up.exitCode, null, `murmur up has ended:\n${output}`);
    // On a busy machine a node may report its start before it is ready (startSettleMs).
    for (const [url] of output.matchAll(/http:\S+(?= +peer )/g)) {
      await eventually(() => seesAllReady(url).catch(() => false));
    }
    work();
  } finally {
    up.kill("SIGINT");
    await ended;
  }
  return output;
}

before(async () => {
  ports = await freePorts(10);
  mkdirSync(join(project, "src"), { recursive: true });
  writeFileSync(join(project, "package.json"), JSON.stringify({ name: "@acme/shop", version: "1.0.0" }));
  run("npm", ["pack", "--ignore-scripts", "--silent", "--pack-destination", folder], checkout);
  const { version } = JSON.parse(readFileSync(join(checkout, "package.json"), "utf8"));
  install("install", join(folder, `murmurdb-${version}.tgz`));
});
after(() => rmSync(folder, { recursive: true, force: true }));

test("the data of a new project are still there after npm ci, and after murmur init", async () => {
  const output = await whileUp(() => npx(["put", "users", "ada", "1"], join(project, "src")));
  assert.match(output, /^acme-shop is up: 5 nodes$/m);
  assert.match(output, /^Open http:\S+ in a browser for the dashboard\.$/m);
  assert.match(output, new RegExp(`^ +n1 +http://127.0.0.1:${ports[0]} `, "m"));
  assert.ok(output.includes(join(project, "data")), output);
  install("ci");
  await whileUp(() => assert.equal(npx(["get", "users", "ada"]), "1"));
  npx(["init"]);
  const secondOutput = await whileUp(() => assert.equal(npx(["get", "users", "ada"], join(project, "src")), "1"));
  assert.ok(secondOutput.includes(join(project, "cluster.yaml")), secondOutput);
  assert.equal(existsSync(join(modules, "murmurdb", "data")), false);
});

test("git and npm ignore the data folder", () => {
  run("git", ["init", "--quiet"]);
  const [{ files }] = JSON.parse(run("npm", ["pack", "--dry-run", "--json"]));
  const packed = files.map(({ path }: { path: string }) => path);
  const seen = run("git", ["ls-files", "--others", "--exclude-standard"]).split("\n");
  assert.ok(packed.includes("cluster.yaml") && seen.includes("cluster.yaml"));
  assert.deepEqual(
    [...packed, ...seen].filter((path) => path.startsWith("data")),
    [],
  );
});

test("with the package's own cluster file, the data are in the project too", () => {
  const file = join(modules, "murmurdb", "cluster.yaml");
  // The stored data belong to a cluster of another name, so the check would refuse them.
  rmSync(join(project, "data"), { recursive: true, force: true });
  assert.equal(JSON.parse(npx(["config", "check", file, "--json"])).data, join(project, "data"));
});
