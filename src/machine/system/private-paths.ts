/**
 * Keeps stored data from the other users of the machine, who would otherwise need no token to read them.
 */
import { chmodSync, statSync } from "node:fs";

export const PRIVATE_DIRECTORY = 0o700;
export const PRIVATE_FILE = 0o600;

const OTHERS = 0o007;
/** This bit marks a directory that many users share, such as /tmp. */
const STICKY = 0o1000;

/**
 * Takes all rights on an existing directory from "others". Its group keeps its rights, because an operator or
 * Kubernetes may have given them on purpose. Returns a warning if the directory stays open.
 */
export function closeToOthers(directory: string): string | undefined {
  if (process.platform === "win32") return undefined;
  const isOpen = () => (statSync(directory).mode & OTHERS) !== 0;
  if (!isOpen()) return undefined;

  const { mode } = statSync(directory);
  const leak = `other users of this machine can read the data in ${directory}`;
  if ((mode & STICKY) !== 0) return `${leak}, which is a shared directory; move the data into a directory of their own`;
  try {
    chmodSync(directory, mode & ~OTHERS);
  } catch {
    // The directory belongs to another user. Some file systems ignore modes without an error, so the result counts.
  }
  return isOpen()
    ? `${leak}; run \`chmod o-rwx ${directory}\` as its owner, or mount it with a private mode`
    : undefined;
}
