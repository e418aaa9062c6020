/** The cluster of a command without `--config`: that of the project's cluster.yaml, or the project's default cluster. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, realpathSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { defaultFile, expectNoDataInPackage, projectAt } from "../../src/cli/connection/project.js";
import { shellWord } from "../../src/cli/output/terminal.js";
import { parseClusterFile } from "../../src/cluster-file/cluster-file.js";
import type { ClusterConfig } from "../../src/core/config/cluster.js";
import { POSIX } from "../posix.js";
import { murmurIn, temporaryFolder } from "./harness.js";

/** The search for a project ends below the home folder, so other files on this machine do not matter. */
const home = realpathSync(temporaryFolder());
const HOME = process.platform === "win32" ? "USERPROFILE" : "HOME";
process.env[HOME] = home;
let folders = 0;

/** Makes a folder with these files: paths and their texts. A path that ends in a slash is a folder. */
function folderOf(files: Readonly<Record<string, string>>): string {
  const root = join(home, String(folders++));
  mkdirSync(root);
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(join(root, path.endsWith("/") ? path : dirname(path)), { recursive: true });
    if (!path.endsWith("/")) writeFileSync(join(root, path), text);
  }
  return root;
}

/** The text of a package.json. */
const manifest = (name: unknown, more: object = {}) => JSON.stringify({ name, ...more });

test("the project is the whole workspace, else the nearest package, else the repository, else the folder", () => {
  const cases: [files: Record<string, string>, from: string, root: string, file?: string][] = [
    [{ "package.json": manifest("a"), "src/deep/": "" }, "src/deep", ""],
    [{ "package.json": manifest("a"), "node_modules/murmurdb/cluster.yaml": "" }, "node_modules/murmurdb", ""],
    [{ "package.json": manifest("a"), "cluster.yaml": "", "src/": "" }, "src", "", "cluster.yaml"],
    [{ "package.json": manifest("a"), "cluster.yaml": "", "src/cluster.yaml": "" }, "src", "", "src/cluster.yaml"],
    [{ "package.json": manifest("a", { workspaces: ["p/*"] }), "p/b/package.json": manifest("b") }, "p/b", ""],
    [{ "package.json": manifest("a"), "pnpm-workspace.yaml": "", "b/package.json": manifest("b") }, "b", ""],
    [{ "package.json": manifest("a"), "cluster.yaml": "", "b/package.json": manifest("b") }, "b", "b"],
    [{ ".git/": "", "cluster.yaml": "", "b/package.json": manifest("b") }, "b", "b", "cluster.yaml"],
    [{ "cluster.yaml": "", "b/.git/": "", "b/src/": "" }, "b/src", "b"],
    [{ "cluster.yaml": "", "b/": "" }, "b", "b"],
  ];
  for (const [files, from, root, file] of cases) {
    const folder = folderOf(files);
    const found = projectAt(join(folder, from));
    const expected = [join(folder, root), file && join(folder, file)];
    assert.deepEqual([found.root, found.file], expected, `${Object.keys(files)} from ${from}`);
  }
});

test("a package.json in the home folder does not make a project of the home folder", () => {
  const strayed = folderOf({ "package.json": manifest("stray"), "cluster.yaml": "", "work/": "" });
  process.env[HOME] = strayed;
  try {
    const work = join(strayed, "work");
    assert.deepEqual(projectAt(work), { root: work, name: "work", file: undefined });
    assert.equal(projectAt(strayed).file, join(strayed, "cluster.yaml"));
  } finally {
    process.env[HOME] = home;
  }
});

test("a broken link is the project's cluster file: the default cluster is not used instead", POSIX, () => {
  const folder = folderOf({ "package.json": manifest("a") });
  symlinkSync(join(folder, "gone.yaml"), join(folder, "cluster.yaml"));
  assert.equal(projectAt(folder).file, join(folder, "cluster.yaml"));
});

test("the default cluster has a valid name made of the project's, and its data in the project", () => {
  const names: [written: unknown, cluster: string][] = [
    ["shop", "shop"],
    ["@acme/shop", "acme-shop"],
    ["true", "true"],
    ["1e3", "1e3"],
    ["0x10", "0x10"],
    ["~x", "x"],
    ["$&", "the-folder"],
    ["..", "the-folder"],
    [undefined, "the-folder"],
    [17, "the-folder"],
    ["größe", "gr-e"],
    ["x".repeat(214), "x".repeat(64)],
  ];
  for (const [written, cluster] of names) {
    const root = join(folderOf({ "the folder/package.json": manifest(written) }), "the folder");
    const { path, text } = defaultFile(projectAt(root));
    const config = parseClusterFile(text, path) as ClusterConfig;
    assert.deepEqual([config.cluster, config.data], [cluster, join(root, "data")], String(written));
    assert.equal(config.nodes.length, 5);
  }
  const broken = folderOf({ "ж/package.json": "{" });
  assert.equal(projectAt(join(broken, "ж")).name, "murmur");
});

test("init writes the file of the default cluster only once, and every folder of the project finds it", async () => {
  const folder = folderOf({ "package.json": manifest("true"), "src/": "" });
  const run = (...words: string[]) => murmurIn(join(folder, "src"), words);
  const check = async () => JSON.parse((await run("config", "check", "--json")).stdout);
  const { file: none, ...before } = await check();
  assert.deepEqual([none, before.cluster, before.data], [undefined, "true", join(folder, "data")]);
  const path = join(folder, "cluster.yaml");
  const written = await run("init", "--json");
  assert.deepEqual(JSON.parse(written.stdout), { file: path, cluster: "true", data: join(folder, "data") });
  assert.deepEqual(await check(), { file: join("..", "cluster.yaml"), ...before });
  const text = readFileSync(path, "utf8");
  const again = await run("init");
  assert.deepEqual([again.code, readFileSync(path, "utf8")], [2, text]);
  assert.match(again.stderr, /there is a cluster file already: \.\.[/\\]+cluster\.yaml/);
});

test("data lie below node_modules only if the cluster file says so", POSIX, () => {
  const folder = folderOf({ "node_modules/murmurdb/": "", "linked/": "" });
  const installed = join(folder, "node_modules", "murmurdb");
  symlinkSync(join(folder, "linked"), join(folder, "node_modules", "link"));
  const nodes = "nodes: [{ id: n1, host: 127.0.0.1, http: 8101, peer: 9101 }]";
  const dataOf = (path: string, line = "") =>
    (parseClusterFile(`cluster: a\n${line}${nodes}\n`, join(path, "cluster.yaml")) as ClusterConfig).data;
  assert.equal(dataOf(installed), join(folder, "data"));
  assert.equal(dataOf(installed, "data: ./data\n"), join(installed, "data"));
  assert.equal(dataOf(folder), join(folder, "data"));
  assert.equal(dataOf(join(folder, "node_modules", "link")), join(folder, "node_modules", "link", "data"));
});

test("data of an earlier release below node_modules stop the start", () => {
  const folder = folderOf({ "node_modules/murmurdb/data/n1/store.db": "" });
  const installed = join(folder, "node_modules", "murmurdb");
  const file = join(installed, "cluster.yaml");
  const [data, to] = [join(installed, "data"), folder].map(shellWord);
  const keep = `mv ${data} ${to} && cp ${shellWord(file)} ${to}`;
  assert.throws(
    () => expectNoDataInPackage(file, join(folder, "data")),
    ({ message }: Error) => message.includes(keep),
  );
  expectNoDataInPackage(file, join(installed, "data"));
  expectNoDataInPackage(join(folder, "cluster.yaml"), join(folder, "data"));
});
