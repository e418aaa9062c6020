/**
 * What a bench must not leave behind even if it is killed, or interrupted twice, and so cannot close anything itself.
 * A cleanup process notices the end of the bench, kills these processes and removes these folders.
 */
import type { ChildProcess } from "node:child_process";
import { CleanupProcess } from "../../src/testing/cleanup.js";

const pids = new Set<number>();
const folders = new Set<string>();
let cleanup: CleanupProcess | undefined;

/** With "group", the child leads a process group, and the whole group is killed. */
export function killAtEnd<Child extends ChildProcess>(child: Child, whom: "process" | "group" = "process"): Child {
  if (child.pid === undefined) return child;
  const pid = whom === "group" ? -child.pid : child.pid;
  pids.add(pid);
  // The system may give the number to another process.
  child.once("exit", () => {
    pids.delete(pid);
    tellCleanup();
  });
  tellCleanup();
  return child;
}

export function removeAtEnd(folder: string): string {
  folders.add(folder);
  tellCleanup();
  return folder;
}

function tellCleanup(): void {
  cleanup ??= new CleanupProcess();
  cleanup.watch([...pids], [...folders]);
}
