/**
 * The file with the lines that were typed in earlier shells. Only its owner can read it, and it gets no secrets.
 */
import { appendFileSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { say } from "../output/terminal.js";

export const HISTORY_LINES_MAX = 1000;
const LINE_LENGTH_MAX = 4096;
/** An access token, the ways in which people try to give one, and a URL with a password. */
const SECRET = /murmur_[\w-]{20}|MURMUR_TOKEN|--token[\s=]|Bearer\s|:\/\/[^\s/]*@|--node[\s=]+\S*@/i;

export class History {
  constructor(
    /** With an empty path, nothing is kept. */
    private path: string,
    /** The shell's own token, which may have any form. */
    private readonly token: string | undefined,
  ) {}

  /** The lines, the newest first. */
  read(): string[] {
    return this.withFile((path) => linesIn(path).reverse()) ?? [];
  }

  add(line: string): void {
    const isSecret = SECRET.test(line) || (this.token !== undefined && line.includes(this.token));
    if (isSecret || !/^\S/.test(line) || line.length > LINE_LENGTH_MAX) return;
    this.withFile((path) => {
      // The file is read each time, because other shells may add to it too.
      const lines = linesIn(path);
      if (lines.at(-1) === line) return;
      if (lines.length < HISTORY_LINES_MAX) appendFileSync(path, `${line}\n`, { mode: 0o600 });
      else writeFileSync(path, `${[...lines, line].slice(-HISTORY_LINES_MAX).join("\n")}\n`, { mode: 0o600 });
    });
  }

  private withFile<Result>(work: (path: string) => Result): Result | undefined {
    try {
      return this.path === "" ? undefined : work(this.path);
    } catch (error) {
      say(`the history is not saved: ${(error as Error).message}; MURMUR_HISTORY can name another file`);
      this.path = "";
      return undefined;
    }
  }
}

function linesIn(path: string): string[] {
  return existsSync(path) ? readFileSync(path, "utf8").split("\n").filter(Boolean) : [];
}
