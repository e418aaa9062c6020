/** The options of a test that needs what Windows lacks or forbids: modes of files, symbolic links, or `sh`. */
import type { TestOptions } from "node:test";

export const POSIX: TestOptions = { skip: process.platform === "win32" && "not on Windows" };
