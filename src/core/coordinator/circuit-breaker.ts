/**
 * A circuit breaker for each peer (Nygard, Release It!, 2007): after several failures in a row a peer gets no requests
 * for a while. It is *skipped*, and counts toward no level.
 *
 * Membership cannot replace it: a peer whose disk hangs, or that is overloaded, still responds to every ping. The
 * ranking by latency (replica-latency.ts) cannot either: it asks other replicas first, but a write goes to all
 * replicas, and a level that needs the slow one waits for it. With an open breaker other nodes keep hints, and a level
 * that cannot be met fails at once, not at its deadline.
 */

import { jitter, type Random } from "../../util/seeded-random.js";
import type { Limits } from "../config/limits.js";
import type { Clock, Meter, NodeId } from "../ports.js";
import { isOverload, type Refused, type Request, traitsOf } from "../rpc/messages.js";
import type { RpcCall } from "../rpc/rpc.js";
import { neededDisk } from "./replica-lag.js";
import { isAgreedRead } from "./replica-latency.js";

/**
 * Each kind of work has a circuit of its own. A peer whose disk hangs may still respond to every read, and to the
 * proposals and promises of consensus.
 */
const WORKS = ["read", "write", "consensus"] as const;
type Work = (typeof WORKS)[number];

interface Circuit {
  failures: number;
  /** How many times in a row the circuit was opened. */
  openings: number;
  openUntilMs: number;
  /**
   * When the peer last responded, or the circuit was last opened. Failures of requests that were sent earlier do not
   * count.
   */
  judgedMs: number;
}

/** After so many failures in a row the circuit opens. */
const FAILURES_MAX = 10;
const JITTER = 0.3;

/**
 * The state of all circuits. Pure: time comes as an argument.
 *
 * When its time is over, a circuit is half open: the peer counts as up again. The first response closes the circuit,
 * and the next failure opens it for twice as long, up to a bound. The times have a random part, so that not all
 * coordinators try the peer again at the same moment.
 */
export class CircuitBreaker {
  private readonly circuits: Readonly<Record<Work, Map<NodeId, Circuit>>> = {
    read: new Map(),
    write: new Map(),
    consensus: new Map(),
  };
  /** No circuit is open after this time, which spares each request of a healthy cluster the lookups. */
  private anyOpenUntilMs = 0;

  constructor(
    private readonly limits: Pick<Limits, "breakerOpenMs" | "breakerOpenMsMax">,
    private readonly random: Random,
  ) {}

  /** Whether the peer gets no requests: it is enough that one of its circuits is open. */
  isOpen(node: NodeId, nowMs: number): boolean {
    if (nowMs >= this.anyOpenUntilMs) return false;
    for (const work of WORKS) if (nowMs < this.circuitOf(node, work).openUntilMs) return true;
    return false;
  }

  /** The peer has responded. Returns whether that closed its circuit. */
  onResponded(node: NodeId, work: Work, nowMs: number): boolean {
    const circuit = this.circuitOf(node, work);
    const wasOpened = circuit.openings > 0;
    circuit.failures = 0;
    circuit.openings = 0;
    circuit.openUntilMs = 0;
    circuit.judgedMs = nowMs;
    return wasOpened;
  }

  /**
   * Notes that the peer was overloaded, or silent until the deadline of a request that was sent at `askedMs`. Returns
   * whether that opened its circuit. If the peer has responded to other requests since `askedMs`, for example after a
   * restart, this counts as no failure.
   */
  onFailed(node: NodeId, work: Work, askedMs: number, nowMs: number): boolean {
    const circuit = this.circuitOf(node, work);
    if (askedMs < circuit.judgedMs) return false;
    circuit.failures++;
    const isHalfOpen = circuit.openings > 0 && nowMs >= circuit.openUntilMs;
    if (circuit.openings === 0 ? circuit.failures < FAILURES_MAX : !isHalfOpen) return false;
    const { breakerOpenMs, breakerOpenMsMax } = this.limits;
    const openMs = Math.min(breakerOpenMsMax, breakerOpenMs * 2 ** circuit.openings);
    circuit.openings++;
    circuit.openUntilMs = nowMs + jitter(this.random, openMs, JITTER);
    this.anyOpenUntilMs = Math.max(this.anyOpenUntilMs, circuit.openUntilMs);
    circuit.judgedMs = nowMs;
    return true;
  }

  /**
   * The peer is up again after it was down: its circuits are half open at once. What it left without a response before
   * says nothing about it now.
   */
  onUp(node: NodeId, nowMs: number): void {
    for (const work of WORKS) {
      const circuit = this.circuitOf(node, work);
      circuit.openUntilMs = Math.min(circuit.openUntilMs, nowMs);
      circuit.judgedMs = nowMs;
    }
  }

  private circuitOf(node: NodeId, work: Work): Circuit {
    const known = this.circuits[work].get(node);
    if (known !== undefined) return known;
    const circuit = { failures: 0, openings: 0, openUntilMs: 0, judgedMs: Number.NEGATIVE_INFINITY };
    this.circuits[work].set(node, circuit);
    return circuit;
  }
}

interface CircuitBreakerHost {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly meter: Meter;
  readonly limits: Pick<Limits, "breakerPatienceMs">;
  /** Runs a step later in this turn; see turn.ts. */
  readonly later: (callback: () => void) => void;
}

const OPEN: Refused = { kind: "refused", reason: "overloaded" };
const NO_CANCEL = () => {};

/** What an error says after the name of a replica that was not asked. */
export const SKIPPED = "is skipped after repeated timeouts or refusals";

/** What an error says after the name of a replica whose call has ended in a refusal. */
export function refusalText(reply: Refused): string {
  return reply === OPEN ? SKIPPED : `refused (${reply.reason})`;
}

function workOf(request: Request): Work {
  if (!traitsOf(request).writes || isAgreedRead(request)) return "read";
  return request.kind === "prepare" || request.kind === "propose" ? "consensus" : "write";
}

/**
 * Refuses requests at once, without sending them, while the peer's circuit is open. Then a write becomes a hint, and a
 * read asks a spare replica.
 */
export function withCircuitBreaker(host: CircuitBreakerHost, breaker: CircuitBreaker, call: RpcCall): RpcCall {
  const { self, clock, meter, limits, later } = host;
  const onResponded = (peer: NodeId, work: Work) => {
    const nowMs = clock.nowMs();
    if (breaker.onResponded(peer, work, nowMs))
      meter.gauge("murmur_breaker_open", breaker.isOpen(peer, nowMs) ? 1 : 0, { peer });
  };
  const onFailed = (peer: NodeId, work: Work, askedMs: number) => {
    if (!breaker.onFailed(peer, work, askedMs, clock.nowMs())) return;
    meter.count("murmur_breaker_openings_total", { peer });
    meter.gauge("murmur_breaker_open", 1, { peer });
  };
  const guardedCall: RpcCall = (to, request, timeoutMs, onReply) => {
    if (to === self) return call(to, request, timeoutMs, onReply);
    const askedMs = clock.nowMs();
    if (breaker.isOpen(to, askedMs)) {
      later(() => onReply(OPEN));
      return NO_CANCEL;
    }
    const work = workOf(request);
    return call(to, request, timeoutMs, (reply) => {
      if (reply === undefined) {
        // Silence for a short time does not mean that the peer has a problem.
        if (timeoutMs >= limits.breakerPatienceMs) onFailed(to, work, askedMs);
      } else if (!isOverload(reply)) {
        if (work !== "write" || neededDisk(reply)) onResponded(to, work);
      }
      // An overloaded peer refuses reads first, to have time for writes. So a refused read must not stop the writes.
      else if (work !== "read") onFailed(to, work, clock.nowMs());
      onReply(reply);
    });
  };
  return guardedCall;
}
