/**
 * Earlier releases, compiled from git's history, to be run beside this one.
 *
 * A release is compiled once, into dist/releases/. It finds our node_modules above that folder, so nothing is installed.
 * A library that this release drops must therefore stay among the devDependencies while an earlier one needs it.
 */
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { basename, join, sep } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";

export interface Release {
  readonly commit: string;
  /** Whether it has buckets with `writes: agreed`. */
  readonly hasAgreement: boolean;
}

/** Each release gets a line here. */
export const RELEASES: readonly Release[] = [
  { commit: "a813caa", hasAgreement: false },
  { commit: "08ecef6", hasAgreement: true },
];

const root = fileURLToPath(new URL("../../../../", import.meta.url));

/** Why the tests of a release cannot run here; undefined: they can. */
export function reasonToSkip({ commit }: Release): string | undefined {
  if (existsSync(folderOf(commit))) return undefined;
  if (spawnSync("git", ["cat-file", "-e", `${commit}^{commit}`], { cwd: root }).status === 0) return undefined;
  return `git's history here lacks ${commit}: use a full clone, or run \`git fetch --unshallow\``;
}

/** The path of a compiled file of a release, outside its cli/. Files move, so it is found by its name alone. */
export function fileOf({ commit }: Release, name: string): string {
  if (!existsSync(folderOf(commit))) compile(commit);
  const dist = join(folderOf(commit), "dist");
  const found = readdirSync(dist, { recursive: true, encoding: "utf8" }).filter(
    (path) => basename(path) === name && !path.includes(`cli${sep}`),
  );
  if (found.length !== 1) throw new Error(`${commit} has ${found.length} files named ${name}, and one is needed`);
  return join(dist, found[0] as string);
}

/** A module of a release. The caller gives it the type of our own, and uses only what both have. */
export function moduleOf<Module>(release: Release, name: string): Promise<Module> {
  return import(pathToFileURL(fileOf(release, name)).href);
}

function folderOf(commit: string): string {
  return join(root, "dist", "releases", commit);
}

/** The folder gets its name last, so that a run that is interrupted leaves nothing that looks complete. */
function compile(commit: string): void {
  const folder = `${folderOf(commit)}.partial`;
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  const paths = ["package.json", "tsconfig.json", "src", "test"];
  const input = execFileSync("git", ["archive", commit, ...paths], { cwd: root, maxBuffer: 2 ** 30 });
  execFileSync("tar", ["-xf", "-"], { cwd: folder, input });
  // Types are not checked: those of our libraries may have changed since.
  const compilerOptions = { noCheck: true, declaration: false };
  const project = { extends: "./tsconfig.json", compilerOptions, include: ["src", "test/**/any-message.ts"] };
  writeFileSync(join(folder, "release.json"), JSON.stringify(project));
  const tsc = join(root, "node_modules", "typescript", "bin", "tsc");
  execFileSync(process.execPath, [tsc, "-p", "release.json"], { cwd: folder, stdio: "inherit" });
  for (const sources of ["src", "test"]) rmSync(join(folder, sources), { recursive: true });
  renameSync(folder, folderOf(commit));
}
