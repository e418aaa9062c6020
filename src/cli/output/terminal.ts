/**
 * Output of the command: lines, tables, progress, and commands to copy into a shell.
 *
 * Data goes to stdout and messages go to stderr, so that a pipe gets only data. Colours
 * are for terminals only; NO_COLOR and FORCE_COLOR are respected.
 */

import { styleText } from "node:util";
import { counted, grouped, shellWord as posixWord } from "../../util/words.js";
import { invocation, type OutputStream } from "../invocation.js";
import { jsonLine, visible } from "./one-line.js";
import { blocksOf, GAP, width, widthsOf } from "./width.js";
import { windowsWord } from "./windows-word.js";

export { counted, grouped };

type Format = Parameters<typeof styleText>[0];

/** Prints data: one line or several. */
export function print(text: string): void {
  invocation().stdout.write(`${text}\n`);
}

export function printJson(value: unknown): void {
  print(jsonLine(value));
}

/** Prints a message: progress, advice, a problem. */
export function say(text: string): void {
  invocation().stderr.write(`${text}\n`);
}

/** Prints why the command has failed. The sentence may have names from users. */
export function sayFailure(sentence: string): void {
  say(`${paint("red", "murmur:", invocation().stderr)} ${visible(sentence)}`);
}

export function paint(format: Format, text: string, stream: OutputStream = invocation().stdout): string {
  return stream.hasColors?.() ? styleText(format, text) : text;
}

/** A name from a user or a node, quoted if it has characters that a terminal would not show, such as control codes. */
export function shown(name: string): string {
  return /^[\p{L}\p{N}\p{P}\p{S}]+$/u.test(name) ? name : JSON.stringify(name).replace(/\p{Cc}/gu, "\ufffd");
}

/**
 * Aligns rows of cells in columns. `right`: the indexes of the columns that are aligned right, such as numbers. Columns
 * that do not fit the terminal follow below, behind the column `name`, which names the rows.
 */
export function table(rows: readonly (readonly string[])[], right: readonly number[] = [], name = 0): string {
  const widths = widthsOf(rows);
  const cellOf = (row: readonly string[], column: number) => {
    const cell = row[column] ?? "";
    const gap = " ".repeat((widths[column] ?? 0) - width(cell));
    return right.includes(column) ? gap + cell : cell + gap;
  };
  const lineOf = (row: readonly string[], columns: readonly number[]) =>
    columns.map((column) => cellOf(row, column)).join(GAP);
  const blocks = blocksOf(widths, name).map((columns) => rows.map((row) => lineOf(row, columns).trimEnd()).join("\n"));
  return blocks.join("\n\n");
}

const EIGHTHS = ["", "▏", "▎", "▍", "▌", "▋", "▊", "▉"];

/** A bar of `share` (0 to 1) of `cells` characters, exact to an eighth of one. */
export function bar(share: number, cells: number): string {
  const eighths = Math.round(Math.min(1, Math.max(0, share)) * cells * 8);
  return "█".repeat(Math.floor(eighths / 8)) + (EIGHTHS[eighths % 8] ?? "");
}

/** A measured value with three digits: `0.42`, `12.3`, `1,234`; `-` when nothing was measured. */
export function figure(value: number | undefined): string {
  if (value === undefined || !Number.isFinite(value)) return "-";
  return value < 100 ? value.toFixed(value < 10 ? 2 : 1) : grouped(value);
}

/** A duration in its two largest units, such as `4 s`, `3 m 20 s` or `8 d 3 h`. */
export function span(durationMs: number): string {
  let rest = Math.max(0, Math.round(durationMs / 1000));
  const parts: string[] = [];
  for (const [unit, seconds] of [
    ["d", 86_400],
    ["h", 3600],
    ["m", 60],
    ["s", 1],
  ] as const) {
    const count = Math.floor(rest / seconds);
    rest -= count * seconds;
    if (count > 0) parts.push(`${count} ${unit}`);
  }
  return parts.slice(0, 2).join(" ") || "0 s";
}

const REDRAW_MS = 200;
const LINE_EVERY_MS = 5000;
const CELLS = 24;
const CLEAR_LINE = "\r\u001b[K";

export interface ProgressState {
  /** The part that is done, from 0 to 1; undefined: the end is unknown. */
  readonly share: number | undefined;
  readonly text: string;
}

/** The progress of a long command on stderr: a line that is redrawn on a terminal, else a new line every 5 seconds. */
export class ProgressLine implements Disposable {
  private readonly startedMs = performance.now();
  private readonly isTerminal = invocation().stderr.isTTY === true && invocation().env.TERM !== "dumb";
  private readonly timer: NodeJS.Timeout;

  /** `current` is called each time the line is drawn. */
  constructor(private readonly current: () => ProgressState) {
    this.timer = setInterval(() => this.draw(), this.isTerminal ? REDRAW_MS : LINE_EVERY_MS);
  }

  get elapsedMs(): number {
    return performance.now() - this.startedMs;
  }

  /** Prints a message above the progress line. */
  interject(text: string): void {
    this.clear();
    say(text);
  }

  end(): void {
    clearInterval(this.timer);
    this.clear();
  }

  [Symbol.dispose](): void {
    this.end();
  }

  clear(): void {
    if (this.isTerminal) invocation().stderr.write(CLEAR_LINE);
  }

  private draw(): void {
    const { share, text } = this.current();
    const line = share === undefined ? text : `${Math.floor(Math.min(1, share) * 100)} %, ${text}`;
    if (this.isTerminal && share === undefined) invocation().stderr.write(`${CLEAR_LINE}${line}`);
    else if (this.isTerminal)
      invocation().stderr.write(`${CLEAR_LINE}${bar(share as number, CELLS).padEnd(CELLS)} ${line}`);
    else say(line);
  }
}

/** The name by which the user calls this command. Under `npm start` or npx, there is no `murmur` on the path. */
function ownName(): string {
  return invocation().env.npm_lifecycle_event === undefined ? "murmur" : "npx murmur";
}

/** Our own advice, with the commands in it as the reader has to type them. They begin a line, or are in backticks. */
export function asTyped(advice: string): string {
  return advice.replace(/(?<=^|`)murmur(?= )/gm, ownName());
}

/** Quotes a word of a printed command for the shell into which the reader will copy it. */
export function shellWord(word: string): string {
  return process.platform === "win32" && !invocation().isInShell ? windowsWord(word) : posixWord(word);
}

/**
 * The options of a printed command. One that is undefined or false is left out, one that is true has no value, and one
 * with a list is repeated.
 */
export type WordedOptions = Readonly<Record<string, string | readonly string[] | boolean | undefined>>;

/** A `murmur` command to copy into a shell. `--` stands before the arguments if one of them begins with a dash. */
export function commandLine(name: string, words: readonly string[], options: WordedOptions): string {
  const quotedOptions = Object.entries(options).flatMap(([option, value]) => {
    if (value === undefined || value === false) return [];
    return value === true ? [`--${option}`] : [value].flat().flatMap((each) => [`--${option}`, shellWord(each)]);
  });
  const quotedWords = words.map(shellWord);
  const isDashed = words.some((word) => word.startsWith("-"));
  const rest = isDashed ? [...quotedOptions, "--", ...quotedWords] : [...quotedWords, ...quotedOptions];
  return [ownName(), name, ...rest].join(" ");
}
