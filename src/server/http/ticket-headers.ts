/**
 * The headers of calls that read, compute and write, and queue with others for the same keys (core/agreement/tickets/).
 */
import type { IncomingHttpHeaders } from "node:http";
import { badRequest, type Problem } from "../../api/problem.js";
import type { Queued } from "../../core/agreement/tickets/request-ticket.js";
import type { Failure } from "../../core/coordinator/requests.js";
import type { Caller } from "../../core/rpc/ticket-messages.js";

export function callerOf(headers: IncomingHttpHeaders): Caller | undefined | Problem {
  const text = headers["murmur-call"];
  if (text === undefined) return undefined;
  const [, name, ageMs, runMs] = /^([\w-]{1,64}) (\d{1,9}) (\d{1,9})$/.exec(String(text)) ?? [];
  if (name !== undefined) return { name, ageMs: Number(ageMs), runMs: Number(runMs) };
  return badRequest(
    "Murmur-Call takes a name of up to 64 letters and digits, and the milliseconds since the call's first write and of its last run, as in `c7 0 12`",
  );
}

const NO_HEADER: readonly string[] = [];

export function ticketHeader({ failure, hasQueued }: Queued & { readonly failure?: Failure }): readonly string[] {
  const turn = failure?.turn ?? (hasQueued ? "waited" : undefined);
  return turn === undefined ? NO_HEADER : ["Murmur-Turn", turn];
}
