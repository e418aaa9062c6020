/**
 * Shares the file descriptors of this process between clients and the node itself.
 */
import { readFileSync } from "node:fs";

/**
 * The file descriptors that are kept from clients, for the store and its threads, for peers, and for modules loaded
 * later.
 */
const RESERVED_FILES = 256;
/** If the process may open only few files, this share of them is reserved. */
const RESERVED_SHARE = 0.5;

/** The limit of the process, for messages. */
export const OPEN_FILES_LIMIT = "the limit on open files (ulimit -n, or LimitNOFILE under systemd)";

/**
 * How many client connections fit into the file descriptors of this process, at most `connectionsMax`.
 *
 * If clients could take all descriptors, idle connections would cut the node off from its cluster: it could neither
 * dial a peer nor run a checkpoint. `limits` is the text of /proc/self/limits; empty on other systems.
 */
export function connectionsWithin(connectionsMax: number, limits: string = ownLimits()): number {
  const [, text] = /^Max open files +(\d+)/m.exec(limits) ?? [];
  if (text === undefined) return connectionsMax;
  const files = Number(text);
  return Math.min(connectionsMax, files - Math.min(RESERVED_FILES, Math.floor(files * RESERVED_SHARE)));
}

function ownLimits(): string {
  try {
    return readFileSync("/proc/self/limits", "utf8");
  } catch {
    return "";
  }
}
