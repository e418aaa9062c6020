/**
 * Files that only this node's user may read: keys, secrets and tokens. They are read again when they change, so that an
 * operator can replace them without a restart.
 */
import { readFileSync, type Stats, statSync } from "node:fs";
import type { Cancel, Clock, Log } from "../../core/ports.js";

const OTHERS_CAN_READ = 0o004;
const GROUP_CAN_READ = 0o040;
/** Changes are found by polling, because file events are lost on network drives and in containers. */
const POLL_MS = 5_000;
/** A file that is still missing after this time is not just being replaced. */
const POLL_AGAIN_MS = 1_000;

/**
 * Says why a file is not secret enough, or returns undefined if it is. A file of root may be readable for the node's
 * group.
 */
export function permissionProblem(
  path: string,
  { mode, uid }: Pick<Stats, "mode" | "uid"> = statSync(path),
): string | undefined {
  if (process.platform === "win32") return undefined;
  const isExposed = (mode & OTHERS_CAN_READ) !== 0 || ((mode & GROUP_CAN_READ) !== 0 && uid !== 0);
  return isExposed ? `other users can read ${path}; run \`chmod 600 ${path}\`` : undefined;
}

/** The content of a secret file. Throws an error with the remedy. */
export function readSecret(path: string): Buffer {
  const refusal = permissionProblem(path);
  if (refusal !== undefined) throw new Error(refusal);
  return readFileSync(path);
}

/**
 * Calls `onChanged` after one of the files was replaced or written. A file may be missing for a moment while it is
 * replaced. One that stays away gets one warning in `log`, because the next start of the node would fail.
 */
export function watchFiles(clock: Clock, paths: readonly string[], onChanged: () => void, log?: Log): Cancel {
  const look = () => paths.map(versionOf);
  let known = look();
  let missedPolls = 0;
  const next = () => {
    const found = look();
    const isChanged = found.some((version, index) => version !== undefined && version !== known[index]);
    known = found.map((version, index) => version ?? known[index]);
    const missing = paths.filter((_path, index) => found[index] === undefined);
    missedPolls = missing.length === 0 ? 0 : missedPolls + 1;
    cancel = clock.after(missedPolls === 1 ? POLL_AGAIN_MS : POLL_MS, next);
    if (missedPolls === 2) {
      const effect = "the node goes on with what it has read, but cannot start again";
      log?.warn(`missing: ${missing.join(", ")}; ${effect}: copy the files back`);
    }
    if (isChanged) onChanged();
  };
  let cancel = clock.after(POLL_MS, next);
  return () => cancel();
}

function versionOf(path: string): string | undefined {
  try {
    const { mtimeMs, ctimeMs, size, ino } = statSync(path);
    return [mtimeMs, ctimeMs, size, ino].join(" ");
  } catch {
    return undefined;
  }
}
