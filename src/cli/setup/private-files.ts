/**
 * Keeps keys and tokens from other users of the machine, and out of git.
 */
import { appendFileSync, existsSync, fchmodSync, fstatSync, mkdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { invocation } from "../invocation.js";
import { say } from "../output/terminal.js";

/** Called before a token or an export is printed, because the shell makes the file of `> FILE` readable for all. */
export function keepOutputPrivate(): void {
  const { fd } = invocation().stdout as { readonly fd?: number };
  if (fd === undefined) return;
  try {
    const output = fstatSync(fd);
    // A file with content is a log, or something else that others may need to read.
    if (output.isFile() && output.size === 0) fchmodSync(fd, output.mode & 0o700);
  } catch {
    // The file belongs to another user, or its file system has no modes.
  }
}

/** The line of a .gitignore for one file of its folder. */
export function ignoreLineOf(file: string): string {
  return `/${basename(file).replace(/[\\*?[ ]/g, "\\$&")}`;
}

/** Adds the lines that are missing to the .gitignore of a folder. */
export function ignoreInGit(folder: string, lines: readonly string[]): void {
  const file = join(folder, ".gitignore");
  try {
    const text = existsSync(file) ? readFileSync(file, "utf8") : "";
    const present = text.split(/\r?\n/);
    const missing = present.includes("*") ? [] : lines.filter((line) => !present.includes(line));
    if (missing.length === 0) return;
    mkdirSync(folder, { recursive: true });
    appendFileSync(file, `${text === "" || text.endsWith("\n") ? "" : "\n"}${missing.join("\n")}\n`);
  } catch (error) {
    say(`warning: keep ${lines.join(", ")} out of git yourself: ${(error as Error).message}`);
  }
}
