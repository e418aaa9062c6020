/**
 * Splits a command of the shell into words. Quotes work as in Bash, so that the commands in the manual and those that
 * `murmur` prints can be pasted. Nothing is expanded. On Windows a backslash is a part of paths, so it escapes only
 * quotes there.
 */
import { isUtf8 } from "node:buffer";
import { CommandFailure, EXIT, usage } from "../exit.js";

/** A text, and the place in the line behind it. */
type Piece = readonly [text: string, end: number];

const ESCAPES: Readonly<Record<string, string>> = { t: "\t", n: "\n", r: "\r", "\\": "\\", "'": "'", '"': '"' };

/** The text ends within quotes or JSON, or with a backslash, so the command goes on in the next line. */
class Unfinished extends CommandFailure {
  constructor(what: string) {
    super(EXIT.usage, `the input ends within a command, which has not run: ${what}`);
  }
}

export function isUnfinished(text: string): boolean {
  try {
    wordsOf(text);
    return false;
  } catch (error) {
    return error instanceof Unfinished;
  }
}

/** The words of a command, without its comment and without a `murmur` before it. */
export function wordsOf(line: string, isWindows = process.platform === "win32"): string[] {
  const words: string[] = [];
  let operator: string | undefined;
  for (let place = 0; place < line.length; place++) {
    while (line.startsWith("\\\n", place)) place += 2;
    if (isGap(line[place])) continue;
    // A word such as #ff0000 is more likely a value than a comment.
    if (line[place] === "#" && (words.length === 0 || isGap(line[place + 1]))) break;
    let word = "";
    while (!isGap(line[place])) {
      if ("|<>;&".includes(line.charAt(place))) operator ??= line[place];
      const isJson = /[[{]/.test(line.charAt(place)) && (word === "" || line[place - 1] === "=");
      const [text, end] = isJson ? jsonAt(line, place) : pieceAt(line, place, isWindows);
      word += text;
      place = end;
    }
    words.push(word);
  }
  // Otherwise `delete users ada > log` would delete three keys. It is refused last, so that a value is read to its end.
  if (operator !== undefined)
    throw usage(`a line is one command, without pipes or redirection; remove the ${operator}, or put it in quotes`);
  const name = words[0] === "npx" ? 1 : 0;
  return words[name] === "murmur" ? words.slice(name + 1) : words;
}

function isGap(character: string | undefined): boolean {
  return character === undefined || character === " " || character === "\t";
}

function pieceAt(line: string, place: number, isWindows: boolean): Piece {
  const character = line.charAt(place);
  if (character === "'") return quotedAt(line, place, false);
  if (character === '"') {
    const [text, end] = quotedAt(line, place, true);
    return [text.replace(isWindows ? /\\(")/g : /\\(["\\$`])|\\\n/g, "$1"), end];
  }
  if (line.startsWith("$'", place)) {
    const [text, end] = quotedAt(line, place + 1, true);
    return [unescaped(text), end];
  }
  const next = line.charAt(place + 1);
  const isOfPath = isWindows && !/["']/.test(next) && (next !== "" || !isGap(line[place - 1]));
  if (character !== "\\" || isOfPath) return [character, place + 1];
  if (next === "") throw new Unfinished("its last line ends with a backslash");
  return [next === "\n" ? "" : next, place + 2];
}

/** The text between the quote at `start` and its partner, as it is written. */
function quotedAt(line: string, start: number, hasEscapes: boolean): Piece {
  for (let place = start + 1; place < line.length; place++) {
    if (line[place] === line[start]) return [line.slice(start + 1, place), place + 1];
    if (hasEscapes && line[place] === "\\") place++;
  }
  throw new Unfinished(`a ${line[start]} is not closed; close it, or write \\${line[start]}`);
}

/** An object or a list as it is written. By the rules of Bash it would lose its quotes, and be stored as a text. */
function jsonAt(line: string, start: number): Piece {
  let depth = 0;
  for (let place = start; place < line.length; place++) {
    const character = line.charAt(place);
    if (character === '"') place = quotedAt(line, place, true)[1] - 1;
    else if ("[{".includes(character)) depth++;
    else if ("]}".includes(character) && --depth === 0) return [line.slice(start, place + 1), place + 1];
  }
  throw new Unfinished(`a ${line[start]} is not closed; close it, or put the word in quotes`);
}

/** The text of `$'…'`, in which a number stands for a byte. */
function unescaped(written: string): string {
  const byteOf = (_: string, code: string) => {
    if (/^[0-7]/.test(code)) return String.fromCharCode(Number.parseInt(code, 8));
    if (code.length > 1) return String.fromCharCode(Number.parseInt(code.slice(1), 16));
    const known = ESCAPES[code];
    if (known === undefined) throw usage(`$'…': \\${code} is not known; write \\t, \\n, \\r or a byte such as \\x1b`);
    return known;
  };
  const asBytes = Buffer.from(written).toString("latin1");
  const bytes = Buffer.from(asBytes.replace(/\\([0-7]{1,3}|x[\da-fA-F]{1,2}|.)/g, byteOf), "latin1");
  if (!isUtf8(bytes)) throw usage("$'…' is not UTF-8; pass a value of other bytes with --file");
  return bytes.toString();
}
