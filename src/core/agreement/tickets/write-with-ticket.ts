/**
 * Lets the conditional writes of single keys take tickets, if their clients have named their calls, as `update` does.
 */

import { RequestTime } from "../../../util/request-time.js";
import type { CoordinatorDeps } from "../../coordinator/deps.js";
import { locate } from "../../coordinator/locate.js";
import type { WriteOutcome, WriteRequest } from "../../coordinator/requests.js";
import { write } from "../../coordinator/write.js";
import { highestTimeUs } from "../../crdt/causal-context.js";
import { RequestTicket, ticketKeyOf } from "./request-ticket.js";
import type { Tickets } from "./tickets.js";

/** Clients repeat a write at another node after this share of its deadline, so all waiting has to end before. */
const WAITING_SHARE = 0.25;

export function writeWithTicket(
  deps: CoordinatorDeps,
  tickets: Tickets,
  request: WriteRequest,
  done: (outcome: WriteOutcome) => void,
): void {
  const { storageKey, replicas } = locate(deps, request);
  const time = new RequestTime(deps.clock, request.timeoutMs);
  const waiting = new RequestTime(deps.clock, WAITING_SHARE * request.timeoutMs);
  const keys = [ticketKeyOf(storageKey, false, request.condition)];
  // Clients send a write to the proposer of its key, so a queue at that node costs no message.
  const ticket = new RequestTicket(tickets, {
    keys,
    keepers: replicas.map(({ node }) => node),
    time: waiting,
    caller: request.caller,
  });
  // A single write locks nothing, so it goes ahead even without a ticket.
  ticket.take(() =>
    write(deps, { ...request, timeoutMs: time.remainingMs }, (outcome) => {
      const isUnmet = !outcome.ok && outcome.failure.kind === "unmet";
      ticket.end(outcome.ok ? highestTimeUs(outcome.context) : undefined, isUnmet ? keys : []);
      if (!isUnmet) done(ticket.withWait(outcome));
      else ticket.awaitNextRun(outcome, keys, done);
    }),
  );
}
