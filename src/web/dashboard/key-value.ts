/**
 * The value of a key, and its changes: edit, keep one of the siblings, delete.
 *
 * A change is based on the value that was shown when the user began it, although the screen goes on reading. If the value
 * has changed since, the change is not made. The screen then shows the newer value, and keeps the edit.
 */
import type { StampReport } from "#built/api/reports/reports.js";
import type { ValueResponse } from "#built/api/responses.js";
import { durationText, inDays } from "../../util/text.js";
import { dotText } from "../../util/words.js";
import { type ComponentChildren, h, html, useLayoutEffect, useRef, useState, type VNode } from "../lib/preact.js";
import { Fork } from "../parts/fork.js";
import { Section } from "../parts/shell.js";
import { Refusal } from "./api.js";
import { type Draft, Editor } from "./editor.js";
import { exactTime, expiryWords, lastExpiry } from "./expiry.js";
import {
  hasGone,
  type Intent,
  isSameValue,
  makeChange,
  type Outcome,
  type Shown,
  type Stored,
  type ValueChange,
} from "./key-change.js";
import { ago, Failure } from "./texts.js";
import { sizeOf, textOf, Value } from "./values.js";

interface KeyValueProps extends Shown {
  readonly nowMs: number;
  /** Why the latest read has failed. `stored` is then of an earlier read, and is not shown. */
  readonly failure: Error | undefined;
  /** The key has to be read again. */
  onChanged(outcome: Outcome): void;
}

/** A change that the user has begun. */
interface Begun {
  readonly kind: "edit" | "delete";
  /** The value that the change may replace. */
  readonly base: Stored;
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
const CHANGED = "The value has changed since you began your change. This is the newer value.";
const VANISHED = "The value was deleted or has expired since you began your change.";
const OUTDATED =
  "The value has changed since you read it, so your change was not made. This is the newer value: look at it, and try again if you still want to.";
const GONE = "The value was deleted or has expired since you read it, so your change was not made.";
const OUTLIVED = "What you had seen is deleted, but a newer value was written meanwhile, and has stayed.";

function useChange(props: KeyValueProps, onEnd: () => void) {
  const { stored, onChanged } = props;
  const [begun, setBegun] = useState<Begun | undefined>(undefined);
  const [isBusy, setBusy] = useState(false);
  const [outcome, setOutcome] = useState<Outcome | Error | undefined>(undefined);
  const [timesOutdated, setTimesOutdated] = useState(0);

  // Only a refusal makes the user look at the newer value, so only then does the first one that is shown become the base.
  const wasRefused = useRef(false);
  useLayoutEffect(() => {
    if (!wasRefused.current || begun === undefined) return;
    if (stored.context === begun.base.context && isSameValue(stored, begun.base)) return;
    wasRefused.current = false;
    if (!hasGone(begun.base, stored)) setBegun({ ...begun, base: stored });
  }, [stored, timesOutdated]);

  const begin = (kind: Begun["kind"] | undefined) => {
    setBegun(kind && { kind, base: stored });
    setOutcome(undefined);
    setTimesOutdated(0);
    wasRefused.current = false;
  };
  const end = () => {
    begin(undefined);
    onEnd();
  };
  const make = async (change: ValueChange, intent: Intent = "change") => {
    const base = begun === undefined || intent === "create" ? stored : begun.base;
    setBusy(true);
    const result = await makeChange({ ...props, stored: base }, change, intent).catch((thrown: Error) => thrown);
    setBusy(false);
    if (result === "done" || result === "outlived") end();
    setOutcome(result);
    if (result instanceof Error) return;
    wasRefused.current = result === "outdated";
    if (result === "outdated") setTimesOutdated(timesOutdated + 1);
    onChanged(result);
  };
  return { begun, isBusy, outcome, timesOutdated, begin, end, make };
}

export function KeyValue(props: KeyValueProps): VNode {
  const { stored, failure, nowMs } = props;
  const body = useRef<HTMLElement>(null);
  // The focus is in the editor when that goes. The keyboard then goes on from here, and not from the top of the page.
  const change = useChange(props, () => body.current?.focus({ preventScroll: true }));
  const { begun, isBusy, outcome, timesOutdated, begin, make } = change;
  const { contents } = stored;
  const [first] = contents;
  const draft = draftOf(props);
  const mayForce = timesOutdated >= OUTDATED_MAX;

  const button = (words: string, onClick: () => unknown, style?: string) =>
    html`<button type="button" class=${style} disabled=${isBusy} onClick=${onClick}>${words}</button>`;
  const cancel = button("Cancel", change.end);
  const editWords = draft?.contentType === undefined ? "Change" : contents.length === 1 ? "Edit" : "Write a value";
  const actions = {
    none: [draft && button(editWords, () => begin("edit")), first && button("Delete", () => begin("delete"))],
    delete: [
      first && button("Yes, delete it", () => make({ kind: "delete" }), "main"),
      first && mayForce && button("Delete whatever is there", () => make({ kind: "delete" }, "force")),
      cancel,
    ],
    edit: undefined,
  }[begun?.kind ?? ("none" as const)];

  const branch = (sibling: ValueResponse) => [
    siblingOf(sibling, contents, nowMs),
    button("Keep this one", () => make({ kind: "keep", sibling })),
  ];
  const warning = warningOf(stored, begun, outcome);
  const values = html`${warning && html`<p class="wrong" role="alert" key=${timesOutdated}>${warning}</p>`}
      ${contents.length > 1 && h(Fork, {}, contents.map(branch))}
      ${contents.length === 1 && first && h(Value, { content: first, form: "full" })}
      ${first === undefined && begun === undefined && html`<p class="quiet">Nothing is stored here.</p>`}`;
  const editor =
    begun?.kind === "edit" &&
    h(Editor, {
      draft: draft ?? { text: "", contentType: undefined },
      expiry: expirySentence(props),
      isBusy,
      isGone: hasGone(begun.base, stored),
      mayForce,
      cancel,
      onSave: make,
    });
  const title = contents.length > 1 ? "Siblings" : "Value";
  return h(
    Section,
    failure ? { title: "Value" } : { title, note: noteOf(stored, nowMs), actions },
    html`<div class="stack" ref=${body} tabindex="-1">
      ${failure ? h(Failure, { what: "The read has failed", error: failure }) : values}
      ${editor}
      ${outcome instanceof Error && failureOf(outcome)}
    </div>`,
  );
}

function warningOf(stored: Stored, begun: Begun | undefined, outcome: Outcome | Error | undefined): string | undefined {
  const hasValue = stored.contents.length > 0;
  if (outcome === "outdated") return hasValue ? OUTDATED : GONE;
  if (outcome === "outlived") return hasValue ? OUTLIVED : undefined;
  if (begun === undefined || isSameValue(begun.base, stored)) return undefined;
  return hasValue ? CHANGED : VANISHED;
}

function failureOf(error: Error): VNode {
  const isUnsure = error instanceof Refusal && error.mayHaveApplied;
  const what = isUnsure ? "The change may have been made, so read again before you repeat it" : "The change has failed";
  return h(Failure, { what, error });
}

function noteOf({ contents: [first, second] }: Stored, nowMs: number): ComponentChildren {
  if (first === undefined || second !== undefined) return undefined;
  return [`${first.contentType}, ${sizeOf(first)}`, first.expiresAt && [", ", expiryWords(first.expiresAt, nowMs)]];
}

/** Says what a save does to the expiry. */
function expirySentence({ settings: { ttlMs }, stored: { contents } }: Shown): ComponentChildren {
  if (contents.length === 0) {
    const lasts =
      ttlMs === undefined ? "never expires" : `expires after ${inDays(durationText(ttlMs))}, the bucket's ttl`;
    return `There is no value, so this creates a new key, which ${lasts}.`;
  }
  const expiresAt = lastExpiry(contents);
  return expiresAt === undefined
    ? "The key stays permanent."
    : html`The key keeps its expiry, ${exactTime(expiresAt)}.`;
}

function siblingOf(content: ValueResponse, siblings: readonly ValueResponse[], nowMs: number): VNode {
  return html`<div class="sibling">
    ${h(Value, { content, form: "full" })}
    ${content.written && writtenLines(content.written, siblings, nowMs)}
    ${content.expiresAt && html`<p class="quiet small">${expiryWords(content.expiresAt, nowMs)}</p>`}
  </div>`;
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

/** What an edit begins with; undefined if the key cannot be edited. */
function draftOf({ settings: { type, cells = type }, stored: { contents } }: Shown): Draft | undefined {
  const example = OPERATIONS[cells];
  if (example !== undefined) return { text: example, contentType: undefined };
  if (cells !== "register" && cells !== "siblings") return undefined;
  const { value = "", contentType = "application/json" } = contents[0] ?? {};
  const text = value.length > EDITED_MAX ? undefined : textOf(value);
  // A text field would not give other line ends back as they are.
  return text === undefined || text.includes("\r") ? undefined : { text, contentType };
}
