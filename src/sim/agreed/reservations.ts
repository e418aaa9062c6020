/**
 * Clients of agreed values that expire, which seat.ts checks. They reserve a seat if it is free, read it, and renew
 * what they have read a while ago. A value's text is the time of its expiry, so the checks need not trust the store's.
 */

import { EMPTY_CONTEXT, highestTimeUs } from "../../core/crdt/causal-context.js";
import type { View } from "../../core/crdt/lattice.js";
import type { NodeId } from "../../core/ports.js";
import { between, happens, pick } from "../../util/seeded-random.js";
import type { ClientHost } from "../client-host.js";
import { failureText } from "../trace.js";
import { type AgreedLoad, putOf, requestFor, textIn, unchangedSince } from "./load.js";
import { type Reservation, Seat } from "./seat.js";

const TTL_MS_MAX = 2000;
/** The first seat is held for longer, so that its last value outlasts the clients and is left to the sweep. */
const FIRST_TTL_MS_MAX = 10_000;
const RESERVE_CHANCE = 0.2;
const RENEW_CHANCE = 0.15;
const FREE: View = { contents: [], context: EMPTY_CONTEXT };

export class Reservations implements AgreedLoad {
  readonly keys: readonly string[];
  private readonly seats: ReadonlyMap<string, Seat>;
  private requests = 0;

  constructor(
    private readonly host: ClientHost,
    seats: number,
  ) {
    const nowMs = () => host.cluster.clock.wallMs();
    this.keys = Array.from({ length: seats }, (_, index) => `seat ${index + 1}`);
    this.seats = new Map(this.keys.map((key) => [key, new Seat({ ...host, nowMs })]));
  }

  begin(node: NodeId): void {
    const { cluster, random } = this.host;
    const key = pick(random, this.keys);
    if (happens(random, RESERVE_CHANCE)) return this.replace(node, key, FREE);
    const check = this.beginRead(`read ${++this.requests} of ${key} at ${node}`, key);
    cluster.member(node).read(requestFor(key), (outcome) => {
      if (!outcome.ok) return;
      check(outcome.view);
      if (happens(random, RENEW_CHANCE))
        cluster.clock.after(between(random, 0, TTL_MS_MAX), () => this.replace(node, key, outcome.view));
    });
  }

  whyUnreadable(node: NodeId, timeoutMs: number): string | undefined {
    for (const key of this.keys) {
      const name = `last read of ${key} at ${node}`;
      const check = this.beginRead(name, key);
      const outcome = this.host.cluster.read(node, requestFor(key, timeoutMs));
      if (!outcome.ok) return failureText(name, outcome);
      check(outcome.view);
    }
    return undefined;
  }

  private beginRead(name: string, key: string): (view: View) => void {
    const check = (this.seats.get(key) as Seat).begin(name);
    return (view) => {
      this.host.say(`${name}: ${textIn(view) || "free"}`);
      check(reservationIn(view));
    };
  }

  private replace(node: NodeId, key: string, view: View): void {
    const { cluster, random } = this.host;
    if (!this.host.serves(node)) return;
    const name = `reservation ${++this.requests} of ${key} at ${node}`;
    const seat = this.seats.get(key) as Seat;
    const check = seat.begin(name);
    const replaced = reservationIn(view);
    const ttlMsMax = key === this.keys[0] ? FIRST_TTL_MS_MAX : TTL_MS_MAX;
    const wantedMs = Math.floor(cluster.clock.wallMs()) + between(random, 1, ttlMsMax);
    const expiresAtMs = Math.max(wantedMs, replaced?.expiresAtMs ?? 0);
    const change = { op: putOf(`${expiresAtMs}`, expiresAtMs), condition: unchangedSince(view) };
    cluster.member(node).write({ ...requestFor(key), ...change, context: EMPTY_CONTEXT }, (outcome) => {
      this.host.say(`${name} until ${expiresAtMs}: ${outcome.ok ? "made" : outcome.failure.kind}`);
      if (!outcome.ok) return;
      check(replaced);
      seat.onMade({ versionUs: highestTimeUs(outcome.context), expiresAtMs });
    });
  }
}

function reservationIn(view: View): Reservation | undefined {
  if (view.contents.length === 0) return undefined;
  return { versionUs: highestTimeUs(view.context), expiresAtMs: Number(textIn(view)) };
}
