/**
 * What a bench must not leave behind even if it is killed, or interrupted twice, and so cannot close anything itself.
 * A cleanup process notices the end of the bench, kills these processes and removes these folders.
 */
import type { ChildProcess } from "node:child_process";
// This entry tells where the file of the cleanup process lies.
import "../../src/testing/start-cluster.js";
import { CleanupProcess } from "../../src/testing/cleanup.js";
import { within } from "../../src/testing/processes.js";

const START_MS_MAX = 60_000;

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

/** Starts the cleanup process, and waits until it listens: what it is told earlier is lost if the bench is killed. */
export async function startCleanup(): Promise<void> {
  cleanup ??= new CleanupProcess();
  await within(START_MS_MAX, cleanup.listening, () => "the cleanup process does not start");
}

function tellCleanup(): void {
  cleanup?.watch([...pids], [...folders]);
}
