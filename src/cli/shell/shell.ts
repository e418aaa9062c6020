/**
 * `murmur shell`: a loop that reads a line, and runs it as the arguments of `murmur`.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { homedir, tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { convertProcessSignalToExitCode } from "node:util";
import type { Command } from "commander";
import { type Cluster, openCluster } from "../connection/cluster.js";
import { keepConnections } from "../connection/tls.js";
import { presentedToken } from "../connection/token.js";
import { CommandFailure, EXIT, usage } from "../exit.js";
import { invocation } from "../invocation.js";
import { figure, paint, print, say, sayFailure, shown } from "../output/terminal.js";
import { complete, reportsOf } from "./completion.js";
import { SHELL_HELP } from "./help.js";
import { History } from "./history.js";
import { type Line, type Lines, pipedLines, TypedLines } from "./lines.js";
import { Runner } from "./runner.js";
import { isSetting, parseSetting, type Settings, settingText } from "./settings.js";
import { wordsOf } from "./words.js";

const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/** Runs lines until their end. For piped lines, the exit code is that of the first one that failed. */
export async function shell(program: Command, settings: Settings): Promise<number> {
  keepConnections();
  // A wrong cluster file or token file is reported now, and not at each line.
  const cluster = await openCluster(settings);
  const token = presentedToken();
  const lines = invocation().stdin.isTTY ? openTerminal(program, cluster, token) : pipedLines();
  return new Shell(lines, shown(cluster.expected?.name ?? new URL(cluster.urls[0] as string).host), settings).run();
}

function openTerminal(program: Command, cluster: Cluster, token: string | undefined): Lines {
  say("help lists the commands, Tab completes them, and Ctrl-D leaves the shell");
  const history = new History(invocation().env.MURMUR_HISTORY ?? join(homedir(), ".murmur_history"), token);
  return new TypedLines(history, (line) => complete(program, () => reportsOf(cluster), line));
}

class Shell {
  private readonly runner: Runner;
  private exitCode: number = EXIT.ok;
  private isOver = false;

  constructor(
    private readonly lines: Lines,
    private readonly clusterName: string,
    private settings: Settings,
  ) {
    this.runner = new Runner(lines instanceof TypedLines);
  }

  async run(): Promise<number> {
    const onSignal = (signal: NodeJS.Signals) => this.onSignal(signal);
    for (const signal of SIGNALS) process.on(signal, onSignal);
    try {
      while (!this.isOver) {
        await this.runner.start();
        const modes = [this.settings.consistency, this.settings.session && "session"].filter(Boolean);
        const line = await this.lines.next(`${this.clusterName} [${modes.join(", ") || "default"}]> `);
        if (line === undefined || this.isOver) break;
        const exitCode = await this.runLine(line).catch(reportFailure);
        if (exitCode === EXIT.ok || this.lines instanceof TypedLines) continue;
        say(`line ${line.number} ended with exit code ${exitCode}`);
        this.exitCode ||= exitCode;
      }
      return this.exitCode;
    } finally {
      this.lines.close();
      await this.runner.stop();
      this.keepSession(false);
      for (const signal of SIGNALS) process.off(signal, onSignal);
    }
  }

  private onSignal(signal: NodeJS.Signals): void {
    if (signal === "SIGINT" && this.lines instanceof TypedLines) {
      // The terminal has sent the signal to the command too.
      this.lines.forgetEntered();
      return;
    }
    this.isOver = true;
    this.exitCode = convertProcessSignalToExitCode(signal);
    this.runner.signal(signal);
    this.lines.close();
  }

  private async runLine({ text, isUtf8 }: Line): Promise<number> {
    if (!isUtf8) throw usage("the line is not UTF-8; pass a value of other bytes with --file");
    const words = wordsOf(text);
    const name = words[0]?.toLowerCase();
    const rest = words.slice(1);
    if (name === undefined) return EXIT.ok;
    if (name === "help") return this.help(rest);
    if (isExit(name)) {
      // A script must not run on behind its `exit 1`.
      this.isOver = true;
      if (rest.length > 0) throw usage(`${name} takes no argument`);
      return EXIT.ok;
    }
    if (!isSetting(name)) return this.runCommand(words);
    if (rest.length > 0) this.settings = { ...this.settings, [name]: parseSetting(name, rest.join(" ")) };
    this.keepSession(this.settings.session === true);
    say(settingText(this.settings, name));
    return EXIT.ok;
  }

  /** Gives a session that has begun its file, and removes that of one that has ended. */
  private keepSession(isOn: boolean): void {
    const { sessionFile: before } = this.settings;
    if (!isOn && before !== undefined) rmSync(dirname(before), { recursive: true, force: true });
    const sessionFile = isOn ? (before ?? join(mkdtempSync(join(tmpdir(), "murmur-shell-")), "session")) : undefined;
    this.settings = { ...this.settings, sessionFile };
  }

  private async help(words: readonly string[]): Promise<number> {
    const [topic] = words;
    if (topic === undefined) await this.runCommand(["--help"]);
    else if (!isSetting(topic) && !isExit(topic)) return this.runCommand([...words, "--help"]);
    print(SHELL_HELP);
    return EXIT.ok;
  }

  private async runCommand(words: readonly string[]): Promise<number> {
    const result = await this.runner.run({ words, settings: this.settings });
    if (result.isOutputLost) this.isOver = true;
    // What was pasted behind such a command was meant as its value or its response.
    if (result.hasReadTerminal && this.lines instanceof TypedLines) this.lines.forgetEntered();
    if (result.isInterrupted) say("\ninterrupted; a write that was already sent may still be applied");
    if (result.elapsedMs !== undefined) say(paint("dim", `(${figure(result.elapsedMs)} ms)`, invocation().stderr));
    return result.exitCode;
  }
}

function isExit(name: string): boolean {
  return name === "exit" || name === "quit";
}

function reportFailure(error: unknown): number {
  if (!(error instanceof CommandFailure)) throw error;
  sayFailure(error.message);
  return error.exitCode;
}
