/**
 * The pieces of the shell commands that are printed for a file which an import cannot read.
 */
import { shellWord } from "../../output/terminal.js";

export interface Input {
  /** The name for messages. */
  readonly name: string;
  /** Undefined for stdin. */
  readonly path: string | undefined;
  /** Whether the bytes that are looked at have come out of gzip. */
  readonly isGzipped: boolean;
  /** Whether they have been decoded from another encoding than UTF-8. */
  readonly isRecoded?: boolean;
  /** The command of the CLI that is to read the file. */
  readonly command?: string;
}

/** The command line for a program that cannot read a pipe. */
export function withPlainFile(input: Input, commandOf: (file: string) => string): string {
  return input.isGzipped
    ? `gzip -dc ${wordOf(input)} > gunzipped && ${commandOf("gunzipped")}`
    : commandOf(wordOf(input));
}

/** The command line with which a program reads the input. `before` is what stands before the name of a plain file. */
export function fedTo(program: string, input: Input, before = ""): string {
  return input.isGzipped ? `gzip -dc ${wordOf(input)} | ${program}` : `${program} ${before}${wordOf(input)}`;
}

export function wordOf({ path }: Pick<Input, "path">): string {
  return path === undefined ? "FILE" : shellWord(path.startsWith("-") ? `./${path}` : path);
}

export function indented(...commands: string[]): string {
  return commands.map((command) => `\n  ${command}`).join("");
}
