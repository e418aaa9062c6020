/**
 * The value of a key, and its changes: edit, keep one of the siblings, delete.
 *
 * Each change carries the context of the read that is on the screen. So it replaces only what its user has seen, as far
 * as the type of the bucket allows.
 */
import type { ClusterStatus } from "#built/server/http/reports/reports.js";
import { h, html, useEffect, useRef, useState, type VNode } from "../lib/preact.js";
import { Fork } from "../parts/fork.js";
import { Section } from "../parts/shell.js";
import { duration } from "../parts/words.js";
import { batch, Refusal } from "./api.js";
import { Failure, type KeyName } from "./texts.js";
import { base64Of, type Content, sizeOf, textOf, Value } from "./values.js";

export type Expiring = Content & { readonly expiresAt?: string | undefined };

export interface Stored {
  /** None, one, or siblings. */
  readonly contents: readonly Expiring[];
  readonly context: string;
}

interface KeyValueProps {
  readonly name: KeyName;
  readonly settings: ClusterStatus["defaults"];
  readonly stored: Stored;
  readonly nowMs: number;
  onChanged(): void;
}

/** Types that take operations in the place of values, each with an example. */
const OPERATIONS: Readonly<Record<string, string>> = {
  counter: '{"add": 1}',
  set: '{"add": [], "remove": []}',
  map: '{"set": {}, "remove": []}',
};
const EDITED_MAX = 200_000;

export function KeyValue(props: KeyValueProps): VNode {
  const { settings, stored, nowMs, onChanged } = props;
  const [mode, setMode] = useState<"shown" | "edited" | "deleted">("shown");
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<Error | undefined>(undefined);
  const body = useRef<HTMLElement>(null);
  // The focus is in the editor when that goes. The keyboard then goes on from here, and not from the top of the page.
  const show = () => {
    setMode("shown");
    setError(undefined);
    body.current?.focus({ preventScroll: true });
  };
  const { contents } = stored;
  const [first] = contents;
  const type = settings.cells ?? settings.type;
  const example = OPERATIONS[type];
  const change = async (what: object, operation?: string) => {
    setBusy(true);
    const failure = await write(props, what, operation).catch((thrown: Error) => thrown);
    setBusy(false);
    if (failure !== undefined) return setError(failure);
    show();
    onChanged();
  };
  // A value that would have expired must not become one that stays.
  const put = ({ contentType, value, expiresAt }: Expiring) =>
    change({ contentType, value, ttl: expiresAt && `${Math.max(1, Math.round(Date.parse(expiresAt) - nowMs))}ms` });
  const button = (words: string, onClick: () => unknown, style?: string) =>
    html`<button type="button" class=${style} disabled=${isBusy} onClick=${onClick}>${words}</button>`;
  const text = first === undefined ? "" : editable(first);
  const canEdit = example !== undefined || (["register", "siblings"].includes(type) && text !== undefined);
  const editWords = example !== undefined ? "Change" : contents.length === 1 ? "Edit" : "Write a value";
  const cancel = button("Cancel", show);
  const actions = {
    shown: [canEdit && button(editWords, () => setMode("edited")), first && button("Delete", () => setMode("deleted"))],
    deleted: [button("Yes, delete it", () => change({ delete: true }), "main"), cancel],
    edited: undefined,
  }[mode];
  const save = (edited: string, contentType: string) =>
    example === undefined
      ? put({ contentType, value: base64Of(edited), expiresAt: lastExpiry(contents) })
      : change({}, edited);
  const contentType = example === undefined ? (first?.contentType ?? "application/json") : undefined;
  const expiryOf = (expiresAt: string) => `expires in ${duration((Date.parse(expiresAt) - nowMs) / 1000)}`;
  const branch = (content: Expiring) => [
    h(Value, { content, form: "full" }),
    content.expiresAt && html`<p class="quiet small">${expiryOf(content.expiresAt)}</p>`,
    button("Keep this one", () => put(content)),
  ];
  const expiry = first?.expiresAt && `, ${expiryOf(first.expiresAt)}`;
  const isUnsure = error instanceof Refusal && error.mayHaveApplied;
  const failed = isUnsure
    ? "The change may have been made, so read again before you repeat it"
    : "The change has failed";
  const note = contents.length === 1 && first && `${first.contentType}, ${sizeOf(first)}${expiry ?? ""}`;
  return h(
    Section,
    { title: contents.length > 1 ? "Values" : "Value", note, actions },
    html`<div class="stack" ref=${body} tabindex="-1">
      ${contents.length > 1 && h(Fork, {}, contents.map(branch))}
      ${contents.length === 1 && first && h(Value, { content: first, form: "full" })}
      ${first === undefined && mode === "shown" && html`<p class="quiet">Nothing is stored here.</p>`}
      ${mode === "edited" && h(Editor, { text: example ?? text ?? "", contentType, isBusy, cancel, onSave: save })}
      ${error && h(Failure, { what: failed, error })}
    </div>`,
  );
}

/** A value that joins siblings lasts as long as the one that would have lasted longest. */
function lastExpiry(contents: readonly Expiring[]): string | undefined {
  // Sorting puts undefined last.
  return contents
    .map(({ expiresAt }) => expiresAt)
    .sort()
    .at(-1);
}

/** Undefined: a text field would not give it back as it is. It changes the ends of lines, for one. */
function editable({ value }: Content): string | undefined {
  const text = value.length > EDITED_MAX ? undefined : textOf(value);
  return text?.includes("\r") ? undefined : text;
}

interface EditorProps {
  readonly text: string;
  /** Undefined: the text is an operation. */
  readonly contentType: string | undefined;
  readonly isBusy: boolean;
  readonly cancel: VNode;
  onSave(text: string, contentType: string): void;
}

function Editor({ text: first, contentType: firstType, isBusy, cancel, onSave }: EditorProps): VNode {
  const [text, setText] = useState(first);
  const [contentType, setContentType] = useState(firstType ?? "application/json");
  const field = useRef<HTMLTextAreaElement>(null);
  useEffect(() => field.current?.focus(), []);
  const mistake = /[/+]json\b/.test(contentType) ? jsonMistake(text) : undefined;
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    onSave(text, contentType);
  };
  const typed = (set: (text: string) => void) => (event: InputEvent) => set((event.target as HTMLInputElement).value);
  return html`<form class="stack editor" onSubmit=${submit}>
    <label>${firstType === undefined ? "Operation" : "New value"}
      <textarea ref=${field} rows="5" spellcheck=${false} value=${text} onInput=${typed(setText)} />
    </label>
    ${firstType !== undefined && html`<label>Content type<input required value=${contentType} onInput=${typed(setContentType)} /></label>`}
    <div class="actions">
      <button type="submit" class="main" disabled=${isBusy || mistake !== undefined}>Save</button>${cancel}
      <span class="quiet small" role="status">${mistake && `This is no JSON: ${mistake}`}</span>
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

/** Throws why it was not done. `operation` is JSON, and is sent as it was typed, so that its numbers keep their digits. */
async function write({ name, settings, stored }: KeyValueProps, what: object, operation?: string): Promise<undefined> {
  const { context, contents } = stored;
  const ifUnchanged = contents.length === 0 ? { ifAbsent: true } : { ifVersion: context };
  const item = JSON.stringify({ ...name, ...what, ...(settings.writes === "agreed" ? ifUnchanged : { context }) });
  const [result] = await batch(
    `{"writes":[${operation === undefined ? item : `{"op":${operation},${item.slice(1)}`}]}`,
  );
  if (result?.status === 412) throw new Error("somebody else has changed the key meanwhile; read it again");
  if (result !== undefined && result.status < 400) return;
  throw new Refusal(result?.status ?? 0, result?.detail ?? "the node has not said why", result?.mayHaveApplied);
}
