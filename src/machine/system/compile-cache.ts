/**
 * Lets a process of MurmurDB's own keep V8's compiled code for its next start. A user's program must not call this.
 */
import { mkdirSync, statSync } from "node:fs";
import { enableCompileCache } from "node:module";
import { homedir } from "node:os";
import { join } from "node:path";

const WRITABLE_BY_OTHERS = 0o022;

/**
 * The cache holds only for the modules that are loaded after this call, and for the flags that V8 has at this moment.
 * Whoever can write to it can run code as this user, so it does not lie in the shared directory that Node.js would take.
 * If `NODE_COMPILE_CACHE` or `NODE_DISABLE_COMPILE_CACHE` is set, Node.js obeys that instead.
 */
export function enablePrivateCompileCache(): void {
  if (process.env.NODE_COMPILE_CACHE || process.env.NODE_DISABLE_COMPILE_CACHE) return;
  try {
    let directory = homedir();
    for (const name of [".cache", "murmurdb"]) {
      if (!isPrivate(directory)) return;
      directory = join(directory, name);
      mkdirSync(directory, { recursive: true, mode: 0o700 });
    }
    if (isPrivate(directory)) enableCompileCache(directory);
  } catch {
    // The home directory is missing or read-only, as in many containers.
  }
}

/** Windows has no such owners and modes, and protects each user's profile by itself. */
function isPrivate(directory: string): boolean {
  const { uid, mode } = statSync(directory);
  return process.geteuid === undefined || (uid === process.geteuid() && (mode & WRITABLE_BY_OTHERS) === 0);
}
