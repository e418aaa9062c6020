/**
 * One key: its value, what each owner holds, and the trace of the read. Looking at it repairs nothing, so that a
 * difference between the owners stays to be seen.
 *
 * An open screen keeps asking what the owners hold. It reads the key again only when that has changed, so that the trace
 * stays still, and the writers of an agreed key are left alone.
 */
import type { ReplicasReport } from "#built/api/reports/reports.js";
import type { Overview } from "#built/api/reports/survey-reports.js";
import type { EnvelopeResponse } from "#built/api/responses.js";
import { callsOf, needOf, type TimedCall } from "../../util/trace.js";
import { counted, dotText, list, shellWord } from "../../util/words.js";
import { type ComponentChildren, h, html, useRef, useState, type VNode } from "../lib/preact.js";
import { Choice, Command } from "../parts/controls.js";
import { linkTo, Section } from "../parts/shell.js";
import { TraceTimeline } from "../parts/way.js";
import { ask, type Loaded, queryOf, Refusal, refusalInResponse, send } from "./api.js";
import { settingsOf } from "./buckets.js";
import { type Outcome, readStored, type Stored } from "./key-change.js";
import { KeyValue } from "./key-value.js";
import { readTime, useReading } from "./reading.js";
import { ago, Failure, type KeyName, whenLoaded } from "./texts.js";
import { key64Of, Value } from "./values.js";
import { VectorClock } from "./vector-clock.js";

type Replica = ReplicasReport["replicas"][number];

interface Inspection {
  readonly level: string;
  readonly replicas: Loaded<readonly Replica[]>;
  /** What the key holds; undefined if the read has failed. */
  readonly stored: Stored | undefined;
  readonly failure: Error | undefined;
  readonly calls: readonly TimedCall[];
  readonly takenMs: number;
}

const EVERY_MS = 3000;
const ENVELOPE = "application/vnd.murmur+json";
const HOLDS: Readonly<Record<Replica["state"], string>> = {
  same: "has the newest",
  behind: "is behind",
  down: "is down",
  silent: "does not answer",
  refused: "has refused",
  damaged: "has a damaged record",
};

interface KeyProps {
  readonly overview: Overview;
  readonly name: KeyName;
  /** A number that rises when the user looks the key up again, or the feed reports a change. */
  readonly round: number;
}

/** Reads the key. Once it has been read, a failed read leaves `lastStored`, on which an open edit is based. */
function useInspection({ overview, name, round }: KeyProps, level: string, keepsSiblings: boolean) {
  const reading = useReading<Inspection>("", (last) => inspect(name, level, keepsSiblings, last), {
    overview,
    round: `${level} ${round}`,
    everyMs: EVERY_MS,
    valuesOf: ({ stored }) => stored?.contents ?? [],
  });
  const last = useRef<Stored | undefined>(undefined);
  last.current = reading.value?.stored ?? last.current;
  const { error } = reading;
  const hasFailed = error !== undefined && last.current !== undefined;
  const inspection: Inspection | undefined = hasFailed
    ? { level, replicas: { error }, stored: undefined, failure: error, calls: [], takenMs: 0 }
    : reading.value;
  return { reading, inspection, lastStored: last.current };
}

export function Key(props: KeyProps): VNode {
  const { overview, name } = props;
  const { cluster, at } = overview;
  const [level, setLevel] = useState("QUORUM");
  const [repairFailure, setRepairFailure] = useState<Error | undefined>(undefined);
  const settings = settingsOf(cluster, name.bucket);
  const keepsSiblings = (settings.cells ?? settings.type) === "siblings";
  const { reading, inspection, lastStored } = useInspection(props, level, keepsSiblings);
  if (inspection === undefined) return html`${whenLoaded(reading, () => null)}`;
  const { again, atMs } = reading;
  const { replicas, stored, failure, calls, takenMs } = inspection;
  const down = cluster.nodes.flatMap(({ node, state }) => (state === "down" ? node : []));
  const owners = (replicas.value ?? []).map((replica) => (down.includes(replica.node) ? asDown(replica) : replica));
  const reached = owners.filter(isKnown);
  const repair = async () => {
    const response = await read(name, String(reached.length)).catch((error: Error) => error);
    setRepairFailure(
      response instanceof Error ? response : hasEnvelope(response) ? undefined : await refusalInResponse(response),
    );
    again();
  };
  const onChanged = (outcome: Outcome) => {
    // One replica may not have the newer value that the screen must show.
    if (outcome !== "done" && level === "ONE" && reached.length >= needOf("QUORUM", copies)) setLevel("QUORUM");
    again();
  };
  const isBehind = owners.some(({ state }) => state === "behind");
  const copies = owners.length || copiesOf(settings.replication);
  const trace = {
    asked: cluster.self,
    verb: "read",
    need: needOf(inspection.level, copies),
    copies,
    calls,
    down,
  } as const;
  return html`
    <div>
      <p class="lead" role="status">${sentenceOf(inspection, owners)}</p>
      ${atMs && html`<p class="quiet small">${readTime(atMs, at)} It is read again whenever a replica changes.</p>`}
    </div>
    <div class="key-parts">
      <div class="two">
        ${
          lastStored === undefined
            ? h(Section, { title: "Value" }, h(Failure, { what: "The read has failed", error: failure as Error }))
            : html`<div class="stack">
                ${h(KeyValue, { name, settings, stored: lastStored, failure, level: inspection.level, nowMs: at, onChanged })}
                ${keepsSiblings && stored && h(VectorClock, { replicas: owners, siblings: stored.contents })}
              </div>`
        }
        ${h(
          Section,
          {
            title: "Replicas",
            note: html`what each one holds, and <a href=${linkTo("ring", name.bucket, name.key)}>where the key is on the ring</a>`,
            actions: isBehind && html`<button type="button" onClick=${repair}>Repair</button>`,
          },
          whenLoaded(
            replicas,
            () => html`<ul class="holders">${owners.map((each) => holderOf(each, at, owners.every(isKnown)))}</ul>`,
          ),
          isBehind && repairFailure && h(Failure, { what: "The repair has failed", error: repairFailure }),
        )}
      </div>
      ${h(
        Section,
        {
          title: "Trace of this read",
          note: "which replica answered when",
          actions: html`${h(Choice, { name: "How many must answer", of: ["ONE", "QUORUM", "ALL"], value: level, onPick: setLevel })}
            <button type="button" onClick=${again}>Read again</button>`,
        },
        calls.length === 0
          ? html`<p class="quiet">No replica was asked.</p>`
          : h(TraceTimeline, { key: takenMs, trace }),
      )}
      ${h(Command, { text: commandOf(name), why: "draws the same in a terminal" })}
    </div>
  `;
}

const isKnown = ({ state }: Replica): boolean => state === "same" || state === "behind";

/** The bar names a node that is down before the next read has ended, and the screen must not contradict it. */
function asDown({ node }: Replica): Replica {
  return { node, state: "down", rebuilding: false, values: [] };
}

/** A replication is a number, or one for each datacenter. */
function copiesOf(replication: unknown): number {
  return typeof replication === "number"
    ? replication
    : Object.values(replication ?? {}).reduce((sum: number, each) => sum + Number(each), 0);
}

function commandOf({ bucket, key, sort }: KeyName): string {
  const names = [bucket, key].map(shellWord).join(" ");
  const options = `${sort === undefined ? "" : `--sort ${shellWord(sort)} `}--trace`;
  // A name that begins with a dash would be taken for an option.
  const hasDash = bucket.startsWith("-") || key.startsWith("-");
  return `murmur get ${hasDash ? `${options} -- ${names}` : `${names} ${options}`}`;
}

function sentenceOf({ stored, failure }: Inspection, owners: readonly Replica[]): ComponentChildren {
  const idsOf = (fits: (replica: Replica) => boolean) => owners.filter(fits).map(({ node }) => node);
  const behind = idsOf(({ state }) => state === "behind");
  const unknown = idsOf((replica) => !isKnown(replica));
  const rest = unknown.length > 0 ? `Nothing is known of ${list(unknown)}.` : "";
  const say = (title: string, text: string) => html`<b>${title}</b> ${text} ${rest}`;
  const values = stored?.contents.length;
  if (failure instanceof Refusal && failure.status === 0) return say("This key cannot be read at present.", "");
  if (values === undefined) return say("This key does not answer at this consistency level.", "");
  if (values > 1) {
    const text =
      "Their writes were concurrent: no writer had read the others. Keep one, or write a value that merges them.";
    return say(
      values === 2 ? "Two siblings, and both may be right." : `${values} siblings, and all may be right.`,
      text,
    );
  }
  if (behind.length > 0) {
    return say(
      `${list(behind)} ${behind.length === 1 ? "is" : "are"} behind.`,
      "Read repair or anti-entropy will repair that.",
    );
  }
  const answered = owners.length - unknown.length;
  if (unknown.length > 0) {
    const found = values === 0 ? "The read has found no such key." : "";
    return say(`Only ${answered} of ${owners.length} replicas ${answered === 1 ? "has" : "have"} responded.`, found);
  }
  if (values === 0) return say("There is no such key.", "");
  if (owners.length === 0) return say("This key has one value.", "");
  return say("The replicas are in sync.", `${counted(owners.length, "node stores", "nodes store")} this key.`);
}

function holderOf(replica: Replica, nowMs: number, areAllKnown: boolean): VNode {
  const { node, state, values, written, rebuilding } = replica;
  // A replica that has not responded may have a newer value.
  const ofValue = state === "same" && !areAllKnown ? "has this value" : HOLDS[state];
  const holds = state === "same" && values.length === 0 ? "has no value" : ofValue;
  const nothing = written !== undefined ? "deleted or expired" : state === "behind" && "nothing";
  return html`<li class=${state}>
    <b class="mono">${node}</b>
    <div>
      <p>
        <span class="holds">${holds}${rebuilding && ", and is still fetching its data"}</span>
        ${written && html`<span class="quiet small">written ${ago(written.time, nowMs)}${written.node && ` through ${written.node}`}</span>`}
      </p>
      ${values.map((content) => [
        h(Value, { content, form: "short" }),
        content.dot && html`<p class="quiet small held-dot">dot <code>${dotText(content.dot)}</code></p>`,
      ])}
      ${isKnown(replica) && values.length === 0 && nothing && html`<p class="quiet small">${nothing}</p>`}
    </div>
  </li>`;
}

function read(
  { bucket, key, sort }: KeyName,
  level: string,
  more: Readonly<Record<string, string>> = {},
): Promise<Response> {
  const query = queryOf({ r: level, sort, merge: "never", ...more });
  return send(`v1/buckets/${encodeURIComponent(bucket)}/keys64/${key64Of(key)}${query}`, {
    headers: { accept: ENVELOPE },
  });
}

/** A key without a value, or with several, has an envelope too. */
const hasEnvelope = (response: Response) => response.headers.get("content-type")?.startsWith(ENVELOPE) === true;

/** Whether another read would find the same. One that has failed although all replicas respond may well succeed. */
function isCurrent(last: Inspection, { value: replicas }: Inspection["replicas"]): boolean {
  if (replicas === undefined || JSON.stringify(replicas) !== JSON.stringify(last.replicas.value)) return false;
  return last.failure === undefined || !replicas.every(isKnown);
}

async function inspect(
  name: KeyName,
  level: string,
  keepsSiblings: boolean,
  last: Inspection | undefined,
): Promise<Inspection> {
  const path = `v1/replicas64/${encodeURIComponent(name.bucket)}/${key64Of(name.key)}${queryOf({ sort: name.sort })}`;
  const replicas: Inspection["replicas"] = await ask<ReplicasReport>(path).then(
    (report) => ({ value: report.replicas }),
    (error: Error) => ({ error }),
  );
  if (last !== undefined && isCurrent(last, replicas)) return last;
  const response = await read(name, level, { readRepair: "never", ...(keepsSiblings && { written: "true" }) });
  const about = { level, replicas, calls: callsOf(response.headers.get("server-timing")), takenMs: performance.now() };
  if (!hasEnvelope(response)) {
    const failure = await refusalInResponse(response);
    // A wrong name or a missing role is no state of the key.
    if (failure.status < 500) throw failure;
    return { ...about, stored: undefined, failure };
  }
  if (response.status === 300) {
    const { siblings, context } = (await response.json()) as EnvelopeResponse;
    if (siblings[0]?.written) return { ...about, stored: { contents: siblings, context }, failure: undefined };
  } else {
    void response.body?.cancel();
  }
  return readStored(name, level).then(
    (stored) => ({ ...about, stored, failure: undefined }),
    (failure: Error) => {
      // The silence of the asked node is no state of the key.
      if (failure instanceof Refusal && failure.status === 0) throw failure;
      return { ...about, stored: undefined, failure };
    },
  );
}
