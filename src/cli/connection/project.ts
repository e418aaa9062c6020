/**
 * The project that a command runs in: its root, its name and its cluster.yaml. A
 * project without a cluster.yaml has a default cluster, with its data in the project.
 *
 * The root is the nearest folder with a package.json (in a workspace, the folder of the
 * whole workspace), else the root of the git repository, else the current folder. The
 * cluster.yaml may lie in any folder from the current one up to the root of the repository.
 */
import { existsSync, lstatSync, readFileSync, realpathSync, statSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { basename, dirname, join } from "node:path";
import { stringify } from "yaml";
import { homeOf } from "../../cluster-file/data-home.js";
import { type ClusterConfig, EXACT_BUCKET } from "../../core/config/cluster.js";
import { failure } from "../exit.js";
import { shellWord } from "../output/terminal.js";

const CLUSTER_FILE = "cluster.yaml";

interface Project {
  readonly root: string;
  /** The name of the project, changed so that it is a valid name of a cluster. */
  readonly name: string;
  /** The path of the project's cluster.yaml, if it has one. */
  readonly file: string | undefined;
}

const NAME_CHARACTERS_MAX = 64;
/** The name of a cluster in a folder whose name has no character that is valid in it. */
const NAMELESS = "murmur";

export function projectAt(folder: string): Project {
  const start = homeOf(folder);
  const above = foldersFrom(start);
  const repository = above.findIndex((each) => existsSync(join(each, ".git")));
  const within = repository < 0 ? above : above.slice(0, repository + 1);
  const packages = within.filter((each) => existsSync(join(each, "package.json")));
  const root = packages.find(isWorkspace) ?? packages[0] ?? (repository < 0 ? start : (within.at(-1) as string));
  const searched = repository < 0 ? within.slice(0, within.indexOf(root) + 1) : within;
  const file = searched.map((each) => join(each, CLUSTER_FILE)).find(isThere);
  return { root, name: clusterNameOf(root), file };
}

/** `start` and the folders above it. The home folder ends the search: a package.json often lies there by accident. */
function foldersFrom(start: string): string[] {
  const folders = [start];
  for (let next = dirname(start); next !== folders.at(-1) && next !== homedir(); next = dirname(next))
    folders.push(next);
  return folders;
}

function isWorkspace(folder: string): boolean {
  return manifestOf(folder).workspaces !== undefined || existsSync(join(folder, "pnpm-workspace.yaml"));
}

/** A broken link counts as a file: without it the command would silently use the default cluster. */
function isThere(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false }) !== undefined;
}

/** The name of a project's default cluster. The package `@acme/shop` has the cluster `acme-shop`. */
function clusterNameOf(root: string): string {
  const { name } = manifestOf(root);
  return [name, basename(root)].map(legalName).find((each) => each !== "") ?? NAMELESS;
}

function legalName(name: unknown): string {
  if (typeof name !== "string") return "";
  const legal = name.replace(/[^A-Za-z0-9_.-]+/g, "-").replace(/^[-.]+|[-.]+$/g, "");
  return legal.slice(0, NAME_CHARACTERS_MAX);
}

function manifestOf(folder: string): { readonly name?: unknown; readonly workspaces?: unknown } {
  try {
    return JSON.parse(readFileSync(join(folder, "package.json"), "utf8")) ?? {};
  } catch {
    return {};
  }
}

const PACKAGE = join(import.meta.dirname, "../../../../");

/** Keeps the data folder out of git and of npm packages: both read a `.gitignore` in each folder. */
export function ignoreDataInGit(folder: string): void {
  try {
    writeFileSync(join(folder, ".gitignore"), "*\n", { flag: "wx" });
  } catch {
    // The file exists, or the disk is full. The node does not need it.
  }
}

/**
 * Fails when data of release 0.1.0 lie below node_modules, where that release kept the data of the package's own
 * cluster.yaml: the cluster would start empty, and the next install would delete them. `path` and `data` are the
 * cluster file and the data folder of the cluster that starts.
 */
export function expectNoDataInPackage(path: string | undefined, data: string): void {
  const folder = realpathSync(path === undefined ? PACKAGE : dirname(path));
  const home = homeOf(folder);
  const oldData = join(folder, "data");
  if (home === folder || data === oldData || !existsSync(oldData)) return;
  const from = shellWord(oldData);
  const to = shellWord(home);
  const keep = `mv ${from} ${to} && cp ${shellWord(join(folder, CLUSTER_FILE))} ${to}`;
  const sentence = `${oldData} holds data of an earlier release, and the next install deletes them`;
  throw failure(`${sentence}. To keep them: ${keep}. To start without them: mv ${from} ${shellWord(`${oldData}.old`)}`);
}

/** The cluster.yaml of the package, which is the pattern for that of a project. */
const PATTERN = new URL("../../../../cluster.yaml", import.meta.url);

/**
 * The cluster.yaml of a project that has none: the package's own, with the project's name. It describes the default
 * cluster, and `murmur init` writes it, so both are the same cluster with the same data.
 */
export function defaultFile({ root, name }: Project): { readonly path: string; readonly text: string } {
  const text = readFileSync(PATTERN, "utf8").replace(/^cluster: \S+ */m, (line) => {
    // A project may be called `true` or `1e3`.
    return `cluster: ${stringify(name).trim()} `.padEnd(line.length);
  });
  return { path: join(root, CLUSTER_FILE), text };
}

/** Whether a cluster file is the package's own, as that of a clone is. Without a path, the default cluster uses it. */
export function isPackageFile(path: string | undefined): boolean {
  try {
    return path === undefined || (statSync(path).isFile() && readFileSync(path).equals(readFileSync(PATTERN)));
  } catch {
    // Whoever loads the file says what is wrong with it.
    return false;
  }
}

/** The settings without exact keys, if they are those of the package's file and the cluster's keys are merged. */
export function mergedIf(config: ClusterConfig, path: string | undefined, isMerged: () => boolean): ClusterConfig {
  if (!isPackageFile(path) || !config.redis?.isExact || !isMerged()) return config;
  const buckets = new Map([...config.buckets].filter(([name]) => name !== EXACT_BUCKET));
  const { isExact: _isExact, ...redis } = config.redis;
  return { ...config, buckets, redis };
}
