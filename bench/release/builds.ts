/** The two builds that benches compare: this one, and the last release as compiled from git's history. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import type * as client from "../../src/client/client.js";
import { packageOf, RELEASES, type Release, reasonToSkip } from "../../test/cluster/upgrade/releases.js";
import { Missing } from "../other-stores/store.js";

export interface Build {
  readonly name: string;
  /** The folder with its package.json. */
  readonly folder: string;
}

export const THIS_BUILD: Build = { name: "this build", folder: fileURLToPath(new URL("../../../", import.meta.url)) };

/** This build comes first. */
export function builds(): readonly [Build, Build] {
  return [THIS_BUILD, lastRelease()];
}

export function lastRelease(): Build {
  const release = RELEASES.at(-1) as Release;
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
