/**
 * The two uses of `POST /v1/transaction`: reading keys at one moment, and committing writes under conditions.
 */

import type { ItemResponse, TransactionRefusalResponse, TransactionResponse } from "../../api/responses.js";
import { UNDER_WAY_MAX } from "../../api/wire/request-frames.js";
import { utf8 } from "../../util/bytes.js";
import { SMALL_BATCH_ITEMS_MAX } from "../buckets/batch.js";
import { idempotencyKeyOf } from "../checks/arguments.js";
import { AT_QUORUM, checkOptions } from "../checks/option-checks.js";
import { clockMsOf } from "../cluster/cluster-clock.js";
import { WindowedCall } from "../conditional/call-window.js";
import { coveringKeys, FunctionScope } from "../conditional/function-scope.js";
import { badRequest, MurmurError, promised } from "../errors.js";
import { withSubject } from "../explanations/call-errors.js";
import type { ClientCall } from "../requests/client-call.js";
import { learnNow, parsedResponse } from "../requests/cluster-call.js";
import { begin, type CallBounds } from "../requests/operation.js";
import type { ClientDeps } from "../shared.js";
import { withRetries } from "../time/waiting.js";
import { withSentTtls } from "../values/expiry.js";
import { jsonOf } from "../values/json.js";
import { toJsonOf } from "../values/values.js";
import { checkedKey, encodeItems, type SentItems } from "./items.js";
import type { TransactItems, TransactionKey, TransactionPut, TransactOptions, TransactResult } from "./types.js";

/** What a key holds. All fields are undefined if it has no value. */
export interface Stored extends Pick<ItemResponse, "value" | "contentType" | "expiresAt"> {
  readonly version?: string | undefined;
}

/** The body of a response: `results` with the status 200, or `failed` with 412. */
type OutcomeResponse = Partial<TransactionResponse & TransactionRefusalResponse>;

interface Request {
  readonly body: SentItems | { readonly reads: readonly TransactionKey[] };
  readonly headers: readonly string[];
  readonly isWrite: boolean;
  readonly resultCount: number;
  /** How often the name of the transaction may have been sent so far, but for first attempts that were not begun. */
  attempts: number;
  /** A first attempt was not begun, so the next one has a new beginning, however long it has waited. */
  beginsAnew?: boolean;
  readonly beginning?: Beginning | undefined;
}

/** When a commit began. Nodes refuse one that is too old for its name to be remembered, or that lies in the future. */
class Beginning {
  private isFixed = false;

  /** `timeUs` is by the cluster's clock, and `atMs` by the monotonic clock of this machine. */
  constructor(
    private timeUs: number,
    private atMs: number,
  ) {}

  get header(): string[] {
    return ["Murmur-Began", String(this.timeUs)];
  }

  /** An attempt may have committed. A later beginning could outlast the memory of its name, and commit again. */
  fix(): void {
    this.isFixed = true;
  }

  /** No attempt can have committed, so the call may begin now. Nodes refuse one that began before the drop of its bucket. */
  renew(nowMs: number): void {
    this.timeUs += Math.floor((nowMs - this.atMs) * US_PER_MS);
    this.atMs = nowMs;
  }

  /** A node has refused the commit, and told its time. */
  correct(clockMs: number | undefined, nowMs: number): void {
    if (clockMs === undefined || this.isFixed) return;
    const timeUs = Math.floor((clockMs - (nowMs - this.atMs)) * US_PER_MS);
    if (Math.abs(timeUs - this.timeUs) > HARMLESS_MS * US_PER_MS) this.timeUs = timeUs;
  }
}

const US_PER_MS = 1000;
/** No commit is refused for a beginning that is wrong by less. */
const HARMLESS_MS = 200;
/** A commit goes to no second node within this time: two attempts want the same locks, and make a slow one slower. */
const ALONE_MS = 2000;
/** Transactions may wait for seconds, so they leave half of a connection's frames to the requests for single keys. */
const FRAMED_CALLS_MAX = UNDER_WAY_MAX / 2;

export async function readTogether(
  shared: ClientDeps,
  reads: readonly TransactionKey[],
  bounds: CallBounds,
): Promise<Stored[]> {
  const request = { body: { reads }, headers: [], isWrite: false, resultCount: reads.length, attempts: 0 };
  const { results = [] } = await withRetries(shared.world, bounds.signal, () => send(shared, request, bounds));
  return results.map(({ status, value, contentType, context, expiresAt }) =>
    status === 200 ? { value, contentType, version: context, expiresAt } : {},
  );
}

export async function transact(
  shared: ClientDeps,
  items: TransactItems,
  options: TransactOptions,
): Promise<TransactResult> {
  checkOptions("transact", options, AT_QUORUM);
  const sent = encodeItems(items, toJsonOf(shared.useBigInt));
  // Nodes compare the ttl too, and the time that is left differs from call to call.
  if (typeof options.idempotencyKey === "string" && items.writes?.some((write) => (write as TransactionPut).expiresAt))
    throw badRequest(
      "transact: with expiresAt a repetition would not count as the same; beside an idempotencyKey, give ttl",
    );
  const keys = sent.writes.length + sent.checks.length;
  // The caller may change its options while the call waits.
  const { timeoutMs, signal, idempotencyKey } = options;
  const committed = new WindowedCall(shared.callWindow, options).send("commit", keys, () =>
    commit(shared, sent, { timeoutMs, signal, idempotencyKey }),
  );
  return await FunctionScope.noteWrite(shared, committed, (result) =>
    coveringKeys(result?.ok === false ? [] : sent.writes.filter(({ ifAbsent }) => ifAbsent !== true)),
  );
}

/** All attempts have the same name and the same beginning, so the transaction counts once, and each learns its outcome. */
export async function commit(shared: ClientDeps, items: SentItems, options: TransactOptions): Promise<TransactResult> {
  const { writes } = items;
  const isWrite = writes.length > 0;
  const name = idempotencyKeyOf(options.idempotencyKey ?? true, shared.world.random) as string;
  const beginning = isWrite ? await beginningNow(shared, options) : undefined;
  // A name that the caller has chosen may have been sent by an earlier call.
  const attempts = typeof options.idempotencyKey === "string" ? 1 : 0;
  const sent = withSentTtls(writes);
  const headers = isWrite ? ["Idempotency-Key", name, ...sent.headers] : [];
  const request = {
    body: { ...items, writes: sent.writes },
    headers,
    isWrite,
    resultCount: writes.length,
    attempts,
    beginning,
  };
  const { results = [], failed } = await withRetries(shared.world, options.signal, (inDoubtSinceMs) =>
    send(shared, request, { ...options, inDoubtSinceMs }),
  );
  if (failed === undefined) {
    return {
      ok: true,
      versions: results.map(({ context }, index) => (writes[index]?.delete ? undefined : context)),
      failed: [],
    };
  }
  return {
    ok: false,
    versions: [],
    failed: failed.map(({ list, index }) => checkedKey(items[list][index] as TransactionKey, list)),
  };
}

/** A new client, and one that is far from the nodes, has no reading of the cluster's clock, and asks for one. */
async function beginningNow(shared: ClientDeps, bounds: CallBounds): Promise<Beginning | undefined> {
  const knownUs = shared.clock.nowUs();
  if (knownUs !== undefined) return new Beginning(knownUs, shared.world.nowMs());
  const { clockMs } = await withRetries(shared.world, bounds.signal, () => learnNow(shared, bounds));
  return clockMs === undefined ? undefined : new Beginning(Math.floor(clockMs * US_PER_MS), shared.world.nowMs());
}

/** Whether a node has refused a transaction without any effect. With `required`, replicas have heard of it. */
function wasNotBegun({ code, mayHaveApplied, required }: OutcomeResponse): boolean {
  return mayHaveApplied === false && (code === "unavailable" || (code === "overloaded" && required === undefined));
}

function send(shared: ClientDeps, sent: Request, bounds: CallBounds): Promise<OutcomeResponse> {
  const { body, headers, isWrite, resultCount, beginning } = sent;
  const keys = "reads" in body ? body.reads : [...body.writes, ...body.checks];
  return promised((resolve, reject) => {
    const onFailed = (reason: unknown) => {
      if (reason instanceof MurmurError && reason.mayHaveApplied) beginning?.fix();
      reject(withSubject(reason, body));
    };
    // The object stays open for the fields of each attempt.
    const head = jsonOf(body, "").slice(0, -1);
    const request: ClientCall["request"] = (timeoutMs) => {
      if (sent.attempts++ === 0 && sent.beginsAnew) beginning?.renew(shared.world.nowMs());
      const bytes = utf8(`${head},"timeoutMs":${timeoutMs},"firstAttempt":${sent.attempts === 1}}`);
      const ofBody = ["Content-Type", "application/json", "Content-Length", String(bytes.length)];
      const all = [...headers, ...(beginning?.header ?? []), ...ofBody];
      const isSmall = keys.length <= SMALL_BATCH_ITEMS_MAX && shared.underWay.size <= FRAMED_CALLS_MAX;
      return { method: "POST", path: "/v1/transaction", headers: all, body: bytes, isSmall };
    };
    const take: ClientCall["take"] = (received, { url: node }, mayHaveApplied) => {
      const { status, body: bytes } = received;
      if (!mayHaveApplied) beginning?.correct(clockMsOf(received), shared.world.nowMs());
      const response: OutcomeResponse = parsedResponse(bytes) ?? {};
      if (sent.attempts === 1 && wasNotBegun(response)) {
        sent.attempts = 0;
        sent.beginsAnew = true;
      }
      const isUnmet = response.code === "precondition-failed" && Array.isArray(response.failed);
      if (isUnmet && "writes" in body && received.headers["murmur-turn"] !== undefined)
        shared.contendedKeys.add(body.writes, shared.world.nowMs());
      if (isUnmet && isWrite && sent.attempts > 1 && response.remembered !== true) {
        const detail = "the first attempt was refused, but a later one may have committed";
        return { code: "timeout", detail, mayHaveApplied: true, retryAfterMs: undefined, node };
      }
      const isResult = isUnmet || (status === 200 && response.results?.length === resultCount);
      if (isResult) resolve(response);
      return isResult;
    };

    const replicas = shared.contendedKeys.hasAny(keys, shared.world.nowMs()) ? shared.knownNodes.keepersOf(keys) : [];
    const what = { kind: "bulk", isWrite, replicas, safeguard: "idempotent", mayBeLocal: () => false } as const;
    const waitsUntilMs = isWrite ? shared.world.nowMs() + ALONE_MS : undefined;
    const isContended = replicas.length > 0;
    const isBrief = !isContended && keys.length <= SMALL_BATCH_ITEMS_MAX;
    begin(shared, { ...what, beginsAtReplica: isContended, isBrief, waitsUntilMs, request, take, onFailed }, bounds);
  });
}
