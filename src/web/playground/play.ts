/**
 * The screen on which nodes are broken by a click, and requests show what comes of it.
 */

import type { FreshPicture, NodeShown, TailPicture } from "#built/cli/lessons/shown.js";
import type { Action, Outcome, PlayScene } from "#built/cli/playground/api.js";
import { needOf } from "../../util/trace.js";
import { counted, list } from "../../util/words.js";
import { type ComponentChildren, h, html, useState, type VNode } from "../lib/preact.js";
import { Choice } from "../parts/controls.js";
import { useNarrow } from "../parts/hooks.js";
import { Icon, type IconName } from "../parts/marks.js";
import { Head, Section } from "../parts/shell.js";
import { type Beat, mostOf, type Rates, Wave } from "../parts/wave.js";
import { GONE, post, usePolled, useWork } from "./api.js";
import { KeyOnRing } from "./key-on-ring.js";
import { Failure, Fresh, LEVELS, Name, Notes, prose, Race, RequestTrace } from "./pictures.js";

type Offer = readonly [action: Action, icon: IconName, word: string];

const FAULTS: readonly Offer[] = [
  ["stop", "stop", "Stop"],
  ["pause", "pause", "Pause"],
  ["slow", "slow", "Slow"],
  ["cut", "cut", "Cut off"],
];
const CURES = { down: "Start", starting: "Start", paused: "Resume", slow: "Speed up", cut: "Connect" };
const WAVE_SECONDS = 40;

const isRunning = ({ state }: NodeShown) => state === "up" || state === "slow" || state === "cut";

export function Play(): VNode {
  const [traffic, setTraffic] = useState(true);
  const { scene, isGone, refresh } = usePolled<PlayScene>("look", { traffic });
  const lead =
    "These are the real nodes of your cluster. Stop one, slow it down or cut it off, and watch what becomes of your requests.";
  const toggle = html`<label class="check">
    <input type="checkbox" checked=${traffic} onChange=${() => setTraffic(!traffic)} />Some traffic
  </label>`;
  return html`
    <div class="stack">
      ${h(Head, { title: "Go on, break something." }, lead)}${h(Failure, { text: isGone ? GONE : scene?.trouble })}
    </div>
    ${
      scene !== undefined &&
      html`<div class="two bench">${h(Nodes, { scene, refresh, toggle })}${h(Requests, { scene })}</div>
        ${h(KeyOnRing, { scene })}
        <div class="two">${h(Freshness, { scene })}${h(Hedging, { scene })}</div>`
    }
  `;
}

function Nodes({
  scene,
  refresh,
  toggle,
}: {
  scene: PlayScene;
  refresh(): Promise<void>;
  toggle: VNode;
}): ComponentChildren {
  const { isBusy, failure, run } = useWork();
  const beats = scene.seconds.map((seconds) => seconds.map((second) => second ?? undefined));
  const most = mostOf(beats.flatMap((each) => each.slice(-WAVE_SECONDS)));
  const isWhole = scene.nodes.every(({ state }) => state === "up");
  const healAll = () => run(() => post("heal").finally(refresh));
  const actions = html`${toggle}<button type="button" aria-disabled=${isWhole || isBusy} onClick=${healAll}>${isBusy ? "Healing…" : "Heal all"}</button>`;
  const rows = scene.nodes.map((node, index) => {
    const hints = scene.kept.filter(({ owner }) => owner === node.id).reduce((sum, kept) => sum + kept.hints, 0);
    return h(NodeRow, { key: node.id, node, hints, beats: beats[index] ?? [], most, refresh });
  });
  return h(Section, { title: "Nodes", actions }, html`<ul class="stage">${rows}</ul>`, h(Failure, { text: failure }));
}

interface NodeRowProps {
  readonly node: NodeShown;
  /** The number of hints that other nodes keep for this one. */
  readonly hints: number;
  readonly beats: readonly Beat[];
  readonly most: Rates;
  refresh(): Promise<void>;
}

function NodeRow({ node, hints, beats, most, refresh }: NodeRowProps): VNode {
  const { isBusy, failure, run } = useWork();
  const isNarrow = useNarrow();
  const seconds = isNarrow ? WAVE_SECONDS / 2 : WAVE_SECONDS;
  const offers: readonly Offer[] = node.state === "up" ? FAULTS : [["heal", "start", CURES[node.state]]];
  const button = ([action, icon, word]: Offer) => {
    const act = async ({ currentTarget }: Event) => {
      const group = (currentTarget as HTMLElement).parentElement as HTMLElement;
      // The button is replaced by others. The keyboard stays in its row.
      group.focus({ preventScroll: true });
      await run(() => post("act", { node: node.id, action }).finally(refresh));
    };
    const isWaiting = isBusy || node.state === "starting";
    return html`<button key=${word} type="button" class=${action === "heal" ? "cure" : "plain"} aria-disabled=${isWaiting}
      aria-label="${word} ${node.id}" title="${word} ${node.id}" onClick=${act}>
      ${h(Icon, { of: icon })}<span>${word}</span>
    </button>`;
  };
  const words = `${counted(hints, "write waits", "writes wait")}${isNarrow ? "" : " for it"}`;
  return html`<li class="actor">
    ${h(Name, { node })}
    ${hints > 0 ? h(Notes, { hints, most: 48, words }) : h(Wave, { beats, seconds, most, isSmall: true })}
    <div class="acts" role="group" aria-label=${node.id} tabindex="-1">
      ${node.isOutside ? html`<span class="quiet small">Started elsewhere: stop it there.</span>` : offers.map(button)}
    </div>
    ${h(Failure, { text: failure })}
  </li>`;
}

function Requests({ scene: { nodes, key, owners } }: { readonly scene: PlayScene }): ComponentChildren {
  const [levels, setLevels] = useState({ write: "QUORUM", read: "QUORUM" });
  const [chosen, setChosen] = useState("");
  const [last, setLast] = useState<{ outcome?: Outcome; number: number }>({ number: 0 });
  const { isBusy, failure, run } = useWork();
  const running = nodes.filter(isRunning).map(({ id }) => id);
  const node = running.includes(chosen) ? chosen : running[0];
  const row = (verb: "write" | "read", word: string) => {
    const send = async () =>
      setLast({ outcome: await post<Outcome>(verb, { node, level: levels[verb] }), number: last.number + 1 });
    const onPick = (level: string) => setLevels({ ...levels, [verb]: level });
    return html`<button type="button" class="main" disabled=${node === undefined} aria-disabled=${isBusy}
        onClick=${() => run(send)}>${word}</button>
      ${h(Choice, { name: `Level of the ${verb}`, of: LEVELS, value: levels[verb], onPick })}`;
  };
  const through = html`<label class="check">through
    <select value=${node} onChange=${(event: Event) => setChosen((event.target as HTMLSelectElement).value)}>
      ${running.map((id) => html`<option key=${id} value=${id}>${id}</option>`)}
    </select>
  </label>`;
  const copies = owners.length;
  const note = copies > 0 && html`<span class="wide-only">its key belongs to ${list(owners, 5)}</span>`;
  const { outcome, number } = last;
  return h(
    Section,
    { title: "One request", note, actions: through },
    html`<div class="asks">
        ${row("write", "Write")}${row("read", "Read")}
        ${copies > 0 && h(Overlap, { written: needOf(levels.write, copies), read: needOf(levels.read, copies), copies })}
      </div>
      <p role="status" class="outcome ${outcome?.isWrong ? "wrong" : ""}">${outcome && prose(outcome.words)}</p>
      ${h(Failure, { text: failure })}
      ${
        outcome === undefined
          ? html`<p class="empty"><span>Write or read <code>${key}</code>, and its trace is drawn here.</span></p>`
          : h(RequestTrace, { key: number, picture: outcome.picture })
      }`,
  );
}

/** The copies of a key, once for the write and once for the read. Where both are filled, the read meets the write. */
function Overlap({ written, read, copies }: { written: number; read: number; copies: number }): VNode {
  const isSure = written + read > copies;
  const column = (_: unknown, index: number) => {
    const isWritten = index >= copies - written;
    const isRead = index < read;
    return html`<span class=${isWritten && isRead ? "both" : ""}>
      <i class=${isWritten ? "written" : ""} /><i class=${isRead ? "read" : ""} />
    </span>`;
  };
  return html`<div class="overlap">
    <div aria-hidden="true">${Array.from({ length: copies }, column)}</div>
    <p class="small quiet">
      Of N = ${copies} replicas, a write waits for W = ${written} and a read for R = ${read}.
      <strong><b>R + W ${isSure ? ">" : "≤"} N:</b> <b>${read} + ${written} is ${isSure ? "" : "not "}more than ${copies},</b></strong>${" "}
      so a read ${isSure ? "always meets" : "may miss"} the last write.
    </p>
  </div>`;
}

/** A button that runs an experiment, and its last result. */
function useExperiment<Result>(name: string, word: string, { isMeasuring }: PlayScene) {
  const [result, setResult] = useState<Result | undefined>(undefined);
  const { isBusy, failure, run } = useWork();
  const start = () => run(async () => setResult(await post<Result>(name)));
  const actions = html`<button type="button" aria-disabled=${isBusy} onClick=${start}>${isBusy ? "Running…" : word}</button>`;
  const isOver = !isMeasuring && failure?.startsWith("another measurement");
  return { result, actions, failure: h(Failure, { text: isOver ? undefined : failure }) };
}

function Freshness({ scene }: { readonly scene: PlayScene }): ComponentChildren {
  const { result, actions, failure } = useExperiment<FreshPicture>("measure", "Measure", scene);
  const words =
    "Each dot is a read right after a write, through another node. A red ring: it got an older value. Meanwhile each message between nodes takes 5 ms.";
  const picture = h(Fresh, { levels: result?.levels });
  return h(Section, { title: "Fresh or fast?", actions }, html`<p class="about quiet">${words}</p>`, failure, picture);
}

function Hedging({ scene }: { readonly scene: PlayScene }): ComponentChildren {
  const { result, actions, failure } = useExperiment<TailPicture>("race", "Race", scene);
  const words =
    "500 reads without hedging, and 500 that ask a spare replica when one is late. Meanwhile 2 % of all messages are 60 ms late.";
  const picture = h(Race, { picture: result });
  return h(
    Section,
    { title: "The slow one in a hundred", actions },
    html`<p class="about quiet">${words}</p>`,
    failure,
    picture,
  );
}
