/**
 * The root of the archive, and the marker in it that shows that the volume is mounted.
 *
 * A node cannot tell a new volume from the empty directory beneath a mount point, where its archive would be lost with
 * its host. So no node creates the root or the marker: `murmur archive init` does, and so does what starts a new cluster.
 * Test clusters are also compiled to CommonJS, so this file imports nothing that leads to SQLite.
 */

import { mkdirSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { syncDirectory } from "../../machine/storage/files.js";
import { PRIVATE_DIRECTORY } from "../../machine/system/private-paths.js";

const MARKER = ".murmur-archive";

export function hasMarker(root: string): boolean {
  return statSync(join(root, MARKER), { throwIfNoEntry: false }) !== undefined;
}

/** Returns false if the root has its marker already. */
export function createRoot(root: string): boolean {
  if (hasMarker(root)) return false;
  const firstCreated = mkdirSync(root, { recursive: true, mode: PRIVATE_DIRECTORY });
  writeFileSync(join(root, MARKER), "");
  syncDirectory(root);
  if (firstCreated !== undefined) syncDirectory(dirname(firstCreated));
  return true;
}
