/**
 * Tickets for agreed keys that several nodes change at once.
 *
 * A node reads such a key, works on it, and writes it if it is unchanged. The node with the least work would win each
 * race, and the one with the most clients never. So a change that has lost draws a ticket and tells all nodes, and changes
 * of that key then go in the order of their tickets, as in Lamport's bakery. Keys without conflicts cost no message.
 *
 * Tickets only give fairness. The conditional write gives safety, so a ticket may be lost, late, or ignored.
 *
 * The tickets of core/agreement/tickets/ serve HTTP clients, whose read comes before the node hears of their change.
 * Here a change waits before its read.
 */
import { randomUUID } from "node:crypto";
import { z } from "zod";
import type { Limits } from "../../../core/config/limits.js";
import type { PubSubApi } from "../../../core/pubsub/pubsub.js";
import { textOf, utf8 } from "../../../util/bytes.js";
import { tryParseJson } from "../../../util/exact-json.js";

/** A ticket lapses after this time, because its node may have died. */
const TICKET_MS_MAX = 1000;

/** A ticket is given back by sending it without keys. */
const TICKET = z.object({ id: z.string(), number: z.number(), keys: z.array(z.string()) });
type Ticket = z.infer<typeof TICKET>;

interface Held extends Ticket {
  readonly ended: Promise<void>;
  readonly end: () => void;
}

/** The place of one change in the queues of its keys, over all its tries. */
export interface QueuePlace {
  /** Is awaited before each try. `hasLost` says that another change came before the last one. */
  wait(hasLost: boolean): Promise<void>;
  end(): void;
}

export class KeyTickets {
  private readonly byId = new Map<string, Held>();
  private readonly byKey = new Map<string, Set<Held>>();

  constructor(
    private readonly pubsub: Pick<PubSubApi, "keepInbox" | "sendToInbox">,
    private readonly limits: Pick<Limits, "requestDeadlineMs">,
    /** Each protocol has an inbox of its own, under the same name at all nodes and in all releases. */
    private readonly inbox: string,
  ) {
    pubsub.keepInbox(inbox, ({ bytes }) => {
      const ticket = TICKET.safeParse(tryParseJson(textOf(bytes) ?? "")).data;
      if (ticket !== undefined) this.onTicket(ticket);
    });
  }

  isContended(key: string): boolean {
    return this.byKey.has(key);
  }

  /** `keys` are the ids of targets. */
  begin(keys: string[]): QueuePlace {
    let own: Ticket | undefined;
    return {
      wait: async (hasLost) => {
        const held = keys.flatMap((key) => [...(this.byKey.get(key) ?? [])]);
        if (held.length === 0 && !hasLost) return;
        own ??= { id: randomUUID(), number: held.reduce((most, { number }) => Math.max(most, number), 0) + 1, keys };
        const ticket = own;
        if (!this.byId.has(ticket.id)) this.send(ticket);
        await Promise.all(held.filter((other) => isBefore(other, ticket)).map(({ ended }) => ended));
      },
      end: () => own && this.send({ ...own, keys: [] }),
    };
  }

  /** Sends a ticket to all nodes, including this one. */
  private send(ticket: Ticket): void {
    this.pubsub.sendToInbox(this.inbox, utf8(JSON.stringify(ticket)), () => {});
  }

  private onTicket(ticket: Ticket): void {
    this.drop(ticket.id);
    if (ticket.keys.length === 0) return;
    const lapseMs = Math.min(TICKET_MS_MAX, this.limits.requestDeadlineMs / 2);
    const timer = setTimeout(() => this.drop(ticket.id), lapseMs);
    let end = (): void => {};
    const ended = new Promise<void>((resolve) => {
      end = resolve;
    }).then(() => clearTimeout(timer));
    const held: Held = { ...ticket, ended, end };
    this.byId.set(ticket.id, held);
    for (const key of ticket.keys) this.byKey.set(key, (this.byKey.get(key) ?? new Set<Held>()).add(held));
  }

  private drop(id: string): void {
    const held = this.byId.get(id);
    if (held === undefined) return;
    this.byId.delete(id);
    for (const key of held.keys) {
      this.byKey.get(key)?.delete(held);
      if (this.byKey.get(key)?.size === 0) this.byKey.delete(key);
    }
    held.end();
  }
}

function isBefore(one: Ticket, other: Ticket): boolean {
  return one.number === other.number ? one.id < other.id : one.number < other.number;
}
