/**
 * The commands that bring the files of a Redis server to a node. Redis alone reads all their versions, and it can write
 * their keys as ordinary commands.
 *
 * Up to Redis 6 an AOF is one file, which may begin with a snapshot. Since Redis 7 it is a folder with a base,
 * increments, and a manifest that lists them.
 */
import { readdirSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { type CommandFailure, usage } from "../../exit.js";
import { shellWord } from "../../output/terminal.js";
import { type Input, indented, wordOf } from "./commands.js";

export const PART_OF_AOF = "only a part of Redis' AOF";
export const WHOLE_AOF = "name the folder with all its parts and their manifest, usually appendonlydir";

const DEFAULT_NAME = "appendonly.aof";
const MANIFEST = ".manifest";
const NAME_OF_PART = /\.\d+\.(base\.rdb|base\.aof|incr\.aof)(\.gz)?$/;

/** A snapshot is loaded as an AOF too, because Redis would otherwise ignore any commands behind it. */
export function replayingFile(input: Input): string {
  const copy = input.isGzipped ? `gzip -dc ${wordOf(input)} >` : `cp ${wordOf(input)}`;
  return replaying(`${copy} spare/${DEFAULT_NAME}`, DEFAULT_NAME);
}

/** Nothing in a file of commands shows whether it is a whole AOF or an increment. */
export function replayingCommands(input: Input): string {
  return `if Redis 7 or later has written it, ${WHOLE_AOF}. Otherwise ${replayingFile(input)}`;
}

/** Refuses the folder of an AOF, or the server's folder around it. */
export function aofFolderRefusal(path: string): CommandFailure | undefined {
  const [manifest, another] = [path, join(path, "appendonlydir")].flatMap(manifestsIn);
  if (manifest === undefined) return undefined;
  if (another !== undefined) return usage(`${path} has several AOFs of Redis; name one, such as ${manifest}`);
  return usage(`${path} is a folder with Redis' AOF; ${replayingFolder(manifest)}`);
}

/** Refuses a file in the folder of an AOF. The name decides, because an increment may be empty. */
export function aofPartRefusal(path: string): CommandFailure | undefined {
  // A base that was taken over from Redis 6 keeps the name of the whole AOF.
  const manifest = path.endsWith(MANIFEST) ? path : path.replace(NAME_OF_PART, "") + MANIFEST;
  if (isManifest(manifest)) return usage(`${path} is ${PART_OF_AOF}; for the whole, ${replayingFolder(manifest)}`);
  return NAME_OF_PART.test(path) ? usage(`${path} is ${PART_OF_AOF}; ${WHOLE_AOF}`) : undefined;
}

function manifestsIn(folder: string): string[] {
  try {
    const names = readdirSync(folder).filter((name) => name.endsWith(MANIFEST));
    return names.map((name) => join(folder, name)).filter(isManifest);
  } catch {
    return [];
  }
}

function isManifest(path: string): boolean {
  try {
    return /^file .+ seq \d+ type [bhi]\b/.test(readFileSync(path, "latin1"));
  } catch {
    return false;
  }
}

function replayingFolder(manifest: string): string {
  const name = basename(manifest, MANIFEST);
  return replaying(`cp ${wordOf({ path: join(dirname(manifest), name) })}* spare/aof`, name);
}

/**
 * The spare Redis has no port, so that no command can reach a Redis that is in use. Redis 6 would ignore the folder,
 * and `--appenddirname` keeps it from starting. The brackets let a failure end the commands, but not the user's shell.
 */
function replaying(copy: string, name: string): string {
  const ownName = name === DEFAULT_NAME ? "" : ` --appendfilename ${shellWord(name)}`;
  const commands = indented(
    "( set -e",
    "mkdir spare spare/aof",
    copy,
    "redis-server --dir spare --port 0 --unixsocket socket --loglevel warning \\",
    `  --appendonly yes --appenddirname aof${ownName} --aof-use-rdb-preamble no &`,
    "until redis-cli -s spare/socket BGREWRITEAOF 2>&1 | grep started; do kill -0 $!; sleep 1; done",
    "while redis-cli -s spare/socket INFO | tee spare/info | grep aof_rewrite_in_progress:1",
    "do sleep 1; done",
    "redis-cli -s spare/socket SHUTDOWN NOSAVE",
    "grep aof_last_bgrewrite_status:ok spare/info",
    "cat spare/aof/*.base.aof | redis-cli -p NODE_PORT --pipe )",
  );
  const server =
    "The spare server must be at least as new as the one that wrote the data, and Valkey if that was Valkey.";
  return `let a spare Redis 7 or later write its keys as commands, and send those to a node:${commands}\n${server}`;
}
