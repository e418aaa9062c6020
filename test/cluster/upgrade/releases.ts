/**
 * Earlier releases, compiled from git's history, to be run beside this one.
 *
 * A release is compiled once, into dist/releases/. It finds our node_modules above that folder, so nothing is installed.
 * A library that this release drops must therefore stay among the devDependencies while an earlier one needs it.
 */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { basename, join, sep } from "node:path";
import { pathToFileURL } from "node:url";
import type * as clusterFile from "../../../src/cluster-file/cluster-file.js";
import type { Launch } from "../../../src/testing/test-node.js";

export interface Release {
  readonly commit: string;
  /** Whether it has buckets with `writes: agreed`. */
  readonly hasAgreement: boolean;
  /** Whether it has the cluster log, the dashboard and stores of format 3. */
  readonly hasLog: boolean;
  /** Whether it has transactions, feeds and indexes, and starts no thread from the files of another release. */
  readonly hasTransactions: boolean;
  /** Whether its client has sessions. */
  readonly hasSessions?: true;
  /** Whether its counters, sets and maps expire, and it has `touch`. */
  readonly hasExpiry?: true;
}

/** Each release gets a line here. */
export const RELEASES: readonly Release[] = [
  { commit: "a813caa", hasAgreement: false, hasLog: false, hasTransactions: false },
  { commit: "08ecef6", hasAgreement: true, hasLog: false, hasTransactions: false },
  { commit: "c0f2a781", hasAgreement: true, hasLog: true, hasTransactions: false },
  { commit: "3466d746", hasAgreement: true, hasLog: true, hasTransactions: true },
  { commit: "0c7edef3", hasAgreement: true, hasLog: true, hasTransactions: true },
  { commit: "7ec91094", hasAgreement: true, hasLog: true, hasTransactions: true, hasSessions: true },
  { commit: "ba4bcde2", hasAgreement: true, hasLog: true, hasTransactions: true, hasSessions: true },
  { commit: "ec7d7813", hasAgreement: true, hasLog: true, hasTransactions: true, hasSessions: true },
  { commit: "71799e79", hasAgreement: true, hasLog: true, hasTransactions: true, hasSessions: true },
  { commit: "0204d292", hasAgreement: true, hasLog: true, hasTransactions: true, hasSessions: true },
  { commit: "323300c2", hasAgreement: true, hasLog: true, hasTransactions: true, hasSessions: true },
  { commit: "de1328bc", hasAgreement: true, hasLog: true, hasTransactions: true, hasSessions: true },
  { commit: "f10ffc67", hasAgreement: true, hasLog: true, hasTransactions: true, hasSessions: true, hasExpiry: true },
];

/** These folders have files with the same names as those that tests look for. */
const NAMESAKES = ["cli", "load", "redis", "sim", "web"];

/** The one file of a release's tests that is compiled too. It draws the messages of that release. */
const ANY_MESSAGE = "test/**/any-message.ts";

/** The torture's list of all features of a release. It imports only types, so Node.js runs it as it is. */
const COVERAGE = "test/cluster/torture/product/coverage.ts";

const root = join(import.meta.dirname, "../../../..");

/** Why the tests of a release cannot run here; undefined: they can. */
export function reasonToSkip({ commit }: Release): string | undefined {
  const reason = lackOfHistory(commit);
  if (process.env.MURMUR_REQUIRE_ALL === "1") assert.equal(reason, undefined);
  return reason;
}

function lackOfHistory(commit: string): string | undefined {
  if (existsSync(folderOf(commit))) return undefined;
  if (spawnSync("git", ["cat-file", "-e", `${commit}^{commit}`], { cwd: root }).status === 0) return undefined;
  return `git's history here lacks ${commit}: use a full clone, or run \`git fetch --unshallow\``;
}

/** The folder with the package.json and the dist/ of a release. */
export function packageOf({ commit }: Release): string {
  if (!existsSync(folderOf(commit))) compile(commit);
  return folderOf(commit);
}

/** The path of a compiled file of a release. Files move, so it is found by its name alone, outside of `NAMESAKES`. */
export function fileOf(release: Release, name: string): string {
  const { commit } = release;
  const dist = join(packageOf(release), "dist");
  const found = readdirSync(dist, { recursive: true, encoding: "utf8" }).filter(
    (path) => basename(path) === name && !path.split(sep).some((folder) => NAMESAKES.includes(folder)),
  );
  if (found.length !== 1) throw new Error(`${commit} has ${found.length} files named ${name}, and one is needed`);
  return join(dist, found[0] as string);
}

/** A module of a release. The caller gives it the type of our own, and uses only what both have. */
export function moduleOf<Module>(release: Release, name: string): Promise<Module> {
  return import(pathToFileURL(fileOf(release, name)).href);
}

/** How a node of a test cluster starts as this release, with the cluster file as it is now. */
export async function launchOf(release: Release, file: string): Promise<Launch> {
  const { loadClusterFile } = await moduleOf<typeof clusterFile>(release, "cluster-file.js");
  const config = loadClusterFile(file);
  assert.ok(!Array.isArray(config), `${release.commit} refuses the cluster file: ${JSON.stringify(config)}`);
  return { processFile: fileOf(release, "node-process.js"), config };
}

function folderOf(commit: string): string {
  return join(root, "dist", "releases", commit);
}

/** The folder gets its name last, so that a run that is interrupted leaves nothing that looks complete. */
function compile(commit: string): void {
  const folder = `${folderOf(commit)}.partial-${process.pid}`;
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  const paths = ["package.json", "tsconfig.json", "src", "test"];
  const input = execFileSync("git", ["archive", commit, ...paths], { cwd: root, maxBuffer: 2 ** 30 });
  execFileSync("tar", ["-xf", "-"], { cwd: folder, input });
  // Version 5 of fast-check has no default export.
  for (const file of globSync(join(folder, ANY_MESSAGE)))
    writeFileSync(file, readFileSync(file, "utf8").replace("import fc from", "import * as fc from"));
  // Types are not checked: those of our libraries may have changed since.
  const compilerOptions = { noCheck: true, declaration: false };
  const include = ["src", ANY_MESSAGE];
  const project = { extends: "./tsconfig.json", compilerOptions, include, exclude: [] };
  writeFileSync(join(folder, "release.json"), JSON.stringify(project));
  const tsc = join(root, "node_modules", "typescript", "bin", "tsc");
  execFileSync(process.execPath, [tsc, "-p", "release.json"], { cwd: folder, stdio: "inherit" });
  const web = join(folder, "src", "web");
  const filter = (file: string) => !file.endsWith(".ts");
  if (existsSync(web)) cpSync(web, join(folder, "dist", "src", "web"), { recursive: true, filter });
  if (existsSync(join(folder, COVERAGE))) cpSync(join(folder, COVERAGE), join(folder, "dist", basename(COVERAGE)));
  for (const sources of ["src", "test"]) rmSync(join(folder, sources), { recursive: true });
  // Another process may have compiled the same release meanwhile.
  if (existsSync(folderOf(commit))) rmSync(folder, { recursive: true });
  else renameSync(folder, folderOf(commit));
}
