/**
 * Keeps what a screen has read of users' data true: it reads again when a node's state changes or a shown value
 * expires, and says when it has read.
 */
import type { ClusterStatus } from "#built/api/reports/reports.js";
import type { Overview } from "#built/api/reports/survey-reports.js";
import { html, useEffect, useRef, useState, type VNode } from "../lib/preact.js";
import { type Loaded, useLoaded } from "./api.js";
import { type Expiring, hasExpired } from "./expiry.js";
import { ago } from "./texts.js";

interface ReadingOptions<Value> {
  readonly overview: Overview;
  /** A new round reads again. */
  readonly round: string | number;
  readonly everyMs?: number;
  /** The users' values that the screen shows. */
  valuesOf(value: Value): readonly Expiring[];
}

export interface Reading<Value> extends Loaded<Value> {
  /** When the read of `value` began, by the clock of the cluster. */
  readonly atMs: number | undefined;
  again(): void;
}

/** A repetition after `everyMs` gives `load` its `last` value, which it may return to say that nothing has changed. */
export function useReading<Value>(
  name: string,
  load: (last: Value | undefined) => Promise<Value>,
  { overview: { at, cluster }, round, everyMs, valuesOf }: ReadingOptions<Value>,
): Reading<Value> {
  const [ownRound, setOwnRound] = useState(0);
  const again = () => setOwnRound((last) => last + 1);
  const nowMs = useRef(at);
  nowMs.current = at;

  // Each round calls the `read` of the drawing that began it, and so begins without a last value.
  let last: { readonly value: Value; readonly atMs: number } | undefined;
  const read = async () => {
    const atMs = nowMs.current;
    const value = await load(last?.value);
    if (last === undefined || value !== last.value) last = { value, atMs };
    return last;
  };
  const { value: found, error } = useLoaded(name, read, {
    everyMs,
    round: `${round} ${ownRound} ${statesOf(cluster)}`,
  });

  // A replica whose clock is behind may return an expired value again. The next read then waits for the clock's next tick.
  const isDue = found !== undefined && found.atMs < at && valuesOf(found.value).some((each) => hasExpired(each, at));
  useEffect(() => {
    if (isDue) again();
  }, [isDue, found]);

  return { ...(found && { value: found.value }), ...(error && { error }), atMs: found?.atMs, again };
}

/** All of the cluster that decides which replicas a read finds. */
function statesOf({ nodes, layout, step }: ClusterStatus): string {
  const states = nodes.map(({ node, state, rebuilding = 0 }) => [node, state, rebuilding > 0]);
  return [layout.digest, step, ...states].join();
}

/** "Read 40 s ago, at 10:00:07 AM." */
export function readTime(atMs: number, nowMs: number): VNode {
  const time = new Date(atMs);
  return html`Read ${ago(time.toISOString(), nowMs)}, at ${time.toLocaleTimeString()}.`;
}
