/**
 * Ctrl-R: searches the history backwards while the user types, as Bash does. The line editor of Node.js lacks that.
 */
import type { Interface, Key } from "node:readline";

type OnKey = (text: string | undefined, key: Key) => void;

/** Shows each key to the search before the editor gets it. `recent` returns the history, the newest line first. */
export function addHistorySearch(editor: Interface, terminal: NodeJS.ReadStream, recent: () => string[]): void {
  const edit = terminal.listeners("keypress").at(-1) as OnKey;
  let search: { readonly prompt: string; readonly line: string; query: string; skipped: number } | undefined;
  const show = (prompt: string, line: string) => {
    Object.assign(editor, { line, cursor: line.length }).setPrompt(prompt);
    editor.prompt(true);
  };
  const onKey: OnKey = (text = "", key) => {
    const control = key.ctrl ? key.name : undefined;
    if (search === undefined) {
      if (control !== "r") return edit(text, key);
      search = { prompt: editor.getPrompt(), line: editor.line, query: editor.line, skipped: 0 };
    } else if (control === "r") search.skipped++;
    else if (key.name === "backspace") search = { ...search, query: search.query.replace(/.$/u, ""), skipped: 0 };
    else if (/^\P{Cc}+$/u.test(text)) search = { ...search, query: search.query + text, skipped: 0 };
    else {
      // Ctrl-G gives the search up. Any other key works on the line that was found.
      show(search.prompt, control === "g" ? search.line : editor.line);
      search = undefined;
      return edit(text, key);
    }
    const { query, skipped } = search;
    const found = [...new Set(recent())].filter((line) => line.includes(query));
    show(`(${found.length === 0 ? "not found" : "search"}) ${query}: `, found[skipped] ?? found.at(-1) ?? "");
  };
  terminal.off("keypress", edit).on("keypress", onKey);
}
