/** Other programs that a bench runs, such as java or npm: their version, their output, and their end. */
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { rm } from "node:fs/promises";
import { createInterface } from "node:readline";
import type { Closable } from "./closing.js";
import { killAtEnd } from "./leftovers.js";

const LINES_KEPT = 20;

/** What the pattern finds in the answer of an installed program; undefined: it is not installed. */
export function versionOf(command: string, flag: string, pattern: RegExp): string | undefined {
  const { stdout, stderr } = spawnSync(command, [flag], { encoding: "utf8" });
  return pattern.exec(`${stdout ?? ""}${stderr ?? ""}`)?.[1];
}

/**
 * How a program is started and ended. With "group" it gets a process group of its own: Ctrl-C reaches the bench alone,
 * which ends the whole group. But Linux gives such a group as large a share of the cores as all nodes have together. So
 * a program that is to compete with the nodes as their equal runs as a plain "process", and must have no children.
 */
type Scope = "process" | "group";

/** A folder with the programs that work in it. They end before it is removed, or they would write into it again. */
export class ProgramFolder implements Closable {
  private readonly programs: Program[] = [];

  constructor(
    readonly path: string,
    private readonly scope: Scope = "group",
  ) {}

  run(command: string, argv: readonly string[], onLine?: (line: string) => void): Program {
    const program = new Program(command, argv, this.path, this.scope, onLine);
    this.programs.push(program);
    return program;
  }

  async close(): Promise<void> {
    await Promise.all(this.programs.map((program) => program.kill()));
    await rm(this.path, { recursive: true, force: true });
  }
}

class Program {
  /** Its exit code; null if a signal ended it. */
  readonly ended: Promise<number | null>;
  private readonly child: ChildProcess;
  private readonly lines: string[] = [];

  constructor(
    command: string,
    argv: readonly string[],
    cwd: string,
    private readonly scope: Scope,
    private onLine: (line: string) => void = () => {},
  ) {
    const detached = scope === "group";
    this.child = killAtEnd(spawn(command, argv, { cwd, detached, stdio: ["ignore", "pipe", "pipe"] }), scope);
    this.ended = once(this.child, "exit").then(([code]) => code);
    for (const input of [this.child.stdout, this.child.stderr]) {
      createInterface({ input: input as NodeJS.ReadableStream }).on("line", (line) => {
        this.lines.push(line);
        if (this.lines.length > LINES_KEPT) this.lines.shift();
        this.onLine(line);
      });
    }
  }

  get pid(): number | undefined {
    return this.child.pid;
  }

  get lastLines(): string {
    return this.lines.join("\n");
  }

  /** Waits for such a line in its output. Rejects if the program ends without one. */
  async says(pattern: RegExp): Promise<void> {
    const said = new Promise<true>((resolve) => {
      this.onLine = (line) => pattern.test(line) && resolve(true);
    });
    const isSaid = await Promise.race([said, this.ended]);
    if (isSaid !== true) throw new Error(`${this.child.spawnfile} ended by itself:\n${this.lastLines}`);
  }

  async kill(): Promise<void> {
    if (this.child.pid === undefined || this.child.exitCode !== null || this.child.signalCode !== null) return;
    process.kill(this.scope === "group" ? -this.child.pid : this.child.pid, "SIGKILL");
    await this.ended;
  }
}
