/**
 * The line editor of Node.js ends a line at U+2028 and U+2029 too. In a pasted value they are characters like any other.
 */
import type { Interface, Key } from "node:readline";

type OnKey = (text: string | undefined, key: Key) => void;

const SEPARATOR = /^[\u2028\u2029]$/;
const LINE_END = /\r\n?|[\n\u2028\u2029]/g;

/** Calls `onLine` with each line of the editor, in which the separators are kept. */
export function onWholeLines(editor: Interface, input: NodeJS.ReadStream, onLine: (line: string) => void): void {
  if (editor.terminal) {
    insertSeparators(editor, input);
    editor.on("line", onLine);
    return;
  }

  // If the output is no terminal, the editor gets whole lines instead of keys. Their parts are joined again.
  const ends: string[] = [];
  let begun = "";
  input.prependListener("data", (chunk) => {
    for (const [end] of String(chunk).matchAll(LINE_END)) ends.push(end);
  });
  editor.on("line", (part) => {
    const end = ends.shift() ?? "";
    const line = begun + part;
    begun = SEPARATOR.test(end) ? line + end : "";
    if (begun === "") onLine(line);
  });
}

function insertSeparators(editor: Interface, input: NodeJS.ReadStream): void {
  const edit = input.listeners("keypress").at(-1) as OnKey;
  const onKey: OnKey = (text, key) => {
    if (!SEPARATOR.test(text ?? "")) return edit(text, key);
    const { line, cursor } = editor;
    Object.assign(editor, { line: line.slice(0, cursor) + text + line.slice(cursor), cursor: cursor + 1 });
    editor.prompt(true);
  };
  input.off("keypress", edit).on("keypress", onKey);
}
