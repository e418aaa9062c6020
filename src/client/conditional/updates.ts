/**
 * `update`: reads a key, runs the caller's function, and writes the result under a condition, until that succeeds.
 */

import { stringifyWithBigInts } from "../../util/big-integers.js";
import { asBuffer } from "../../util/bytes.js";
import { idempotencyKeyOf } from "../checks/arguments.js";
import { badRequest, errorOf, MurmurError } from "../errors.js";
import type { CallBounds } from "../requests/operation.js";
import type { ClientDeps } from "../shared.js";
import { unlessAborted, withRetries } from "../time/waiting.js";
import { spoiledRead } from "../transactions/slips.js";
import { stayQueued } from "../transactions/stay-queued.js";
import type { GetOptions, GetResult, PutOptions, UpdateOptions } from "../types/options.js";
import type { SentPutOptions } from "../values/expiry.js";
import { FunctionReads } from "../values/function-reads.js";
import type { Decode } from "../values/values.js";
import { asQueuedCall, type QueuedCall } from "./call-queue.js";
import { WindowedCall } from "./call-window.js";
import { conditionOf, ifMet, isUnmet, readingOf } from "./conditional-writes.js";
import { coveringKeys, FunctionScope } from "./function-scope.js";
import { namesExpiry, successorTtl } from "./successor-ttl.js";

/** What an update needs of its bucket. */
export interface UpdatedKey<Value> {
  readonly address: { readonly bucket: string; readonly key: string; readonly sort: string | undefined };
  read(options: GetOptions, decode: Decode): Promise<GetResult<Value>>;
  write(bytes: Uint8Array, options: SentPutOptions & CallBounds): Promise<unknown>;
}

type Change<Value> = (value: Value | undefined) => Value | undefined | Promise<Value | undefined>;

/**
 * The write of a key that had no value. A node has refused it, but another attempt may still create the key after a
 * delete. The update goes on with the same idempotency key, so that at most one of its writes is applied.
 */
interface UndecidedWrite<Value> {
  readonly value: Value;
  readonly idempotencyKey: string | undefined;
  /** When the write was sent; undefined once all its attempts were refused. */
  inDoubtSinceMs: number | undefined;
  /** Undefined if all attempts were refused. It rejects if the outcome stays unknown. */
  readonly outcome: Promise<unknown>;
  stopWaiting(): void;
}

export class Update<Value> {
  private undecided: UndecidedWrite<Value> | undefined;

  constructor(
    private readonly deps: ClientDeps,
    private readonly key: UpdatedKey<Value>,
    private readonly options: UpdateOptions & Pick<PutOptions, "idempotencyKey">,
  ) {}

  /** Returns the value that was written, or undefined if the function wants no write. */
  async run(change: Change<Value>): Promise<Value | undefined> {
    let written: Value | undefined;
    try {
      written = await asQueuedCall(this.deps, this.options, (queuedCall) => this.runQueued(change, queuedCall));
    } catch (error) {
      return await this.afterFailure(error);
    }

    const { undecided } = this;
    if (undecided === undefined) return written;
    // No later write has used up the idempotency key, so the call must wait as `create` does.
    if (written === undefined) return (await undecided.outcome) === undefined ? undefined : undecided.value;
    undecided.stopWaiting();
    return written;
  }

  private async runQueued(change: Change<Value>, queuedCall: QueuedCall): Promise<Value | undefined> {
    const { deps, key, options } = this;
    const { address } = key;
    const windowed = new WindowedCall(deps.callWindow, options, queuedCall);
    for (let tries = 1; ; tries++) {
      const reads = new FunctionReads("update", deps.useBigInt);
      const decode: Decode = (bytes, contentType) => reads.decode(bytes, contentType);
      const read = await windowed.send("get", 1, () =>
        withRetries(deps.world, options.signal, () => key.read(readingOf(options, deps.levels), decode)),
      );
      const scope = new FunctionScope(deps);
      try {
        scope.noteRead(address);
        const contentBefore = mutableContentOf(read.value);
        const next = await unlessAborted(
          options.signal,
          scope.run(async () => change(read.value)),
        );
        if (next === undefined) {
          if (mutableContentOf(read.value) !== contentBefore) throw lostChange();
          return undefined;
        }
        const written = await this.write(next, read, reads, queuedCall, windowed);
        if (written !== undefined) {
          queuedCall.onCommitted();
          return written.value;
        }
        if (scope.spoiled !== undefined) throw spoiledRead("update", scope.spoiled);
      } finally {
        scope.close();
      }

      const wait = { writes: [{ ...address, value: "" }], checks: [], onlyWait: "put" } as const;
      await FunctionScope.noteRequest(
        stayQueued(deps, wait, options, queuedCall).then(() => queuedCall.beforeNextRun(tries)),
      );
    }
  }

  /** Returns what this update has written, or undefined if the function has to run again. */
  private async write(
    value: Value,
    read: GetResult<Value>,
    reads: FunctionReads,
    queuedCall: QueuedCall,
    windowed: WindowedCall,
  ): Promise<{ value: Value } | undefined> {
    const { deps, key, options, undecided } = this;
    const { bytes, contentType } = reads.encodeSuccessor(value, read, key.address.bucket, options.contentType);
    const expiry =
      read.found && !namesExpiry(options)
        ? { ttl: await successorTtl(deps, "update", key.address, read.expiresAt, options) }
        : undefined;
    // All tries of this write have the same idempotency key.
    const idempotencyKey =
      undecided?.idempotencyKey ?? idempotencyKeyOf(options.idempotencyKey ?? true, deps.world.random);
    if (!(await queuedCall.beforeWrite([key.address], [key.address]))) return undefined;

    return await new Promise((resolve, reject) => {
      let sentMs: number | undefined;
      // With two undecided writes, nobody could tell which of them was applied.
      const mayGoOn = read.version === undefined && undecided === undefined;
      const goOnIfUnmet = (refusal: unknown, stopWaiting: () => void): boolean => {
        if (!mayGoOn || !isUnmet(refusal)) return false;
        this.undecided ??= { value, idempotencyKey, inDoubtSinceMs: sentMs, outcome, stopWaiting };
        resolve(undefined);
        return true;
      };
      const condition = conditionOf(read.version);
      const writing = {
        ...options,
        ...expiry,
        contentType,
        idempotencyKey,
        queuedCall,
        ...condition,
        onEarlyRefusal: goOnIfUnmet,
      };
      const sent = windowed.send("put", 1, () =>
        withRetries(deps.world, options.signal, (inDoubtSinceMs) => {
          sentMs ??= deps.world.nowMs();
          return key.write(bytes, { ...writing, inDoubtSinceMs: undecided?.inDoubtSinceMs ?? inDoubtSinceMs });
        }),
      );
      // Unlike `create`, an update that has created its key changes it again when it is repeated.
      const noted = FunctionScope.noteWrite(deps, sent, () => coveringKeys([key.address]));
      const outcome = ifMet(noted, read.version !== undefined);

      outcome.then(
        (result) => {
          if (result === undefined && this.undecided?.outcome === outcome) this.undecided.inDoubtSinceMs = undefined;
          resolve(result === undefined ? undefined : { value });
        },
        (error) => {
          if (undecided !== undefined && this.provesApplied(error)) resolve(undecided);
          else if (!goOnIfUnmet(error, () => {})) reject(error);
        },
      );
    });
  }

  /** Whether the undecided write has used the idempotency key. One that the caller chose may be that of another call. */
  private provesApplied(error: unknown): boolean {
    return (
      error instanceof MurmurError && error.code === "id-reused" && typeof this.options.idempotencyKey !== "string"
    );
  }

  /** An error tells the caller that nothing was written, unless it has `mayHaveApplied`. */
  private async afterFailure(error: unknown): Promise<Value> {
    const { undecided } = this;
    if (undecided === undefined || error === this.options.signal?.reason) throw error;
    const outcome = await undecided.outcome.catch((refusal) => {
      if (!(refusal instanceof MurmurError)) throw refusal;
      throw errorOf(error instanceof MurmurError ? { ...error, mayHaveApplied: true } : { ...refusal, cause: error });
    });
    if (outcome === undefined) throw error;
    return undecided.value;
  }
}

/** A text that differs after the value was changed in place. */
function mutableContentOf(value: unknown): string | undefined {
  if (typeof value !== "object") return undefined;
  if (ArrayBuffer.isView(value)) return asBuffer(value as Uint8Array).toString("latin1");
  try {
    return stringifyWithBigInts(value);
  } catch {
    // The function has added something that is no JSON, which is a change too.
    return undefined;
  }
}

function lostChange(): MurmurError {
  return badRequest(
    "the function of update has changed its argument but returned undefined, so nothing is written; return the value to store it, or leave the argument as it is",
  );
}
