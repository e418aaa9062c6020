/**
 * Where the lines of a shell come from: a terminal with a line editor, or a pipe.
 */
import { isUtf8 } from "node:buffer";
import { type AsyncCompleter, type CompleterResult, createInterface, type Interface } from "node:readline";
import type { ReadStream } from "node:tty";
import { invocation } from "../invocation.js";
import { say } from "../output/terminal.js";
import { HISTORY_LINES_MAX, type History } from "./history.js";

export interface Line {
  readonly text: string;
  /** If it is not, different keys may have become the same text. */
  readonly isUtf8: boolean;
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
  return {
    next: async () => {
      const { done, value } = await lines.next();
      if (done) return undefined;
      const bytes = Buffer.from(value, "latin1");
      return { text: bytes.toString().replace(/^\ufeff/, ""), isUtf8: isUtf8(bytes) };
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
  private isClosed = false;
  private wake: (() => void) | undefined;

  constructor(
    private readonly history: History,
    complete: (line: string) => Promise<CompleterResult>,
  ) {
    const completer: AsyncCompleter = async (line, done) => {
      const nothing: CompleterResult = [[], line];
      const before = this.editor.line;
      const result = await complete(line).catch(() => nothing);
      // Keys that came together with Tab may have changed or entered the line.
      if (this.wake !== undefined) done(null, this.editor.line === before ? result : nothing);
    };
    this.editor = createInterface({
      input: this.terminal,
      output: invocation().stderr,
      history: history.read(),
      historySize: HISTORY_LINES_MAX,
      completer,
    });
    this.editor.on("line", (line) => {
      this.entered.push(line);
      this.wake?.();
    });
    this.editor.on("close", () => {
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
      this.editor.setPrompt(prompt);
      this.editor.prompt(true);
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
    this.history.add(text);
    return { text, isUtf8: !text.includes("\ufffd") };
  }

  /** Forgets the rest of a paste, as a terminal forgets at Ctrl-C what was typed ahead. */
  forgetEntered(): void {
    this.entered.length = 0;
  }

  close(): void {
    if (!this.isClosed) this.editor.close();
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
    say(this.editor.line === "" ? "^C (exit or Ctrl-D leaves the shell)" : "^C");
    // Ctrl-U would do this too, but not with TERM=dumb, and it would draw over the rows of a long line.
    Object.assign(this.editor, { line: "", cursor: 0, prevRows: 0, historyIndex: -1 });
    this.editor.prompt();
  }
}
