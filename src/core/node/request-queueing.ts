/**
 * How each kind of request waits in the request queue (core/jobs/request-queue.ts): what its work is, what its outcome
 * says about the work of the next ones (request-weights.ts), and how it is refused.
 */

import { withFields } from "../../util/with-fields.js";
import type { ReadTogetherOutcome, ReadTogetherRequest } from "../agreement/transactions/transaction-api.js";
import type { Level } from "../config/limits.js";
import type { BatchOutcome, BatchRequest } from "../coordinator/batching/batch.js";
import type { ListOutcome, ListRequest } from "../coordinator/listing/list.js";
import type { Arrival } from "../coordinator/repeated-write.js";
import {
  type Failed,
  failureBeforeSending,
  type ReadOutcome,
  type ReadRequest,
  type WriteOutcome,
  type WriteRequest,
} from "../coordinator/requests.js";
import type { ClearRequest } from "../coordinator/rows/clear.js";
import type { RangeOutcome, RangeRequest } from "../coordinator/rows/range.js";
import type { FindOutcome, FindRequest } from "../indexes/find.js";
import type { Work } from "../jobs/request-queue.js";
import { addressName, isLarge, kindName, type RequestWeights, weightOfValues } from "./request-weights.js";

/** A range or a listing costs as much as a put for so many records. A query reads each of its items by its key. */
const RECORDS_PER_WEIGHT = 5;
const FOUND_ITEMS_PER_WEIGHT = 2;

/** The detail of the failure of a request that the queue has refused. */
export const NO_TIME_DETAIL: string =
  "large requests wait at this node, and this one could not have ended within its timeout; nothing was done: send fewer at once, or allow more time";

export interface Queueing<Asked, Outcome> {
  isLarge(request: Asked, weights: RequestWeights): boolean;
  workOf(request: Asked, weights: RequestWeights): Work;
  learn?(request: Asked, outcome: Outcome, weights: RequestWeights): void;
  /** Gives each write of the request its arrival. */
  dated?(request: Asked, arrivalOf: () => Arrival | undefined): Asked;
  isSuccess(outcome: Outcome): boolean;
  refused(request: Asked): Outcome;
}

function refused({ level }: { readonly level: Level }): Failed {
  return { ok: false, failure: failureBeforeSending("overloaded", level, NO_TIME_DETAIL) };
}

/** Only puts and deletes are stamped by their coordinator. */
function dated(write: WriteRequest, arrivalOf: () => Arrival | undefined): WriteRequest {
  return write.op.kind === "put" || write.op.kind === "delete" ? withFields(write, { arrival: arrivalOf() }) : write;
}

function isRepeated({ attempt }: WriteRequest): boolean {
  return attempt?.repeatedMs !== undefined;
}

function isSuccess({ ok }: { readonly ok: boolean }): boolean {
  return ok;
}

export const READ: Queueing<ReadRequest, ReadOutcome> = {
  isLarge: (request, weights) => isLarge(weights.ofRead(request)),
  workOf(request, weights) {
    const weight = weights.ofRead(request);
    const sharedName = isLarge(weight) ? `${request.level}/${request.timeoutMs}/${addressName(request)}` : undefined;
    return weights.workOf(kindName("read", request.bucket, weight), () => weight, { sharedName });
  },
  learn: (request, outcome, weights) => weights.onRead(request, outcome),
  isSuccess,
  refused,
};

export const WRITE: Queueing<WriteRequest, WriteOutcome> = {
  // The longer a conditional write waits after its read, the likelier it fails. Locks and leases are such writes.
  isLarge: (request, weights) =>
    request.condition === undefined && request.fence === undefined && isLarge(weights.ofWrite(request)),
  workOf(request, weights) {
    const weight = weights.ofWrite(request);
    return weights.workOf(kindName(request.op.kind, request.bucket, weight), () => weight, {
      isRepeated: isRepeated(request),
    });
  },
  learn: (request, outcome, weights) => weights.onWritten(request, outcome),
  dated,
  isSuccess,
  refused,
};

/** The limit of a page is often far above what it finds. So a page counts as large by its limit only at first. */
function ofPages<Asked extends { readonly level: Level }, Page extends { readonly ok: true }>(
  nameOf: (request: Asked) => string,
  weightIfFull: (request: Asked) => number,
  weightOfPage: (page: Page) => number,
): Queueing<Asked, Page | Failed> {
  return {
    isLarge: (request, weights) => isLarge(weights.ofKind(nameOf(request), weightIfFull(request))),
    workOf(request, weights) {
      const name = nameOf(request);
      return weights.workOf(name, () => weights.ofKind(name, weightIfFull(request)));
    },
    learn(request, outcome, weights) {
      if (outcome.ok) weights.onKind(nameOf(request), 1 + weightOfPage(outcome));
    },
    isSuccess,
    refused,
  };
}

export const RANGE: Queueing<RangeRequest, RangeOutcome> = ofPages<RangeRequest, Exclude<RangeOutcome, Failed>>(
  ({ bucket, cellsMax, isCount }) => kindName(isCount ? "count" : "range", bucket, cellsMax),
  ({ cellsMax }) => cellsMax / RECORDS_PER_WEIGHT,
  ({ cells, count = cells.length }) => count / RECORDS_PER_WEIGHT + weightOfValues(cells),
);

export const LIST: Queueing<ListRequest, ListOutcome> = ofPages<ListRequest, Exclude<ListOutcome, Failed>>(
  ({ bucket, keysMax, wantsValues }) => kindName(wantsValues ? "entries" : "keys", bucket, keysMax),
  ({ keysMax }) => keysMax / RECORDS_PER_WEIGHT,
  ({ keys, entries = [] }) => (keys.length + entries.length) / RECORDS_PER_WEIGHT + weightOfValues(entries),
);

export const FIND: Queueing<FindRequest, FindOutcome> = ofPages<FindRequest, Exclude<FindOutcome, Failed>>(
  ({ bucket, index, itemsMax }) => kindName(`find/${index}`, bucket, itemsMax),
  ({ itemsMax }) => itemsMax / FOUND_ITEMS_PER_WEIGHT,
  ({ items }) => items.length / FOUND_ITEMS_PER_WEIGHT + weightOfValues(items),
);

/** A clear is one small write, so it waits only as background work. */
export const CLEAR: Queueing<ClearRequest, WriteOutcome> = {
  isLarge: () => false,
  workOf: ({ bucket }, weights) => weights.workOf(kindName("clear", bucket, 1), () => 1),
  isSuccess,
  refused,
};

/** These are the reads of a transaction, so they wait only as background work. */
export const READ_TOGETHER: Queueing<ReadTogetherRequest, ReadTogetherOutcome> = {
  isLarge: () => false,
  workOf: ({ keys }, weights) => weights.workOf(kindName("read-together", "", keys.length), () => keys.length),
  isSuccess,
  refused: () => refused({ level: "QUORUM" }),
};

export const BATCH: Queueing<BatchRequest, BatchOutcome> = {
  isLarge: (request, weights) => isLarge(weightOfBatch(request, weights)),
  workOf(request, weights) {
    const weight = weightOfBatch(request, weights);
    const [operation, first] = request.writes[0] ? ["writes", request.writes[0]] : ["reads", request.reads[0]];
    const name = kindName(operation, first?.bucket ?? "", weight);
    return weights.workOf(name, () => weight, {
      weightOfItem: weights.ofItem,
      isRepeated: request.writes.some(isRepeated),
    });
  },
  learn(request, outcome, weights) {
    weights.onBatch(request, outcome);
    const found = outcome.reads.filter((read) => read.ok);
    if (found.length > 0) weights.onKind(nameOfReads(request), found.length + weightOfValues(found));
  },
  dated: ({ reads, writes }, arrivalOf) => ({ reads, writes: writes.map((write) => dated(write, arrivalOf)) }),
  isSuccess: ({ reads, writes }) => reads.every(isSuccess) && writes.every(isSuccess),
  refused: ({ reads, writes }) => ({ reads: reads.map(refused), writes: writes.map(refused) }),
};

function weightOfBatch(request: BatchRequest, weights: RequestWeights): number {
  const sumOf = (items: readonly (ReadRequest | WriteRequest)[]) =>
    items.reduce((sum, item) => sum + weights.ofItem(item), 0);
  const { reads, writes } = request;
  const ofReads = reads.length === 0 ? 0 : Math.max(sumOf(reads), weights.ofKind(nameOfReads(request), 0));
  return ofReads + sumOf(writes);
}

function nameOfReads({ reads }: BatchRequest): string {
  return kindName("reads", reads[0]?.bucket ?? "", reads.length);
}
