/** The builds that benches compare: this one, and the last release or another commit as compiled from git's history. */

import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type * as client from "../../src/client/client.js";
import { packageOf, RELEASES, type Release, reasonToSkip } from "../../test/cluster/upgrade/releases.js";
import { Missing } from "../other-stores/store.js";

export interface Build {
  readonly name: string;
  /** The folder with its package.json. */
  readonly folder: string;
}

export const THIS_BUILD: Build = { name: "this build", folder: join(import.meta.dirname, "../../../") };

/** This build comes first. */
export function builds(): readonly [Build, Build] {
  return [THIS_BUILD, lastRelease()];
}

const LAST_RELEASE = RELEASES.at(-1) as Release;

export function lastRelease(): Build {
  return compiled(LAST_RELEASE);
}

/** The build of a commit, a branch or a tag. A release is named by its version, and any other by its commit. */
export function buildAt(revision: string): Build {
  const words = ["rev-parse", "--verify", "--quiet", "--end-of-options", `${revision}^{commit}`];
  const hash = spawnSync("git", words, { cwd: THIS_BUILD.folder, encoding: "utf8" }).stdout?.trim();
  if (!hash) throw new Missing(`git's history here lacks ${JSON.stringify(revision)}; name a commit of \`git log\``);

  const release = RELEASES.find(({ commit }) => hash.startsWith(commit));
  if (release !== undefined) return compiled(release);
  const commit = hash.slice(0, LAST_RELEASE.commit.length);
  return { ...compiled({ ...LAST_RELEASE, commit }), name: commit };
}

function compiled(release: Release): Build {
  const reason = reasonToSkip(release);
  if (reason !== undefined) throw new Missing(reason);
  const folder = packageOf(release);
  const { version } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8")) as { version: string };
  return { name: version, folder };
}

/** A module of a build, by its path below src/. The caller gives it the type of our own, and uses only what both have. */
export function moduleIn<Module>({ folder }: Pick<Build, "folder">, path: string): Promise<Module> {
  return import(pathToFileURL(join(folder, "dist", "src", path)).href);
}

export async function clientIn(build: Pick<Build, "folder">): Promise<typeof client.MurmurClient> {
  return (await moduleIn<typeof client>(build, "client/client.js")).MurmurClient;
}

/** The builds take turns in going first. */
export function inOrderOf<Item>(round: number, items: readonly Item[]): readonly Item[] {
  return round % 2 === 0 ? items : items.toReversed();
}
