/**
 * Where the lines of a shell come from: a terminal with a line editor, or a pipe. A line whose command is unfinished is
 * joined with the following ones, so that no line of a value runs as a command.
 */

import { isUtf8 } from "node:buffer";
import { type AsyncCompleter, type CompleterResult, createInterface, type Interface } from "node:readline";
import type { ReadStream } from "node:tty";
import { invocation } from "../invocation.js";
import { say } from "../output/terminal.js";
import { HISTORY_LINES_MAX, type History } from "./history.js";
import { addHistorySearch } from "./history-search.js";
import { onWholeLines } from "./line-separators.js";
import { isUnfinished } from "./words.js";

const FURTHER_PROMPT = "... ";

export interface Line {
  readonly text: string;
  /** If it is not, different keys may have become the same text. */
  readonly isUtf8: boolean;
  /** The number of the piped line with which the command begins. */
  readonly number?: number;
}

export interface Lines {
  /** The next line, or undefined at the end. */
  next(prompt: string): Promise<Line | undefined>;
  close(): void;
}

export function pipedLines(): Lines {
  const { stdin } = invocation();
  // Latin-1 keeps each byte as it is.
  const reader = createInterface({ input: stdin.setEncoding("latin1"), crlfDelay: Number.POSITIVE_INFINITY });
  const lines = reader[Symbol.asyncIterator]();
  let count = 0;
  return {
    next: async () => {
      const number = count + 1;
      let command: Line | undefined;
      while (command === undefined || isUnfinished(command.text)) {
        const { done, value } = await lines.next();
        if (done) break;
        count++;
        const bytes = Buffer.from(value, "latin1");
        const text = command === undefined ? bytes.toString().replace(/^\ufeff/, "") : `${command.text}\n${bytes}`;
        command = { text, isUtf8: isUtf8(bytes) && command?.isUtf8 !== false, number };
      }
      return command;
    },
    close: () => {
      reader.close();
      stdin.destroy();
    },
  };
}

/** The editor has the terminal only during `next`. In between, a command can read it, and Ctrl-C is a signal. */
export class TypedLines implements Lines {
  private readonly terminal = invocation().stdin as ReadStream;
  private readonly editor: Interface;
  /** Lines that are entered and have not run. There are several after a paste. */
  private readonly entered: string[] = [];
  /** The lines so far of a command that is unfinished. */
  private begun: string | undefined;
  /** The editor's history, the newest line first. */
  private recent: string[];
  private prompt = "";
  private isClosed = false;
  private wake: (() => void) | undefined;

  constructor(
    private readonly history: History,
    complete: (line: string) => Promise<CompleterResult>,
  ) {
    const completer: AsyncCompleter = async (line, done) => {
      const nothing: CompleterResult = [[], line];
      const before = this.editor.line;
      const result = this.begun === undefined ? await complete(line).catch(() => nothing) : nothing;
      // Keys that came together with Tab may have changed or entered the line.
      if (this.wake !== undefined) done(null, this.editor.line === before ? result : nothing);
    };
    this.recent = history.read();
    this.editor = createInterface({
      input: this.terminal,
      output: invocation().stderr,
      history: this.recent,
      historySize: HISTORY_LINES_MAX,
      completer,
    });
    onWholeLines(this.editor, this.terminal, (line) => this.onLine(line));
    // A dumb terminal would not show the line that was found.
    if (this.editor.terminal && invocation().env.TERM !== "dumb")
      addHistorySearch(this.editor, this.terminal, () => this.recent);
    this.editor.on("history", (recent) => {
      this.recent = recent;
    });
    this.editor.on("close", () => {
      if (this.begun !== undefined) this.entered.push(this.begun);
      this.isClosed = true;
      this.wake?.();
    });
    this.editor.on("SIGINT", () => this.abandonLine());
    this.editor.on("SIGTSTP", () => this.suspend());
    this.release();
  }

  async next(prompt: string): Promise<Line | undefined> {
    if (this.entered.length === 0 && !this.isClosed) {
      this.terminal.setRawMode(this.editor.terminal);
      this.prompt = prompt;
      this.showPrompt();
      await new Promise<void>((resolve) => {
        this.wake = resolve;
      });
      this.wake = undefined;
      // The last line of a paste may have no end yet. It comes back with the next prompt.
      if (this.editor.line !== "") say("");
      this.release();
    }
    const text = this.entered.shift();
    if (text === undefined) {
      say("");
      return undefined;
    }
    if (!text.includes("\n") && !isUnfinished(text)) this.history.add(text);
    return { text, isUtf8: !text.includes("\ufffd") };
  }

  /** Forgets the rest of a paste, as a terminal forgets at Ctrl-C what was typed ahead. */
  forgetEntered(): void {
    if (this.entered.length > 0 || this.begun !== undefined) say("the rest of the pasted lines is dropped");
    this.entered.length = 0;
    this.begun = undefined;
  }

  close(): void {
    if (!this.isClosed) this.editor.close();
  }

  private onLine(line: string): void {
    const text = this.begun === undefined ? line : `${this.begun}\n${line}`;
    this.begun = isUnfinished(text) ? text : undefined;
    // A part of a command must not come back from the history, and run alone.
    if ((this.begun !== undefined || text !== line) && this.recent[0] === line) this.recent.shift();
    if (this.begun !== undefined) return this.showPrompt();
    this.entered.push(text);
    this.wake?.();
  }

  private showPrompt(): void {
    this.editor.setPrompt(this.begun === undefined ? this.prompt : FURTHER_PROMPT);
    this.editor.prompt(true);
  }

  private release(): void {
    if (this.isClosed) return;
    // The editor draws its prompt whenever the window changes its size.
    this.editor.setPrompt("");
    this.editor.pause();
    this.terminal.setRawMode(false);
  }

  /** Ctrl-Z stops the whole job, as a terminal does. The editor would stop only this process, and npx would hang. */
  private suspend(): void {
    this.terminal.setRawMode(false);
    process.kill(0, "SIGTSTP");
    this.terminal.setRawMode(true);
    this.editor.prompt(true);
  }

  private abandonLine(): void {
    this.editor.write(null, { ctrl: true, name: "e" });
    say(this.editor.line === "" && this.begun === undefined ? "^C (exit or Ctrl-D leaves the shell)" : "^C");
    // Ctrl-U would do this too, but not with TERM=dumb, and it would draw over the rows of a long line.
    Object.assign(this.editor, { line: "", cursor: 0, prevRows: 0, historyIndex: -1 });
    this.begun = undefined;
    this.showPrompt();
  }
}
