/**
 * The value of a key, and its changes: edit, keep one of the siblings, delete.
 *
 * A change is not made if the value has changed since it was shown. The screen then shows the newer value, and keeps the edit.
 */
import type { StampReport } from "#built/api/reports/reports.js";
import type { ValueResponse } from "#built/api/responses.js";
import { dotText, duration } from "../../util/words.js";
import { h, html, useEffect, useRef, useState, type VNode } from "../lib/preact.js";
import { Fork } from "../parts/fork.js";
import { Section } from "../parts/shell.js";
import { useUnsavedText } from "../parts/unsaved-text.js";
import { Refusal } from "./api.js";
import { makeChange, type Outcome, type Shown, type ValueChange } from "./key-change.js";
import { ago, Failure } from "./texts.js";
import { base64Of, sizeOf, textOf, Value } from "./values.js";

interface KeyValueProps extends Shown {
  readonly nowMs: number;
  /** Why the latest read has failed. `stored` is then of an earlier read, and is not shown. */
  readonly failure: Error | undefined;
  /** The key has to be read again. */
  onChanged(outcome: Outcome): void;
}

/** Types that take operations in the place of values, each with an example. */
const OPERATIONS: Readonly<Record<string, string>> = {
  counter: '{"add": 1}',
  set: '{"add": [], "remove": []}',
  map: '{"set": {}, "remove": []}',
};
const EDITED_MAX = 200_000;
/** After so many changes in a row that came too late, the user may insist: a busy key changes faster than anybody clicks. */
const OUTDATED_MAX = 2;
const OUTDATED =
  "The value has changed since you read it, so your change was not made. This is the newer value: look at it, and try again if you still want to.";
const GONE = "The value was deleted or has expired since you read it, so your change was not made.";
const OUTLIVED = "What you had seen is deleted, but a newer value was written meanwhile, and has stayed.";

// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: This function is older than the limit.
export function KeyValue(props: KeyValueProps): VNode {
  const { settings, stored, failure, nowMs, onChanged } = props;
  const [mode, setMode] = useState<"shown" | "edited" | "deleted">("shown");
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<Error | undefined>(undefined);
  const [timesOutdated, setTimesOutdated] = useState(0);
  const [isOutlived, setOutlived] = useState(false);
  const body = useRef<HTMLElement>(null);
  // The focus is in the editor when that goes. The keyboard then goes on from here, and not from the top of the page.
  const show = () => {
    setMode("shown");
    setError(undefined);
    setTimesOutdated(0);
    body.current?.focus({ preventScroll: true });
  };
  const { contents } = stored;
  const [first] = contents;
  const type = settings.cells ?? settings.type;
  const example = OPERATIONS[type];
  const change = async (wanted: ValueChange) => {
    setBusy(true);
    const outcome = await makeChange(props, wanted).catch((thrown: Error) => thrown);
    setBusy(false);
    setOutlived(outcome === "outlived");
    if (outcome instanceof Error) return setError(outcome);
    setError(undefined);
    if (outcome === "outdated") setTimesOutdated(timesOutdated + 1);
    else show();
    onChanged(outcome);
  };
  // A value that would have expired must not become one that stays, and one that stays must not get the bucket's ttl.
  const lasting = first !== undefined && settings.ttlMs !== undefined ? "none" : undefined;
  const put = ({ contentType, value, expiresAt }: ValueResponse, isForced = false) => {
    const ttl = expiresAt ? `${Math.max(1, Math.round(Date.parse(expiresAt) - nowMs))}ms` : lasting;
    return change({ fields: { contentType, value, ttl }, isForced });
  };
  const mayForce = timesOutdated >= OUTDATED_MAX;
  const remove = (isForced: boolean) => () => change({ fields: { delete: true }, isForced });
  const button = (words: string, onClick: () => unknown, style?: string) =>
    html`<button type="button" class=${style} disabled=${isBusy} onClick=${onClick}>${words}</button>`;
  const text = first === undefined ? "" : editable(first);
  const canEdit = example !== undefined || (["register", "siblings"].includes(type) && text !== undefined);
  const editWords = example !== undefined ? "Change" : contents.length === 1 ? "Edit" : "Write a value";
  const cancel = button("Cancel", show);
  const actions = {
    shown: [canEdit && button(editWords, () => setMode("edited")), first && button("Delete", () => setMode("deleted"))],
    deleted: [
      first && button("Yes, delete it", remove(false), "main"),
      first && mayForce && button("Delete whatever is there", remove(true)),
      cancel,
    ],
    edited: undefined,
  }[mode];
  const save = (edited: string, contentType: string, isForced: boolean) =>
    example === undefined
      ? put({ contentType, value: base64Of(edited), expiresAt: lastExpiry(contents) }, isForced)
      : change({ fields: {}, operation: edited, isForced });
  const contentType = example === undefined ? (first?.contentType ?? "application/json") : undefined;
  const expiryOf = (expiresAt: string) => `expires in ${duration((Date.parse(expiresAt) - nowMs) / 1000)}`;
  const branch = (content: ValueResponse) => [
    html`<div class="sibling">
      ${h(Value, { content, form: "full" })}
      ${content.written && writtenLines(content.written, contents, nowMs)}
      ${content.expiresAt && html`<p class="quiet small">${expiryOf(content.expiresAt)}</p>`}
    </div>`,
    button("Keep this one", () => put(content)),
  ];
  const expiry = first?.expiresAt && `, ${expiryOf(first.expiresAt)}`;
  const isUnsure = error instanceof Refusal && error.mayHaveApplied;
  const failed = isUnsure
    ? "The change may have been made, so read again before you repeat it"
    : "The change has failed";
  const note = contents.length === 1 && first && `${first.contentType}, ${sizeOf(first)}${expiry ?? ""}`;
  const values = html`${timesOutdated > 0 && html`<p class="wrong" role="alert" key=${timesOutdated}>${first === undefined ? GONE : OUTDATED}</p>`}
      ${isOutlived && first && html`<p class="wrong" role="alert">${OUTLIVED}</p>`}
      ${contents.length > 1 && h(Fork, {}, contents.map(branch))}
      ${contents.length === 1 && first && h(Value, { content: first, form: "full" })}
      ${first === undefined && mode === "shown" && html`<p class="quiet">Nothing is stored here.</p>`}`;
  return h(
    Section,
    failure ? { title: "Value" } : { title: contents.length > 1 ? "Siblings" : "Value", note, actions },
    html`<div class="stack" ref=${body} tabindex="-1">
      ${failure ? h(Failure, { what: "The read has failed", error: failure }) : values}
      ${mode === "edited" && h(Editor, { text: example ?? text ?? "", contentType, isBusy, mayForce, cancel, onSave: save })}
      ${error && h(Failure, { what: failed, error })}
    </div>`,
  );
}

/** The stamp of a sibling's write is its dot. It also tells siblings apart that were written within the same second. */
function writtenLines(dot: StampReport, siblings: readonly ValueResponse[], nowMs: number): VNode {
  const { time, timeUs, node } = dot;
  const isNewest = siblings.every(({ written }) => (written?.timeUs ?? 0) <= timeUs);
  return html`<p class="quiet small">
    ${isNewest && html`<b>newest, </b>`}written ${ago(time, nowMs)}${node && ` through ${node}`}<br />
    dot <code>${dotText(dot)}</code>
  </p>`;
}

/** A value that joins siblings lasts as long as the one that would have lasted longest. */
function lastExpiry(contents: readonly ValueResponse[]): string | undefined {
  // Sorting puts undefined last.
  return contents
    .map(({ expiresAt }) => expiresAt)
    .sort()
    .at(-1);
}

/** The text to edit; undefined if a text field would not give it back as it is. A field changes line ends, for one. */
function editable({ value }: ValueResponse): string | undefined {
  const text = value.length > EDITED_MAX ? undefined : textOf(value);
  return text?.includes("\r") ? undefined : text;
}

interface EditorProps {
  readonly text: string;
  /** The content type of the value; undefined if the text is an operation. */
  readonly contentType: string | undefined;
  readonly isBusy: boolean;
  /** Offers to overwrite whatever the key holds by now. */
  readonly mayForce: boolean;
  readonly cancel: VNode;
  onSave(text: string, contentType: string, isForced: boolean): void;
}

function Editor({ text: first, contentType: firstType, isBusy, mayForce, cancel, onSave }: EditorProps): VNode {
  const [text, setText] = useState(first);
  const [contentType, setContentType] = useState(firstType ?? "application/json");
  const field = useRef<HTMLTextAreaElement>(null);
  useEffect(() => field.current?.focus(), []);
  useUnsavedText(text !== first);
  const mistake = /[/+]json\b/.test(contentType) ? jsonMistake(text) : undefined;
  const advice = firstType === undefined ? "" : " For plain text, change the content type to text/plain.";
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    onSave(text, contentType, event.submitter?.getAttribute("name") === "force");
  };
  const typed = (set: (text: string) => void) => (event: InputEvent) => set((event.target as HTMLInputElement).value);
  return html`<form class="stack editor" onSubmit=${submit}>
    <label>${firstType === undefined ? "Operation" : "New value"}
      <textarea ref=${field} rows="5" spellcheck=${false} value=${text} onInput=${typed(setText)} />
    </label>
    ${firstType !== undefined && html`<label>Content type<input required value=${contentType} onInput=${typed(setContentType)} /></label>`}
    <div class="actions">
      <button type="submit" class="main" disabled=${isBusy || mistake !== undefined}>Save</button>
      ${mayForce && html`<button type="submit" name="force" disabled=${isBusy || mistake !== undefined}>Save over whatever is there</button>`}
      ${cancel}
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
