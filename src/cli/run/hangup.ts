/**
 * What SIGHUP means to a process that runs nodes. A terminal sends it when it is closed. But a service gets it from a
 * logout, from logrotate or from a hook that renews certificates, and must go on. Node.js forgets at its start that
 * `nohup` has told it to ignore the signal, so the standard streams have to show which of the two it is.
 */

import { fstatSync } from "node:fs";
import { isatty } from "node:tty";

/** Whether `murmur node` writes to a terminal. Windows sends the signal only for a console that is being closed. */
export function endsNode(): boolean {
  return process.platform === "win32" || isatty(1) || isatty(2);
}

/**
 * Whether `murmur up` may belong to a terminal, perhaps through a program that reads its output. Its nodes would hold
 * their ports unseen, so they go on only if all output goes to files, as under `nohup`.
 */
export function endsCluster(): boolean {
  const isRead = (descriptor: number) => fstatSync(descriptor).isFIFO() || fstatSync(descriptor).isSocket();
  return endsNode() || isatty(0) || isRead(1) || isRead(2);
}
