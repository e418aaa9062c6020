/**
 * Limits of the nodes that are lower than what the client sends by default.
 *
 * The client learns them from refusals: a node names its limit, the refused request is repeated within it, and later
 * requests keep to it. It is dropped after `refreshMs`, because the operator may raise the limit again.
 */

import type { ClientLimits } from "../limits.js";
import type { ServerLimits } from "../requests/attempt-failure.js";
import { REMEMBERED_MS } from "../requests/retry-window.js";
import type { ClientWorld } from "../time/world.js";
import { BATCH_ITEMS_MAX } from "../types/batch-types.js";

type Name = "requestDeadlineMsMax" | "batchItemsMax" | "listKeysMax";

interface Known {
  readonly most: number;
  readonly untilMs: number;
}

export class NodeLimits {
  private readonly known = new Map<Name, Known>();

  constructor(
    private readonly limits: ClientLimits,
    private readonly world: Pick<ClientWorld, "nowMs">,
  ) {}

  /** The timeout to send to a node when the call has `leftMs` left. */
  timeoutMs(leftMs: number): number {
    return Math.min(nodeTimeoutMs(leftMs, this.limits), this.most("requestDeadlineMsMax"));
  }

  /** For how long the nodes remember the idempotency key of any write. */
  get rememberedMs(): number {
    return Math.min(REMEMBERED_MS, this.most("requestDeadlineMsMax"));
  }

  /** The most items in a batch that the client makes by itself, of increments. */
  get batchItems(): number {
    return Math.min(BATCH_ITEMS_MAX, this.most("batchItemsMax"));
  }

  /** The most entries on a page whose size the client chooses by itself. */
  get listKeys(): number {
    return this.most("listKeysMax");
  }

  /** Takes over the limits in a refusal. If nodes differ, the lowest limit counts. */
  observe(limits: ServerLimits): void {
    const untilMs = this.world.nowMs() + this.limits.refreshMs;
    for (const name of ["requestDeadlineMsMax", "batchItemsMax", "listKeysMax"] as const) {
      const value = limits[name];
      if (typeof value === "number" && value >= 1)
        this.known.set(name, { most: Math.min(value, this.most(name)), untilMs });
    }
  }

  /** Whether a request had a longer timeout than nodes accept. Then only this was refused, and a retry is right. */
  isTooLong(timeoutMs: number): boolean {
    return timeoutMs > this.most("requestDeadlineMsMax");
  }

  private most(name: Name): number {
    const known = this.known.get(name);
    return known !== undefined && this.world.nowMs() < known.untilMs ? known.most : Number.POSITIVE_INFINITY;
  }
}

type Bounds = Pick<ClientLimits, "answerMarginMs" | "serverTimeoutMsMax">;

/**
 * The timeout to send to a node when the call has `leftMs` left, in whole milliseconds, 1 or more. It is a bit shorter,
 * by a tenth of `leftMs` at most, so that the node's own error arrives in time.
 */
function nodeTimeoutMs(leftMs: number, { answerMarginMs, serverTimeoutMsMax }: Bounds): number {
  const withoutMarginMs = leftMs - Math.min(answerMarginMs, leftMs / 10);
  return Math.max(1, Math.floor(Math.min(serverTimeoutMsMax, withoutMarginMs)));
}
