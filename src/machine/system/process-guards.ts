/**
 * Changes two defaults of Node.js for a process of MurmurDB's own. A node inside a user's program must not import this.
 */
import { closeSync, fstatSync, openSync } from "node:fs";
import { devNull } from "node:os";
import { isatty } from "node:tty";

const STANDARD_DESCRIPTORS = [0, 1, 2];

// Without a listener, this signal opens a debugger, through which every local user can run code in the process.
process.on("SIGUSR1", () => {});

if (process.platform !== "win32") process.on("exit", replaceLostTerminals);

/**
 * At its exit, Node.js restores the settings of its terminals, and crashes if one has been closed meanwhile
 * (nodejs/node, issue 51519). It skips descriptors that lead to another file now. A terminal that is still there stays
 * open, because it needs its settings back, and the text of an uncaught error is printed after this.
 */
function replaceLostTerminals(): void {
  for (const descriptor of STANDARD_DESCRIPTORS) {
    try {
      if (!fstatSync(descriptor).isCharacterDevice() || isatty(descriptor)) continue;
      closeSync(descriptor);
      // This takes the same number. `process.execve`, which ends a hung process 1, fails if one of the three is closed.
      openSync(devNull, "r+");
    } catch {
      // The descriptor is closed already.
    }
  }
}
