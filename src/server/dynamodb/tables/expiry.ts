/**
 * Time to live: an index on the attribute finds the items that are due, and each is deleted unless it has changed since.
 * Until then it stays visible, as in DynamoDB.
 */

import type { BatchOutcome } from "../../../core/coordinator/batching/batch.js";
import type { WriteRequest } from "../../../core/coordinator/requests.js";
import { NO_VERSION } from "../../../core/crdt/agreement/agreed.js";
import { EMPTY_CONTEXT, lastStampOf } from "../../../core/crdt/causal-context.js";
import type { FindOutcome } from "../../../core/indexes/find.js";
import { orderedText } from "../../../core/indexes/ordered-text.js";
import { WITHOUT_WAITING } from "../../../core/queue/background-queue.js";
import type { Edge } from "../../edge/edge.js";
import { succeeded } from "./catalog.js";

const PAGE_ITEMS = 100;
/** DynamoDB takes a time that is more than five years ago for a mistake, and keeps the item. */
const AGE_SECONDS_MAX = 5 * 365.25 * 24 * 3600;

/** The sweep of one table. */
export interface Sweep {
  readonly bucket: string;
  readonly index: string;
  readonly after: Uint8Array | undefined;
}

/** Deletes one page of expired items. Returns the rest of the sweep, if there is any. */
export async function expirePage(edge: Edge, sweep: Sweep): Promise<Sweep | undefined> {
  const { bucket, index } = sweep;
  const now = Math.floor(edge.wallMs() / 1000);
  const [from, to] = [now - AGE_SECONDS_MAX, now].map((seconds) => orderedText("decimal", String(seconds)));
  const common = { bucket, level: "QUORUM", timeoutMs: edge.limits.requestDeadlineMs } as const;
  const { hedge } = edge.bucket(bucket);
  const request = { ...common, ...sweep, hedge, query: { from, to }, isReverse: false, itemsMax: PAGE_ITEMS };
  const outcome = await new Promise<FindOutcome>((done) => edge.reads.find(request, done, WITHOUT_WAITING));
  const isEnabled = edge.node
    .features()
    .get(bucket)
    ?.indexes.some(({ name }) => name === index);
  if (!isEnabled || edge.draining || (!outcome.ok && outcome.failure.kind === "index-building")) return undefined;
  const { items, next } = succeeded(outcome);
  const writes = items.map(({ key, sort, view }): WriteRequest => {
    const condition = { kind: "unchanged", version: lastStampOf(view.context) ?? NO_VERSION } as const;
    return { ...common, key, sort, op: { kind: "delete" }, context: EMPTY_CONTEXT, condition };
  });
  if (writes.length > 0) {
    // A delete that fails is tried again by the next sweep.
    const deleted = await new Promise<BatchOutcome>((done) =>
      edge.node.batch({ reads: [], writes }, done, WITHOUT_WAITING),
    );
    edge.meter.count("murmur_dynamodb_expired_total", undefined, deleted.writes.filter(({ ok }) => ok).length);
  }
  return next && { ...sweep, after: next };
}
