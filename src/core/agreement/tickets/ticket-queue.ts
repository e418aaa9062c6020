/**
 * The queue in which requests for the same agreed keys wait for their tickets. Safety does not depend on it, so a ticket may
 * be lost, doubled or ignored.
 *
 * An *attempt* waits until the attempts before it have ended. That alone would not help clients that read before they
 * write: each commit would make all others read again, and all but one in vain. So a *loser*, whose condition has failed,
 * waits here too, and only one at a time hears of its refusal. If its call has a name, the keys are then kept for that
 * call's next run.
 */

import { Latches } from "../../../util/latches.js";
import { TransientMap } from "../../../util/transient-map.js";
import type { Cancel, Clock, NodeId } from "../../ports.js";
import type { MessageOf } from "../../rpc/messages.js";
import type { TicketKey } from "../../rpc/ticket-messages.js";

export type TicketRequest = MessageOf<"take-ticket">;
export type TicketReply = MessageOf<"ticket-reply">;

/** The most requests in the queue, and the most keys whose last versions it remembers. */
const ENTRIES_MAX = 10_000;
const VERSIONS_MAX = 10_000;
/** After so many losers in a row have not come back, those behind them wait no longer: the product may be sold out. */
const LAPSES_MAX = 3;

interface Entry {
  readonly id: string;
  readonly from: NodeId;
  readonly request: TicketRequest;
  readonly keys: readonly TicketKey[];
  /** It is undefined once the entry has its response. */
  reply: ((reply: TicketReply) => void) | undefined;
  cancelTimer: Cancel;
  isContended: boolean;
  /** How many tickets of losers have lapsed before this one since the last commit. */
  lapses: number;
}

interface QueueDeps {
  readonly self: NodeId;
  readonly clock: Pick<Clock, "nowMs" | "after">;
  readonly later: (callback: () => void) => void;
}

export class TicketQueue {
  private readonly entries = new TransientMap<string, Entry>();
  private readonly attempts = new Latches<Entry>();
  /** The first loser of its keys also waits among the attempts, so that its client reads what those have written. */
  private readonly losers = new Latches<Entry>();
  /** The losers for whose next runs keys are kept, by the names of their calls. */
  private readonly kept = new TransientMap<string, Entry>();
  private readonly versions = new TransientMap<string, number>();

  constructor(private readonly deps: QueueDeps) {}

  take(from: NodeId, request: TicketRequest, reply: (reply: TicketReply) => void): void {
    const { clock } = this.deps;
    const { number, caller, hasLost } = request;
    const id = `${from} ${number}`;
    if (this.entries.has(id)) return;
    const keys = this.keysOf(request);
    const isContended = keys.some(({ name }) => this.losers.isClaimed(name));
    const cancelTimer = clock.after(request.waitMs, () => this.dismiss([entry], "late"));
    const entry: Entry = { id, from, request, keys, reply, cancelTimer, isContended, lapses: 0 };
    const former = caller && this.kept.get(caller.name);
    this.entries.set(id, entry);
    if (this.entries.size > ENTRIES_MAX) this.dismiss([entry], hasLost ? "outdated" : "late");
    else if (hasLost) {
      // The oldest call comes first, so one that needed its response before it had its ticket does not lose its place.
      if (this.losers.add(entry, clock.nowMs() - (caller?.ageMs ?? 0))) this.enter(entry);
    } else if (this.isOutdated(entry)) this.dismiss([entry], "outdated");
    else this.enter(entry, former === undefined ? 0 : -1);
    entry.isContended = true;
    if (former !== undefined) this.remove([former]);
  }

  end(from: NodeId, { number, madeUs, unmet }: MessageOf<"end-ticket">): void {
    const entry = this.entries.get(`${from} ${number}`);
    if (entry === undefined) return;
    if (madeUs !== undefined) this.onCommitted(writtenBy(entry), madeUs);
    for (const key of unmet) this.onUnmet(key);
    this.dismiss([entry], "late");
  }

  /** A key without a value may have any version, so only the commits from now on tell that it has changed. */
  private keysOf({ keys }: TicketRequest): TicketKey[] {
    const dated = (key: TicketKey) => (key.seenUs === 0 ? { ...key, seenUs: this.versions.get(key.name) ?? 0 } : key);
    return [...new Map(keys.map((key) => [key.name, dated(key)])).values()];
  }

  private isOutdated({ keys }: Entry): boolean {
    return keys.some(({ name, seenUs }) => seenUs !== undefined && seenUs < (this.versions.get(name) ?? 0));
  }

  private onCommitted(written: readonly TicketKey[], madeUs: number): void {
    for (const { name } of written) {
      this.versions.set(name, madeUs);
      if (this.versions.size > VERSIONS_MAX) this.versions.deleteOldest();
    }
    const outdated = this.attempts.waitingFor(written).filter((one) => !one.request.hasLost && this.isOutdated(one));
    this.dismiss(outdated, "outdated");
    for (const loser of this.losers.waitingFor(written)) loser.lapses = 0;
    // A loser without a name cannot be recognized. But by now it has either committed, or lost again.
    this.remove(this.losers.holdersOf(written).filter(({ reply }) => reply === undefined));
  }

  /** A write that took no ticket here has changed the key. Attempts with the same condition need not find out one by one. */
  private onUnmet(key: TicketKey): void {
    const isAlike = ({ name, seenUs }: TicketKey) => name === key.name && seenUs !== undefined && seenUs === key.seenUs;
    const alike = this.attempts
      .waitingFor([key])
      .filter(({ request }) => !request.hasLost && request.keys.some(isAlike));
    this.dismiss(alike, "outdated");
  }

  private enter(entry: Entry, rank = 0): void {
    if (this.attempts.add(entry, rank)) this.grant(entry);
  }

  private grant(entry: Entry): void {
    const { hasLost, caller, holdMs } = entry.request;
    entry.cancelTimer();
    entry.cancelTimer = this.deps.clock.after(holdMs, () => this.onLapsed(entry));
    this.respond(entry, "granted");
    if (!hasLost) return;
    if (caller !== undefined) this.kept.set(caller.name, entry);
    else for (const next of this.attempts.remove([entry])) this.grant(next);
  }

  private onLapsed(entry: Entry): void {
    const { from, request } = entry;
    if (request.hasLost) {
      const behind = this.losers.waitingFor(entry.keys);
      for (const loser of behind) loser.lapses++;
      const weary = behind.filter(({ lapses }) => lapses >= LAPSES_MAX);
      this.dismiss([entry, ...weary], "outdated");
    } else if (from === this.deps.self) this.remove([entry]);
    else {
      // If its node has died, each of its other requests would hold up the queue for as long again.
      const others = [...this.entries.values()].filter((other) => other.from === from && other.reply !== undefined);
      this.dismiss([entry, ...others], "again");
    }
  }

  private dismiss(entries: readonly Entry[], status: TicketReply["status"]): void {
    for (const entry of entries) this.respond(entry, status);
    this.remove(entries);
  }

  private respond(entry: Entry, status: TicketReply["status"]): void {
    const { reply, isContended } = entry;
    entry.reply = undefined;
    if (reply !== undefined) this.deps.later(() => reply({ kind: "ticket-reply", status, isContended }));
  }

  private remove(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    for (const entry of entries) {
      const { caller } = entry.request;
      entry.cancelTimer();
      this.entries.delete(entry.id);
      if (caller !== undefined && this.kept.get(caller.name) === entry) this.kept.delete(caller.name);
    }
    for (const next of this.attempts.remove(entries)) this.grant(next);
    for (const next of this.losers.remove(entries.filter(({ request }) => request.hasLost))) this.enter(next);
  }
}

function writtenBy({ keys }: Entry): TicketKey[] {
  return keys.filter(({ isShared }) => !isShared);
}
