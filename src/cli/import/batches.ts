/**
 * Groups the records of an import into batches, each of which is one request.
 *
 * A batch writes a key once. Records with the same key become one write where that makes no difference: the last value
 * of a register, the sum of a counter, all elements of a set. Otherwise a new batch begins.
 *
 * Only the file decides which records are in a batch. So a resumed import sends the same sums under the same
 * idempotency keys, and counts nothing twice.
 */
import type { OpBody, Put, Write } from "../export/exported.js";
import type { ImportRecord } from "./records.js";

export interface Rejected {
  readonly place: number;
  readonly raw: Buffer;
  readonly reason: string;
}

/** A write of one key, made of one record or several. */
export interface BatchWrite {
  readonly write: Write;
  readonly idempotencyKey: string | undefined;
  /** The records that fail if the write is refused. */
  readonly records: readonly ImportRecord[];
}

export interface Batch {
  readonly writes: ReadonlyMap<string, BatchWrite>;
  readonly rejected: readonly Rejected[];
  readonly records: number;
  /** The place at which a later run may begin once this batch and all before it have results, if there is such a place. */
  readonly next: number | undefined;
}

export interface BatchPlan {
  /** The type of the bucket or of its cells. */
  readonly type: string;
  /** The random prefix of the idempotency keys, which stays the same when the import is resumed. */
  readonly name: string;
  /** The most records in one batch. */
  readonly recordsMax: number;
}

/** The most bytes of records in a batch, unless one record is larger. In base64, they still fit into a request. */
const BATCH_BYTES = 1_048_576;

export function idOf({ key, key64, sort }: Write): string {
  // No key that is text has half a character.
  if (key64 !== undefined) return `\udc00${key64}`;
  return sort === undefined ? key : `${key}\u0000${sort}`;
}

/** Groups records into batches, in their order. */
export async function* batchesOf(
  records: AsyncIterable<ImportRecord> | Iterable<ImportRecord>,
  { type, name, recordsMax }: BatchPlan,
): AsyncGenerator<Batch> {
  let batch = new OpenBatch();
  let place = 0;
  let part = 0;
  for await (const record of records) {
    part = record.place === place ? part + 1 : 0;
    place = record.place;
    if (batch.records >= recordsMax || !batch.take(record, type, `${name}-${place}${part === 0 ? "" : `.${part}`}`)) {
      yield batch.closed(place);
      batch = new OpenBatch();
      batch.take(record, type, `${name}-${place}${part === 0 ? "" : `.${part}`}`);
    }
  }
  if (batch.records > 0) yield batch.closed(place + 1);
}

class OpenBatch {
  records = 0;
  private readonly writes = new Map<string, BatchWrite>();
  private readonly rejected: Rejected[] = [];
  private bytes = 0;

  /** Adds a record to the batch. Returns false if it belongs into the next batch. */
  take(record: ImportRecord, type: string, idempotencyKey: string): boolean {
    if ("trouble" in record) {
      this.rejected.push({ place: record.place, raw: record.raw, reason: record.trouble });
      this.records++;
      return true;
    }
    const { write, raw } = record;
    const id = idOf(write);
    const before = this.writes.get(id);
    if (this.records > 0 && this.bytes + raw.length > BATCH_BYTES) return false;
    const joined = before === undefined ? write.content : together(type, before.write.content, write.content);
    if (joined === undefined) return false;
    this.writes.set(id, {
      write: joined === write.content ? write : { ...write, content: joined },
      idempotencyKey: before?.idempotencyKey ?? (needsIdempotencyKey(type, write) ? idempotencyKey : undefined),
      records: before === undefined || type === "register" ? [record] : [...before.records, record],
    });
    this.records++;
    this.bytes += raw.length;
    return true;
  }

  closed(next: number): Batch {
    return { writes: this.writes, rejected: this.rejected, records: this.records, next };
  }
}

/** Whether a write that is sent twice would count twice. */
export function needsIdempotencyKey(type: string, { content }: Write): boolean {
  if (type === "map") return "op" in content && content.op.includes('"counters"');
  return type === "siblings" || type === "counter";
}

/** Two writes of one key as one write; undefined if they must be sent one after the other. */
function together(type: string, first: Put | OpBody, second: Put | OpBody): Put | OpBody | undefined {
  if (type === "register") return second;
  if ((type !== "counter" && type !== "set") || !("op" in first) || !("op" in second)) return undefined;
  if (first.expiresAt !== second.expiresAt) return undefined;
  if (type === "counter") {
    const sum = amountIn(first) + amountIn(second);
    return Number.isSafeInteger(sum) ? { ...first, op: JSON.stringify({ add: sum }) } : undefined;
  }
  const { add: a, ...rest } = JSON.parse(first.op);
  const { add: b, ...others } = JSON.parse(second.op);
  if (Object.keys(rest).length + Object.keys(others).length > 0 || !Array.isArray(a) || !Array.isArray(b))
    return undefined;
  return { ...first, op: JSON.stringify({ add: [...new Set([...a, ...b])] }) };
}

/**
 * The amount of a plain increment. For any other change it is NaN, and the node then judges the change as it is in the
 * file.
 */
function amountIn({ op }: OpBody): number {
  const amount = Number(/^\{"add":(-?\d+)\}$/.exec(op)?.[1]);
  return Number.isSafeInteger(amount) ? amount : Number.NaN;
}
