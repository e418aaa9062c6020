/**
 * Keeps a refused transaction in the nodes' queue, when that is longer than the timeout of one request.
 */
import { utf8 } from "../../util/bytes.js";
import type { CallTurn } from "../call-turns.js";
import { promised } from "../errors.js";
import { begin, type Call, type CallBounds } from "../operation.js";
import type { ClientParts } from "../shared.js";
import type { SentItems } from "./items.js";

/** After so many requests the function runs again, turn or not. So `runsMax` bounds the whole call. */
const WAITS_MAX = 10;
/** A node may hold its answer back for this long, or for the share of the timeout that any request gets. */
const HELD_MS = 2000;

export async function stayQueued(
  shared: ClientParts,
  items: SentItems,
  bounds: CallBounds,
  turn: CallTurn,
): Promise<void> {
  try {
    for (let waits = 0; waits < WAITS_MAX && turn.isQueued; waits++) await waitOnce(shared, items, bounds, turn);
  } catch {
    // The next run meets the same trouble, and reports it.
  }
}

/** Any answer ends the wait. A node of an earlier release refuses the field `onlyWait`, and so writes nothing either. */
function waitOnce(shared: ClientParts, items: SentItems, bounds: CallBounds, turn: CallTurn): Promise<void> {
  return promised((resolve, onFailed) => {
    const request: Call["request"] = (timeoutMs) => {
      const body = utf8(JSON.stringify({ ...items, timeoutMs, onlyWait: true }));
      const headers = ["Content-Type", "application/json", "Content-Length", String(body.length)];
      return { method: "POST", path: "/v1/transaction", headers, body };
    };
    const take = () => {
      resolve();
      return true;
    };
    const what = {
      kind: "bulk",
      isWrite: false,
      owners: [],
      mayHedge: false,
      isIdempotent: true,
      clock: undefined,
    } as const;
    const waitsUntilMs = shared.world.nowMs() + HELD_MS;
    begin(shared, turn.named({ ...what, waitsUntilMs, request, take, onFailed }), bounds);
  });
}
