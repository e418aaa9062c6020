/**
 * Claims for agreed keys that several nodes change at once.
 *
 * A node reads such a key, works on it, and writes it if it is unchanged. The node with the least work would win each
 * race, and the one with the most clients never. So a change that has lost sends a numbered claim to all nodes, and
 * changes of that key then go in the order of their claims, as in Lamport's bakery. Keys without conflicts cost no message.
 *
 * Claims only give fairness. The conditional write gives safety, so a claim may be lost, late, or ignored.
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

/** A claim lapses after this time, because its node may have died. */
const CLAIM_MS_MAX = 1000;

/** A claim is given back by sending it without keys. */
const CLAIM = z.object({ id: z.string(), number: z.number(), keys: z.array(z.string()) });
type Claim = z.infer<typeof CLAIM>;

interface Held extends Claim {
  readonly ended: Promise<void>;
  readonly end: () => void;
}

/** The place of one change in the queues of its keys, over all its tries. */
export interface QueuePlace {
  /** Is awaited before each try. `hasLost` says that another change came before the last one. */
  wait(hasLost: boolean): Promise<void>;
  end(): void;
}

export class KeyClaims {
  private readonly byId = new Map<string, Held>();
  private readonly byKey = new Map<string, Set<Held>>();

  constructor(
    private readonly pubsub: Pick<PubSubApi, "keepInbox" | "sendToInbox">,
    private readonly limits: Pick<Limits, "requestDeadlineMs">,
    /** Each protocol has an inbox of its own, under the same name at all nodes and in all releases. */
    private readonly inbox: string,
  ) {
    pubsub.keepInbox(inbox, ({ bytes }) => {
      const claim = CLAIM.safeParse(tryParseJson(textOf(bytes) ?? "")).data;
      if (claim !== undefined) this.onClaim(claim);
    });
  }

  isContended(key: string): boolean {
    return this.byKey.has(key);
  }

  /** `keys` are the ids of targets. */
  begin(keys: string[]): QueuePlace {
    let own: Claim | undefined;
    return {
      wait: async (hasLost) => {
        const held = keys.flatMap((key) => [...(this.byKey.get(key) ?? [])]);
        if (held.length === 0 && !hasLost) return;
        own ??= { id: randomUUID(), number: held.reduce((most, { number }) => Math.max(most, number), 0) + 1, keys };
        const claim = own;
        if (!this.byId.has(claim.id)) this.send(claim);
        await Promise.all(held.filter((other) => isBefore(other, claim)).map(({ ended }) => ended));
      },
      end: () => own && this.send({ ...own, keys: [] }),
    };
  }

  /** Sends a claim to all nodes, including this one. */
  private send(claim: Claim): void {
    this.pubsub.sendToInbox(this.inbox, utf8(JSON.stringify(claim)), () => {});
  }

  private onClaim(claim: Claim): void {
    this.drop(claim.id);
    if (claim.keys.length === 0) return;
    const lapseMs = Math.min(CLAIM_MS_MAX, this.limits.requestDeadlineMs / 2);
    const timer = setTimeout(() => this.drop(claim.id), lapseMs);
    const { promise, resolve: end } = Promise.withResolvers<void>();
    const held: Held = { ...claim, ended: promise.then(() => clearTimeout(timer)), end };
    this.byId.set(claim.id, held);
    for (const key of claim.keys) this.byKey.getOrInsertComputed(key, () => new Set()).add(held);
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

function isBefore(one: Claim, other: Claim): boolean {
  return one.number === other.number ? one.id < other.id : one.number < other.number;
}
