/**
 * Things to click that several screens have.
 */
import { h, html, useEffect, useRef, useState, type VNode } from "../lib/preact.js";
import { asTyped } from "./command-name.js";
import { Icon } from "./marks.js";

const COPIED_MS = 1500;

/** A command to copy. `why` stands beside it. */
export function Command({ text: command, why }: { readonly text: string; readonly why?: string | undefined }): VNode {
  const text = asTyped(command);
  const [isCopied, setCopied] = useState(false);
  const words = useRef<HTMLElement>(null);
  useEffect(() => {
    const timer = isCopied ? setTimeout(setCopied, COPIED_MS, false) : undefined;
    return () => clearTimeout(timer);
  }, [isCopied]);
  const copy = async () => {
    try {
      await navigator.clipboard.writeText(text);
      setCopied(true);
    } catch {
      // A page from another machine has no clipboard without HTTPS. The text is then selected, for Ctrl+C.
      if (words.current !== null) getSelection()?.selectAllChildren(words.current);
    }
  };
  return html`<div class="help">
    <span class="command">
      <code ref=${words}>${text}</code>
      <button type="button" class="plain" onClick=${copy} aria-label=${isCopied ? "Copied" : "Copy the command"}>
        ${h(Icon, { of: isCopied ? "done" : "copy" })}
      </button>
    </span>
    ${why && html`<span class="quiet">${why}</span>`}
  </div>`;
}

interface ChoiceProps {
  /** What is chosen, for screen readers. No two choices of a screen have the same name. */
  readonly name: string;
  readonly of: readonly string[];
  readonly value: string;
  onPick(value: string): void;
}

/** One of a few words, such as a consistency level. */
export function Choice({ name, of, value, onPick }: ChoiceProps): VNode {
  return html`<fieldset class="choice">
    <legend class="hidden">${name}</legend>
    ${of.map(
      (word) => html`<label>
        <input type="radio" name=${name} checked=${word === value} onChange=${() => onPick(word)} />${word}
      </label>`,
    )}
  </fieldset>`;
}
