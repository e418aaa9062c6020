/**
 * Reads and writes the cells of tables through the node. A failure is thrown as a `DynamoError`.
 *
 * Programs expect to read what they have just written, so all reads ask a majority. One that need not be consistent makes
 * do with one replica when there is no majority.
 */

import { Problem } from "../../../api/problem.js";
import type {
  ReadTogetherOutcome,
  TransactionWrite,
  TransactOutcome,
  TransactRequest,
} from "../../../core/agreement/transactions/transaction-api.js";
import type { Level } from "../../../core/config/limits.js";
import type { BatchOutcome } from "../../../core/coordinator/batching/batch.js";
import type { Failed, ReadOutcome, ReadRequest, WriteOutcome } from "../../../core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../../core/crdt/causal-context.js";
import { bytesOfView, type View } from "../../../core/crdt/lattice.js";
import type { Requester } from "../../../core/queue/request-queue.js";
import { asBuffer } from "../../../util/bytes.js";
import type { Complete } from "../../edge/complete.js";
import type { Edge } from "../../edge/edge.js";
import { TimeSlices } from "../../edge/queues/time-slices.js";
import { DynamoError } from "../errors.js";
import type { Item } from "../values/value.js";
import { NodeFailure, throttled } from "./failures.js";
import type { Cell } from "./keys.js";

/** A request gets `requestDeadlineMs` once more for so many keys, and for so many bytes. */
const KEYS_PER_TIMEOUT = 25;
const BYTES_PER_TIMEOUT = 512 * 1024;

/** This write counts as small, and so skips the request queue, because other changes of its item are waiting for it. */
const WITH_OTHERS_WAITING: Requester = { size: "small", onWaited() {} };

type Outcome = { readonly ok: true } | Failed;
export type PageOptions = Pick<ReadRequest, "bucket" | "level" | "hedge" | "timeoutMs">;

export function jsonIn({ contents }: View): string | undefined {
  return contents[0] && asBuffer(contents[0].value).toString();
}

export function itemIn(view: View): Item | undefined {
  const json = jsonIn(view);
  return json === undefined ? undefined : (JSON.parse(json) as Item);
}

export function viewOf(outcome: ReadOutcome): View {
  if (!outcome.ok) throw new NodeFailure(outcome.failure);
  return outcome.view;
}

export function isTooLarge(outcome: Outcome | undefined): boolean {
  return outcome?.ok === false && outcome.failure.kind === "too-large";
}

function lacksMajority(outcome: Outcome): boolean {
  return !outcome.ok && ["unavailable", "timeout", "failed"].includes(outcome.failure.kind);
}

export class Cells {
  /** Batches and transactions work on each of their items through this. */
  readonly slices: TimeSlices = new TimeSlices();

  constructor(readonly edge: Edge) {}

  timeoutMs(keys: number, bytes = 0): number {
    const { requestDeadlineMs, requestDeadlineMsMax } = this.edge.limits;
    const times = 1 + Math.floor(keys / KEYS_PER_TIMEOUT + bytes / BYTES_PER_TIMEOUT);
    return Math.min(times * requestDeadlineMs, Math.max(requestDeadlineMs, requestDeadlineMsMax));
  }

  /** Each item of a batch or a transaction counts as a request under way. The first one is counted already. */
  async asRequests<Result>(items: number, work: () => Promise<Result>): Promise<Result> {
    const result = await this.edge.withRoom(work, 0, Math.min(items, this.edge.batchItemsMax) - 1);
    if (result instanceof Problem) throw throttled(result.detail);
    return result;
  }

  async read(cell: Cell, isConsistent: boolean, level: Level = "QUORUM"): Promise<View> {
    const request = this.readOf(cell, level, this.edge.limits.requestDeadlineMs);
    const outcome = await new Promise<ReadOutcome>((done, fail) =>
      this.edge.reads.read(request, this.edge.counting<ReadOutcome>("read", request, { fail }, done)),
    );
    const triesOneReplica = !isConsistent && level !== "ONE" && lacksMajority(outcome);
    return triesOneReplica ? this.read(cell, false, "ONE") : viewOf(outcome);
  }

  /** Reads cells in a batch. Those that have no room in it fail as too large, but never the first. */
  async readMany<Each extends Cell>(
    cells: readonly Each[],
    isConsistent: (cell: Each) => boolean,
  ): Promise<ReadOutcome[]> {
    const outcomes = await this.readBatch(cells, "QUORUM");
    const weak = cells.flatMap((cell, at) => (lacksMajority(outcomes[at] as Outcome) && !isConsistent(cell) ? at : []));
    const again = await this.readBatch(
      weak.map((at) => cells[at] as Cell),
      "ONE",
    );
    for (const [index, at] of weak.entries()) outcomes[at] = again[index] as ReadOutcome;
    if (!isTooLarge(outcomes[0]) || cells.length === 1) return outcomes;
    const first = await this.readMany(cells.slice(0, Math.ceil(cells.length / 4)), isConsistent);
    return [...first, ...outcomes.slice(first.length)];
  }

  /** Reads cells consistently, in as many batches as they need. It gives up when it has more than `bytesMax`. */
  async readAll(cells: readonly Cell[], bytesMax: number): Promise<View[]> {
    const outcomes = await this.readMany(cells, () => true);
    const left = cells.filter((_, at) => isTooLarge(outcomes[at]));
    const bytes = outcomes.reduce((sum, each) => sum + (each.ok ? bytesOfView(each.view) : 0), 0);
    if (left.length === 0 || left.length === cells.length || bytes > bytesMax) return outcomes.map(viewOf);
    const rest = await this.readAll(left, bytesMax - bytes);
    return outcomes.map((each) => (isTooLarge(each) ? (rest.shift() as View) : viewOf(each)));
  }

  /** Reads the values that cells have at one moment. */
  async readTogether(keys: readonly Cell[]): Promise<readonly View[]> {
    const startedMs = performance.now();
    const request = { keys, timeoutMs: this.timeoutMs(keys.length) };
    const outcome = await new Promise<ReadTogetherOutcome>((done) => this.edge.reads.readTogether(request, done));
    this.edge.recordTogether({ reads: keys }, outcome, startedMs);
    if (!outcome.ok) throw new NodeFailure(outcome.failure);
    return outcome.views;
  }

  /** Reads one page of a range, a listing or an index. */
  async page<Page extends Outcome>(
    bucket: string,
    isConsistent: boolean,
    ask: (options: PageOptions, done: (outcome: Page) => void) => void,
  ): Promise<Exclude<Page, Failed>> {
    const startedMs = performance.now();
    const common = { bucket, hedge: this.edge.bucket(bucket).hedge, timeoutMs: this.edge.limits.requestDeadlineMs };
    const askAt = (level: Level) => new Promise<Page>((done) => ask({ ...common, level }, done));
    let outcome: Outcome = await askAt("QUORUM");
    if (!isConsistent && lacksMajority(outcome)) outcome = await askAt("ONE");
    this.edge.time("list", bucket, startedMs);
    this.requireTable(bucket);
    if (!outcome.ok) throw new NodeFailure(outcome.failure);
    return outcome as Exclude<Page, Failed>;
  }

  async write(
    { bucket, key, sort, op, condition }: TransactionWrite,
    timeoutMs: number,
    requester: Requester = WITH_OTHERS_WAITING,
  ): Promise<void> {
    this.requireTable(bucket);
    const level: Level = "QUORUM";
    const request = { bucket, key, sort, op, context: EMPTY_CONTEXT, condition, takesLatest: true, level, timeoutMs };
    request satisfies Complete<TransactionWrite, "fence">;
    const outcome = await new Promise<WriteOutcome>((done, fail) =>
      this.edge.node.write(
        request,
        this.edge.counting<WriteOutcome>("write", request, { fail, background: requester.background }, done),
        requester,
      ),
    );
    if (!outcome.ok) throw new NodeFailure(outcome.failure);
  }

  async transact(request: TransactRequest): Promise<void> {
    const { writes, checks } = request;
    for (const { bucket } of [...writes, ...checks]) this.requireTable(bucket);
    const startedMs = performance.now();
    const outcome = await new Promise<TransactOutcome>((done) => this.edge.reads.transact(request, done));
    this.edge.recordTogether({ writes }, outcome, startedMs);
    if (!outcome.ok) throw new NodeFailure(outcome.failure);
  }

  /** A table may be deleted while a request waits. Its bucket would then pass for an ordinary one. */
  private requireTable(bucket: string): void {
    if (this.edge.config.buckets.get(bucket)?.isAgreed) return;
    throw new DynamoError("ResourceNotFoundException", "Requested resource not found");
  }

  private readOf({ bucket, key, sort }: Cell, level: Level, timeoutMs: number): ReadRequest {
    this.requireTable(bucket);
    return { bucket, key, sort, level, timeoutMs, hedge: this.edge.bucket(bucket).hedge, readRepair: true };
  }

  private async readBatch(cells: readonly Cell[], level: Level): Promise<ReadOutcome[]> {
    if (cells.length === 0) return [];
    const { edge } = this;
    const startedMs = performance.now();
    const reads = cells.map((cell) => this.readOf(cell, level, this.timeoutMs(cells.length)));
    const outcome = await new Promise<BatchOutcome>((done) => edge.reads.batch({ reads, writes: [] }, done));
    for (const [at, each] of outcome.reads.entries()) edge.count("read", (cells[at] as Cell).bucket, level, each);
    edge.timeBatch(cells, startedMs);
    return [...outcome.reads];
  }
}
