/**
 * The form in which a user types a new value, or an operation on a counter, a set or a map.
 */
import { type ComponentChildren, html, useEffect, useRef, useState, type VNode } from "../lib/preact.js";
import { useUnsavedText } from "../parts/unsaved-text.js";
import type { Intent, ValueChange } from "./key-change.js";
import { base64Of } from "./values.js";

export interface Draft {
  readonly text: string;
  /** The content type of the value; undefined if the text is an operation. */
  readonly contentType: string | undefined;
}

interface EditorProps {
  /** What the form begins with. Later reads of the key leave the form alone. */
  readonly draft: Draft;
  /** The sentence about the expiry that the key will have. */
  readonly expiry: ComponentChildren;
  readonly isBusy: boolean;
  /** The value that was edited has expired, or was deleted. */
  readonly isGone: boolean;
  /** Offers to overwrite whatever the key holds by now. */
  readonly mayForce: boolean;
  readonly cancel: VNode;
  onSave(change: ValueChange, intent: Intent): void;
}

export function Editor({ draft, expiry, isBusy, isGone, mayForce, cancel, onSave }: EditorProps): VNode {
  const [first] = useState(draft);
  const [text, setText] = useState(first.text);
  const [contentType, setContentType] = useState(first.contentType ?? "application/json");
  const field = useRef<HTMLTextAreaElement>(null);
  useEffect(() => field.current?.focus(), []);
  useUnsavedText(text !== first.text);

  const isOperation = first.contentType === undefined;
  const mistake = /[/+]json\b/.test(contentType) ? jsonMistake(text) : undefined;
  const advice = isOperation ? "" : " For plain text, change the content type to text/plain.";
  const isBlocked = isBusy || mistake !== undefined;
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const intent = (event.submitter?.getAttribute("name") ?? "change") as Intent;
    onSave(
      isOperation ? { kind: "operation", json: text } : { kind: "put", contentType, value: base64Of(text) },
      intent,
    );
  };
  const typed = (set: (text: string) => void) => (event: InputEvent) => set((event.target as HTMLInputElement).value);

  // Save stays in its place when the value goes, so that a click that was meant for it creates nothing.
  return html`<form class="stack editor" onSubmit=${submit}>
    <label>${isOperation ? "Operation" : "New value"}
      <textarea ref=${field} rows="5" spellcheck=${false} value=${text} onInput=${typed(setText)} />
    </label>
    ${!isOperation && html`<label>Content type<input required value=${contentType} onInput=${typed(setContentType)} /></label>`}
    <p class="quiet small">${expiry}</p>
    <div class="actions">
      <button type="submit" class="main" disabled=${isBlocked || isGone}>Save</button>
      ${mayForce && html`<button type="submit" name="force" disabled=${isBlocked || isGone}>Save over whatever is there</button>`}
      ${cancel}
      ${isGone && html`<button type="submit" name="create" disabled=${isBlocked}>Create the key again</button>`}
      <span class="quiet small" role="status">${mistake && `This is no JSON: ${mistake}.${advice}`}</span>
    </div>
  </form>`;
}

function jsonMistake(text: string): string | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}
