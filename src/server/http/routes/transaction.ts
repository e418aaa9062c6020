/**
 * `POST /v1/transaction`: writes of several agreed keys, all or none, or reads of several at one moment.
 *
 * The answer is 200 with a result for each write or read, or 412 with the items whose conditions did not hold. As in a
 * batch, each item counts as a request under way, and needs a role for its bucket.
 */

import type { IncomingHttpHeaders } from "node:http";
import { splitTarget, TRANSACTION_PATH } from "../../../api/address.js";
import { badRequest, limitProblem, methodNotAllowed, Problem } from "../../../api/problem.js";
import { siblingOf } from "../../../api/value-json.js";
import type {
  FailedItem,
  ReadTogetherOutcome,
  TransactionKey,
  TransactOutcome,
} from "../../../core/agreement/transactions/transaction-api.js";
import type { Failure } from "../../../core/coordinator/coordinator.js";
import { highestTimeUs } from "../../../core/crdt/causal-context.js";
import type { View } from "../../../core/crdt/lattice.js";
import { withFields } from "../../../util/with-fields.js";
import type { Items } from "../../edge/access.js";
import { problemOf } from "../../edge/failure-problems.js";
import { clockHeader } from "../clock-header.js";
import { keepExpiries } from "../expiry.js";
import { attemptOf, contextText, idKeyOf } from "../headers.js";
import { answerText } from "../json-values.js";
import { JSON_TYPE, typeRefusal } from "../operations.js";
import { conditionalWriteRefusal } from "../preconditions.js";
import { bodyEncodingRefusal, withBody } from "../server/body.js";
import type { HttpRequest, HttpResponse } from "../server/http-call.js";
import type { HttpEdge } from "../server/http-edge.js";
import { lostHeadersRefusal } from "../server/lost-headers.js";
import { guarded, refuse, sendProblem, sendText } from "../server/responses.js";
import { callerOf, turnHeader } from "../turn-headers.js";
import { type ParsedTransaction, parseTransaction } from "./transaction-request.js";

const US_PER_MS = 1000;

/** Answers a transaction, now or later. False if the request has another path. */
export function handleTransaction(edge: HttpEdge, request: HttpRequest, response: HttpResponse): boolean {
  if (splitTarget(request.url as string).path !== TRANSACTION_PATH) return false;
  const problem = begin(edge, request, response);
  if (problem !== undefined) refuse(edge, request, response, problem);
  return true;
}

/** Begins the request, or returns why it is refused. */
function begin(edge: HttpEdge, request: HttpRequest, response: HttpResponse): Problem | undefined {
  const { headers, method, url } = request;
  if (method !== "POST") return methodNotAllowed(method, "POST");
  if (url !== TRANSACTION_PATH)
    return badRequest("a transaction takes no query parameters; its options are fields of its body");
  const idKey = idKeyOf(headers);
  if (idKey instanceof Problem) return idKey;
  const attempt = attemptOf(headers, { repeatedMs: undefined });
  if (attempt instanceof Problem) return attempt;
  const caller = callerOf(headers);
  if (caller instanceof Problem) return caller;
  const beganMs = attempt && Math.floor(attempt.begunUs / US_PER_MS);
  return (
    headerRefusal(headers) ??
    withBody(
      { edge, request, response },
      { what: "a transaction", bytesMax: edge.limits.batchBytesMax },
      (body) => enterItems(edge, request, parseTransaction(edge, body, idKey)),
      (parsed, bodyBytes) => run(edge, response, withFields(parsed, { beganMs, caller }), bodyBytes),
    )
  );
}

function headerRefusal(headers: IncomingHttpHeaders): Problem | undefined {
  if (conditionalWriteRefusal(headers) !== undefined) {
    return badRequest("a transaction has no conditions in its headers: give each item its own ifAbsent or ifVersion");
  }
  return bodyEncodingRefusal(headers) ?? typeRefusal(headers, "a transaction");
}

/** Checks the token's roles, and counts all items as requests under way. Until now the transaction has counted as one. */
function enterItems(
  edge: HttpEdge,
  request: HttpRequest,
  parsed: ParsedTransaction | Problem,
): ParsedTransaction | Problem {
  if (parsed instanceof Problem) return parsed;
  const refusal =
    lostHeadersRefusal(request, parsed.writes) ?? edge.access?.itemsRefusal(request.headers, usesOf(parsed));
  return refusal ?? edge.enter(0, requestsOf(parsed) - 1) ?? parsed;
}

/** A check tells something about its key, so it counts as a read. */
function usesOf({ reads, checks, writes }: ParsedTransaction): Items {
  return { reads: [...reads, ...checks], writes };
}

function requestsOf({ reads, checks, writes }: ParsedTransaction): number {
  return Math.max(1, reads.length + checks.length + writes.length);
}

function run(edge: HttpEdge, response: HttpResponse, transaction: ParsedTransaction, bodyBytes: number): void {
  const { reads, writes, deadlineMs } = transaction;
  const startedMs = performance.now();
  edge.slowHttp.describe(response, () => ({
    operation: "transaction",
    scope: { keys: [...writes, ...reads, ...transaction.checks] },
  }));
  const end = (outcome: ReadTogetherOutcome | TransactOutcome): void => {
    edge.leave(bodyBytes, requestsOf(transaction));
    edge.recordTogether(usesOf(transaction), outcome, startedMs);
  };
  if (reads.length > 0) {
    return edge.reads.readTogether(
      { keys: reads, deadlineMs },
      guarded(edge, response, (outcome) => {
        end(outcome);
        if (outcome.ok) sendValues(edge, response, transaction, outcome.views);
        else sendProblem(edge, response, problemOf(outcome.failure, []));
      }),
    );
  }
  const answer = guarded(edge, response, (outcome: TransactOutcome) => {
    end(outcome);
    if (!outcome.ok) return sendFailure(edge, response, transaction, outcome.failure, outcome.failed ?? []);
    const results = writes.map((write) => ({ status: 204, context: contextText(write, outcome.context) }));
    sendText(edge, response, 200, JSON_TYPE, JSON.stringify({ results }));
  });
  const checkedAtStep = edge.node.step;
  keepExpiries(edge, transaction, answer, (kept, leftMs) =>
    edge.reads.transact({ ...transaction, writes: kept, deadlineMs: leftMs, checkedAtStep }, answer),
  );
}

function sendValues(
  edge: HttpEdge,
  response: HttpResponse,
  { reads, values }: ParsedTransaction,
  views: readonly View[],
): void {
  const { batchAnswerBytesMax } = edge.limits;
  const bytes = views.reduce((sum, { contents }) => sum + (contents[0]?.value.length ?? 0), 0);
  if (bytes > batchAnswerBytesMax) {
    const detail = `the values have ${bytes} bytes; the limit is ${batchAnswerBytesMax} (batchAnswerBytesMax), so read fewer keys`;
    return sendProblem(edge, response, limitProblem("too-large", detail, { batchAnswerBytesMax }));
  }
  const results = views.map((view, index) => {
    const [content] = view.contents;
    if (content === undefined) return { status: 404, code: "not-found" };
    const context = contextText(reads[index] as TransactionKey, view.context);
    return { status: 200, ...siblingOf(content), context, fence: highestTimeUs(view.context) };
  });
  sendText(edge, response, 200, JSON_TYPE, answerText({ results }, values));
}

function sendFailure(
  edge: HttpEdge,
  response: HttpResponse,
  { id, isFirst, writes, beganMs }: ParsedTransaction,
  failure: Failure,
  items: readonly FailedItem[],
): void {
  const attempt = beganMs === undefined ? undefined : { begunUs: beganMs * US_PER_MS, repeatedMs: undefined };
  const problem = problemOf(failure, [...clockHeader(edge, attempt, true), ...turnHeader(failure)]);
  if (problem.status !== 412) return sendProblem(edge, response, problem);
  const failed = items.map(({ list, index, detail }) => ({ list, index, detail }));
  const remembered = id !== undefined && !isFirst && writes.length > 0;
  const body = JSON.stringify({ ...JSON.parse(problem.toJson()), failed, remembered });
  sendText(edge, response, problem.status, "application/problem+json", body, turnHeader(failure));
}
