/**
 * Starts an empty node again when it has guessed its layout wrongly.
 *
 * A new node that reaches no member takes the cluster for new, and computes a layout from its file. That is usual when
 * all nodes start at once. When it meets a member later, it begins again, and joins. Its caller keeps the same handle.
 */
import type { RunningNode, StartOutcome } from "./start.js";

/** The failure of a node that has to begin again. */
export const MUST_REJOIN = "the cluster has another layout than this empty node has assumed";
const REJOINS_MAX = 3;

export interface Rejoining {
  /** Whether the node may fail with `MUST_REJOIN`. */
  readonly mayRejoin: boolean;
  /** Whether an earlier start has failed so. The node then knows that the cluster is not new. */
  readonly isRejoin: boolean;
}

/** Starts a node once. */
type Start = (rejoining: Rejoining, onOutcome: (outcome: StartOutcome) => void) => void;

export function startRejoining(start: Start, onOutcome: (outcome: StartOutcome) => void): void {
  let rejoins = 0;
  const attempt = (onEnd: (outcome: StartOutcome) => void) =>
    start({ isRejoin: rejoins > 0, mayRejoin: rejoins++ < REJOINS_MAX }, (outcome) =>
      !outcome.ok && outcome.message === MUST_REJOIN ? attempt(onEnd) : onEnd(outcome),
    );
  attempt((outcome) => onOutcome(outcome.ok ? { ok: true, running: handleOf(outcome.running, attempt) } : outcome));
}

function handleOf(first: RunningNode, attempt: (onEnd: (outcome: StartOutcome) => void) => void): RunningNode {
  /** The running node. It is undefined while the node starts again, and after that start has failed. */
  let node: RunningNode | undefined;
  let isRejoining = false;
  let onStopped: (() => void) | undefined;
  let fatal: string | undefined;
  let onFatal: ((message: string) => void) | undefined;
  /** The callbacks that the caller has registered. They are registered with each restarted node too. */
  const registrations: ((to: RunningNode) => void)[] = [];
  const register = (registration: (to: RunningNode) => void) => {
    registrations.push(registration);
    if (node !== undefined) registration(node);
  };
  const fail = (message: string) => {
    fatal = message;
    onFatal?.(message);
  };
  const onRejoined = (outcome: StartOutcome) => {
    isRejoining = false;
    if (onStopped !== undefined) return outcome.ok ? outcome.running.stop(onStopped) : onStopped();
    return outcome.ok ? use(outcome.running) : fail(outcome.message);
  };
  const use = (running: RunningNode) => {
    node = running;
    for (const registration of registrations) registration(running);
    running.onFatal((message) => {
      if (message !== MUST_REJOIN) return fail(message);
      if (node !== running || onStopped !== undefined) return;
      node = undefined;
      isRejoining = true;
      running.stop(() => attempt(onRejoined));
    });
  };
  use(first);
  return {
    httpUrl: first.httpUrl,
    peerPort: first.peerPort,
    waitsFor: () => (node === undefined ? MUST_REJOIN : node.waitsFor()),
    unansweredMs: (peer) => node?.unansweredMs(peer) ?? 0,
    onReady(fn) {
      let pending: (() => void) | undefined = fn;
      register((to) =>
        to.onReady(() => {
          pending?.();
          pending = undefined;
        }),
      );
    },
    onStopRequest: (fn) => register((to) => to.onStopRequest(fn)),
    onFatal(fn) {
      onFatal = fn;
      if (fatal !== undefined) fn(fatal);
    },
    stop(fn) {
      onStopped = fn;
      if (node !== undefined) node.stop(fn);
      else if (!isRejoining) fn();
    },
  };
}
