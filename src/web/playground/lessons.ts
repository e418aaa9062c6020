/**
 * The list of lessons, and the screen of one: its steps at the left, and what they have shown at the right.
 */

import type {
  Exchange,
  LessonNamed,
  LessonShown,
  Mark,
  NodeShown,
  Picture,
  StepShown,
} from "#built/cli/lessons/shown.js";
import type { Scene, Walk } from "#built/cli/playground/api.js";
import { counted, list } from "../../util/words.js";
import { type ComponentChildren, h, html, useEffect, useRef, useState, type VNode } from "../lib/preact.js";
import { asTyped } from "../parts/command-name.js";
import { useMedia } from "../parts/hooks.js";
import { Icon } from "../parts/marks.js";
import { Head, linkTo, remembered } from "../parts/shell.js";
import { post, usePolled, useWork } from "./api.js";
import { Drawn, Failure, Name, Notes, prose } from "./pictures.js";
import { Sign } from "./signs.js";

const doneNote = (name: string) => `murmur-lesson-${name}`;

export function LessonList({ lessons }: { readonly lessons: readonly LessonNamed[] }): VNode {
  const lead =
    "Guess first, then see it happen. Lessons run on five real nodes of their own, so your data are safe. In a terminal: `murmur lesson quorums`";
  const entry = ({ name, title, about }: LessonNamed) => html`<li>
    <a href=${linkTo("lessons", name)}>
      ${h(Sign, { of: name })}
      <div><h2>${title}</h2><span class="quiet">${about}</span></div>
      ${remembered("localStorage", doneNote(name)) && html`<span class="done small quiet">${h(Icon, { of: "done" })}done</span>`}
    </a>
  </li>`;
  return html`${h(Head, { title: "Things that go wrong" }, prose(lead))}<ol class="index">${lessons.map(entry)}</ol>`;
}

interface LessonProps {
  readonly named: LessonNamed;
  readonly next: LessonNamed | undefined;
}

export function Lesson(props: LessonProps): ComponentChildren {
  const [attempt, setAttempt] = useState(0);
  return h(Attempt, { ...props, key: attempt, again: () => setAttempt(attempt + 1) });
}

/** Begins the lesson, and leaves it when its screen goes. */
function Attempt({ named, next, again }: LessonProps & { again(): void }): VNode {
  const [walk, setWalk] = useState<Walk | undefined>(undefined);
  const { isBusy, failure, run } = useWork();
  const { scene, refresh } = usePolled<Scene>("lesson/look");
  useEffect(() => {
    const begun = post<Walk>("lesson/begin", { name: named.name });
    const leave = () => void begun.then(({ id }) => post("lesson/leave", { id })).catch(() => {});
    void run(() => begun.then(setWalk).then(refresh));
    addEventListener("pagehide", leave);
    return () => {
      removeEventListener("pagehide", leave);
      leave();
    };
  }, []);
  const act = (index: number, guess: number | undefined) =>
    run(async () => {
      const after = await post<Walk>("lesson/step", { id: walk?.id, index, guess });
      await refresh();
      if (after.lesson.steps.at(-1)?.seen !== undefined) remembered("localStorage", doneNote(named.name), "done");
      setWalk(after);
    });
  const trouble =
    failure === undefined
      ? undefined
      : html`${h(Failure, { text: failure })}<div><button type="button" onClick=${again}>Begin again</button></div>`;
  const waiting = html`<p class="empty" role="status">The nodes for this lesson are starting…</p>`;
  return html`<div class="stack">
      <p class="quiet"><a href=${linkTo("lessons")}>Lessons</a> · ${named.about}</p>
      ${h(Head, { title: named.title }, walk?.lesson.lead)}
    </div>
    ${
      walk === undefined
        ? html`<div class="stack">${trouble ?? waiting}</div>`
        : h(Steps, { lesson: walk.lesson, next, scene, isBusy, trouble, act })
    }`;
}

interface StepsProps {
  readonly lesson: LessonShown;
  readonly next: LessonNamed | undefined;
  readonly scene: Scene | undefined;
  readonly isBusy: boolean;
  /** What is shown in place of the next guess, after a failure. */
  readonly trouble: VNode | undefined;
  act(index: number, guess: number | undefined): void;
}

function Steps({ lesson, next, scene, isBusy, trouble, act }: StepsProps): VNode {
  const isNarrow = useMedia("(max-width: 1000px)");
  /** An earlier step whose result the learner has asked for. */
  const [recalled, recall] = useState<number | undefined>(undefined);
  const done = lesson.steps.filter(({ seen }) => seen !== undefined).length;
  const isOver = done === lesson.steps.length;
  const inSight = recalled ?? Math.max(0, done - 1);
  const isLive = !isOver && inSight >= done - 1;
  const sight = h(StepResult, { key: done > 0 && inSight, lesson, index: inSight, scene: isLive ? scene : undefined });
  const item = (step: StepShown, index: number) => {
    if (index > done) return html`<li class="later"><h2>${step.title}</h2></li>`;
    const run = (guess?: number) => {
      recall(undefined);
      act(index, guess);
    };
    const show = html`<button type="button" class="plain small" aria-label="Show step ${index + 1} again"
      aria-pressed=${index === inSight} onClick=${() => recall(index)}>Show</button>`;
    return html`<li class=${index < done ? "did" : "next"}>
      <div class="step-head"><h2>${step.title}</h2>${index < done && done > 1 && show}</div>
      <p class="quiet">${prose(step.text)}</p>
      ${index < done ? h(Found, { step }) : (trouble ?? h(Guess, { step, isBusy, act: run }))}
      ${isNarrow && index === inSight && sight}
    </li>`;
  };
  const onward = next === undefined ? linkTo() : linkTo("lessons", next.name);
  const moral = html`<p class="quiet">${prose(lesson.moral.text)}</p>
    <pre class="value">${asTyped(lesson.moral.code)}</pre>
    <p><a href=${onward}>${next === undefined ? "Back to the playground" : `Next: ${next.title}`}</a></p>`;
  return html`<div class="lesson">
    <ol class="steps">
      ${lesson.steps.map(item)}
      <li class=${isOver ? "next" : "later"}><h2>In practice</h2>${isOver && moral}</li>
    </ol>
    ${!isNarrow && sight}
  </div>`;
}

function Guess({ step, isBusy, act }: { step: StepShown; isBusy: boolean; act(guess?: number): void }): VNode {
  const [guess, setGuess] = useState<number | undefined>(undefined);
  return html`<fieldset class="guess" disabled=${isBusy}>
      <legend>${step.question}</legend>
      ${step.options.map(
        (option, index) => html`<label>
          <input type="radio" name="guess" checked=${guess === index} onChange=${() => setGuess(index)} />${option}
        </label>`,
      )}
    </fieldset>
    <div>
      <button type="button" class=${guess === undefined ? "" : "main"} aria-disabled=${isBusy} onClick=${() => act(guess)}>
        ${isBusy ? "Watch…" : step.action}
      </button>
    </div>`;
}

function Found({ step: { options, seen } }: { step: StepShown }): VNode {
  const ref = useRef<HTMLElement>(null);
  // The button that had the focus is gone. A screen reader now reads what was found.
  useEffect(() => ref.current?.focus(), []);
  const { guess, answer, words = "" } = seen ?? {};
  const verdict = guess === answer ? ", and so it was." : ". It went otherwise:";
  return html`<div class="found" ref=${ref} tabindex="-1">
    ${guess !== undefined && html`<p class="small quiet">You guessed “${options[guess]}”${verdict}</p>`}
    <p>${prose(words)}</p>
  </div>`;
}

/** What a step has shown. With a `scene` the nodes are shown as they are now, else as they were then. */
function StepResult({ lesson, index, scene }: { lesson: LessonShown; index: number; scene: Scene | undefined }): VNode {
  const { exchanges = [], picture, nodes = [], marks = lesson.marks } = lesson.steps[index]?.seen ?? {};
  const shown = scene?.nodes ?? nodes;
  const exchange = ({ at, request, answer, isRefused }: Exchange) => html`<li>
    <b>${at}</b><span>${request}</span><span class=${isRefused ? "wrong" : "said"}>${answer}</span>
  </li>`;
  const row = (node: NodeShown) => {
    const mark: Mark | undefined = marks[node.id];
    // A node that is cut off from all says so itself.
    const apart = node.apart.filter((other) => shown.find(({ id }) => id === other)?.state !== "cut");
    const kept = scene?.kept.filter(({ keeper }) => keeper === node.id) ?? [];
    return html`<li class="actor">
      ${h(Name, { node })}
      <div class="node-facts">
        ${mark && html`<span class="mark ${mark.fill}"><span>${prose(mark.text)}</span></span>`}
        ${kept.map(({ owner, hints }) => h(Notes, { hints, most: 16, words: `keeps ${counted(hints, "hint")} for ${owner}` }))}
        ${node.state !== "cut" && apart.length > 0 && html`<span class="wrong">cannot reach ${list(apart)}</span>`}
      </div>
    </li>`;
  };
  const part = (title: string, body: ComponentChildren) => html`<div><h3>${title}</h3>${body}</div>`;
  return html`<section class="sight" aria-label="What was seen">
    ${picture !== undefined && part(captionOf(picture), h(Drawn, { picture }))}
    ${part(
      scene === undefined && nodes.length > 0 ? `The nodes after step ${index + 1}` : "The nodes, live",
      html`<ul class="stage">${shown.map(row)}</ul>`,
    )}
    ${exchanges.length > 0 && part("Requests and answers", html`<ul class="exchanges mono">${exchanges.map(exchange)}</ul>`)}
  </section>`;
}

function captionOf(picture: Picture): string {
  if (picture.kind === "way") return `The ${picture.verb} at ${picture.level} through ${picture.asked}`;
  if (picture.kind === "ring") return picture.before === undefined ? "The ring" : "The ring after the join";
  if (picture.kind === "fresh") return "A dot for each read right after a write";
  return picture.kind === "tail" ? "The share of reads that took longer than a time" : "The values of the cart";
}
