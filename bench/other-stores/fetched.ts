/**
 * What only the comparisons with other stores need, and only if that store is installed: the files of Cassandra, and the clients of the
 * other stores. It is fetched at the first run, and kept in the user's cache folder.
 */
import { existsSync, mkdirSync, mkdtempSync, renameSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { closingAfter } from "../shared/closing.js";
import { removeAtEnd } from "../shared/leftovers.js";
import { ProgramFolder } from "../shared/programs.js";
import { Missing } from "./store.js";

const CACHE = join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "murmurdb-bench");

/** Maven names each file that it has fetched: some hundreds. */
const FILES_PER_REPORT = 50;

/** The folder `name` of the cache. If there is none, the command has to fill it: completely, or it does not stay. */
export async function fetched(
  name: string,
  say: (text: string) => void,
  command: string,
  argvFor: (folder: string) => readonly string[],
): Promise<string> {
  const folder = join(CACHE, name);
  if (existsSync(folder)) return folder;
  say(`fetching ${name} with ${command} into ${CACHE}`);
  mkdirSync(CACHE, { recursive: true });
  return closingAfter(async (keep) => {
    const unfinished = keep(new ProgramFolder(removeAtEnd(mkdtempSync(`${folder}-`))));
    let files = 0;
    const onLine = (line: string) => {
      if (line.includes("Downloaded from") && ++files % FILES_PER_REPORT === 0) say(`${files} files are there`);
    };
    const program = unfinished.run(command, argvFor(unfinished.path), onLine);
    const code = await program.ended;
    if (code === null) throw new Error(`${command} was stopped`);
    if (code !== 0) throw new Missing(`${command} could not fetch ${name}: ${errorIn(program.lastLines)}`);
    renameSync(unfinished.path, folder);
    return folder;
  });
}

function errorIn(lines: string): string {
  const all = lines.split("\n");
  return all.find((line) => /error/i.test(line)) ?? all.at(-1) ?? "";
}

/** A folder with this npm package. */
export function fetchedPackage(name: string, version: string, say: (text: string) => void): Promise<string> {
  const flags = ["--no-save", "--ignore-scripts", "--no-audit", "--no-fund"];
  return fetched(`${name}-${version}`, say, "npm", (folder) => [
    ...["install", ...flags, "--prefix", folder],
    `${name}@${version}`,
  ]);
}
