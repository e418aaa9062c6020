/**
 * The state of the cluster, second by second, from the stream of the node that the page came from.
 */
import type { ClusterStatus } from "#built/api/reports/reports.js";
import type { Overview, Second } from "#built/api/reports/survey-reports.js";
import { EventParser } from "../../util/event-parser.js";
import { useEffect, useState } from "../lib/preact.js";
import { whileSeen } from "../parts/hooks.js";
import { ask, Refusal, refusalInResponse, send } from "./api.js";

export const SECONDS_SHOWN = 180;
const RETRY_MS = 2000;
/** A stream without an event for so long is taken as broken: a node that hangs closes no connection. */
const SILENCE_MS = 6000;

export interface Live {
  readonly overview: Overview;
  /** The figures of each node, by the time of each second. The page keeps those of a node that has gone down. */
  readonly seconds: ReadonlyMap<string, ReadonlyMap<number, Second>>;
  /** Why the stream is not to be had. The overview then has only what `/v1/cluster` says. */
  readonly limit?: string;
}

export interface Connection {
  /** The last known state of the cluster. */
  readonly live?: Live | undefined;
  /** Why nothing newer is known. */
  readonly trouble?: Refusal;
}

/** Follows the cluster while the tab is seen. A new `round` begins anew, such as with another token. */
export function useConnection(round: number): Connection {
  const [connection, setConnection] = useState<Connection>({});
  useEffect(() => {
    let live: Live | undefined;
    const onOverview = (overview: Overview, limit?: string) => {
      live = { overview, seconds: merged(live?.seconds, overview), ...(limit === undefined ? {} : { limit }) };
      setConnection({ live });
    };
    const onTrouble = (trouble: Refusal) => setConnection({ live, trouble });
    // A browser has only six connections to a node, for all its tabs.
    return whileSeen((signal) => follow(signal, onOverview, onTrouble));
  }, [round]);
  return connection;
}

type OnOverview = (overview: Overview, limit?: string) => void;

async function follow(signal: AbortSignal, onOverview: OnOverview, onTrouble: (trouble: Refusal) => void) {
  while (!signal.aborted) {
    try {
      await listen(signal, onOverview);
    } catch (error) {
      if (signal.aborted) return;
      const trouble = error instanceof Refusal ? error : new Refusal(0, "the node does not answer");
      onTrouble(trouble);
      if (trouble.status === 401) return;
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}

async function listen(stop: AbortSignal, onOverview: OnOverview): Promise<void> {
  const silence = new AbortController();
  const signal = AbortSignal.any([stop, silence.signal]);
  const watch = () => setTimeout(() => silence.abort(), SILENCE_MS);
  let timer = watch();
  try {
    const response = await send("v1/cluster/events", { signal });
    if (response.status === 401) throw await refusalInResponse(response);
    if (!response.ok) {
      const { message } = await refusalInResponse(response);
      const cluster = await ask<ClusterStatus>("v1/cluster", { signal });
      return onOverview({ at: cluster.clockMs ?? Date.now(), cluster, findings: [], vitals: [], missing: [] }, message);
    }
    await readEvents(response, (name, data) => {
      clearTimeout(timer);
      timer = watch();
      if (name === "overview") onOverview(data as Overview);
      if (name === "bye") throw new Refusal(0, "the node has stopped");
    });
  } finally {
    clearTimeout(timer);
    silence.abort();
  }
}

function merged(known: Live["seconds"] | undefined, { at, cluster, vitals }: Overview): Live["seconds"] {
  const oldest = at / 1000 - SECONDS_SHOWN - 2;
  const ids = new Set([cluster.self, ...cluster.nodes.map(({ node }) => node)]);
  const told = new Map(vitals.map(({ self, seconds }) => [self, seconds]));
  const secondsOf = (id: string) => [...(known?.get(id)?.values() ?? []), ...(told.get(id) ?? [])];
  return new Map(
    [...ids].map((id) => [id, new Map(secondsOf(id).flatMap((each) => (each.at > oldest ? [[each.at, each]] : [])))]),
  );
}

/**
 * Calls `onEvent` with the name and the JSON of each event of a response, and rejects if the stream breaks. The
 * browser's own `EventSource` cannot send a token.
 */
export async function readEvents(response: Response, onEvent: (name: string, data: unknown) => void): Promise<void> {
  const parser = new EventParser((name, data) => onEvent(name, JSON.parse(data)));
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  for (let chunk = await reader?.read(); chunk?.done === false; chunk = await reader?.read()) parser.push(chunk.value);
}
