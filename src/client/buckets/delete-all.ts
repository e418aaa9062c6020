/**
 * `deleteAll`, which `murmur bucket clear` uses too: deletes the keys with a prefix, by ordinary deletes.
 *
 * The keys of one page are deleted, and then that part of the bucket is listed again. Only this second listing decides
 * whether a key is gone, so the call cannot succeed while a key that it has seen is still there.
 */

import { positionIn } from "../../api/wire/page-token.js";
import { equalJitterMs } from "../../util/backoff.js";
import { fraction } from "../../util/seeded-random.js";
import { checkText, levelsOf, NO_LEVELS } from "../checks/arguments.js";
import { checkOptions } from "../checks/option-checks.js";
import type { ClusterFacts } from "../cluster/ring-view.js";
import { wholeBucketLevelOf } from "../cluster/safe-levels.js";
import { badRequest, errorOf, MurmurError } from "../errors.js";
import { askAny } from "../requests/cluster-call.js";
import { isTransient } from "../requests/retry.js";
import type { ClientDeps } from "../shared.js";
import { pause } from "../time/waiting.js";
import type { DeleteAllOptions, DeletedKeys } from "../types/delete-all-types.js";
import type { CallOptions, KeyPage } from "../types/options.js";
import { shown } from "../values/json.js";
import { type BinaryKey, KEY64, runBatch } from "./batch.js";
import { askForKeys, deleteCells } from "./listing.js";
import { pagesFrom } from "./pages.js";

/** Under this name `murmur bucket clear` says that its user has confirmed an empty prefix. */
export const WHOLE_BUCKET: unique symbol = Symbol("wholeBucket");

type Options = DeleteAllOptions & { readonly [WHOLE_BUCKET]?: boolean };
type Bounds = Pick<CallOptions, "timeoutMs" | "signal">;

/** A key as a batch names it. */
type Key = { readonly key: string } & BinaryKey;

/** The most keys of one page, unless a node's limit is lower. */
const PAGE_KEYS_MAX = 1000;
/** The most deletes of one batch. Those of an agreed bucket take long, and all must meet one deadline. */
const BATCH_DELETES_MAX = 250;
/** How many keys of a row bucket have their cells deleted at the same time. */
const ROWS_AT_ONCE = 16;
/** The keys of a page are given up when so many consecutive tries have removed none of them. */
const IDLE_TRIES_MAX = 4;
/** The tries of a request in an outage. An application can repeat its call, whereas a command waits 13 to 25 s. */
const TRIES_MAX = { application: 3, command: 8 };
const BACKOFF = { backoffMs: 100, backoffMsMax: Number.POSITIVE_INFINITY };
/** The number of tokens on the ring. */
const TOKENS = 2n ** 64n;

/** Some keys were still there after several acknowledged deletes. */
export class KeysLeftError extends MurmurError {
  /** A key may be a secret, so the logs of this error must not show it. */
  readonly #example: string;

  constructor(
    deleted: number,
    readonly left: number,
    example: string,
  ) {
    const detail = `${deleted} of ${deleted + left} keys are deleted, but the others are written again and again; stop the clients that write them, and repeat the call`;
    super({ code: "keys-left", detail, mayHaveApplied: true });
    this.#example = example;
  }

  get example(): string {
    return this.#example;
  }
}

export function deleteAll(shared: ClientDeps, bucket: string, options: Options): Promise<DeletedKeys> {
  checkDeletion(options);
  return new Deletion(shared, bucket, options).run();
}

function checkDeletion(options: Options): void {
  checkOptions("deleteAll", options);
  const { prefix, onProgress } = options;
  if ((prefix ?? "") === "" && options[WHOLE_BUCKET] !== true) {
    throw badRequest(
      `deleteAll: prefix is ${prefix === "" ? "empty" : prefix}, and all keys would be deleted; give one such as 'acme/', or remove the whole bucket with db.dropBucket(NAME)`,
    );
  }
  checkText(prefix, "prefix");
  if (onProgress !== undefined && typeof onProgress !== "function")
    throw badRequest(`deleteAll: onProgress takes a function, not ${shown(onProgress)}`);
}

class Deletion {
  private deleted = 0;
  /** The number of keys that were given up, and one of them. */
  private left = 0;
  private leftExample: string | undefined;
  /** The share of the ring that is done. */
  private share = 0;
  private hasSentDeletes = false;
  /** The most deletes of the next batch. It is halved when the cluster fails to serve a batch, and doubled with each page. */
  private batchDeletes = BATCH_DELETES_MAX;
  private hasCells = false;
  private levels: Pick<CallOptions, "r" | "w">;
  /** The call needs all replicas, although its caller has not asked for that. */
  private hasChosenAll = false;
  private readonly prefix: string;
  private readonly onProgress: Options["onProgress"];
  private readonly bounds: Bounds;

  /** Copies the options, because the caller may reuse its object for the next tenant. */
  constructor(
    private readonly shared: ClientDeps,
    private readonly bucket: string,
    options: Options,
  ) {
    const { read, write } = levelsOf(options, NO_LEVELS);
    this.levels = { r: read, w: write };
    this.prefix = options.prefix;
    this.onProgress = options.onProgress;
    this.bounds = { timeoutMs: options.timeoutMs, signal: options.signal };
  }

  async run(): Promise<DeletedKeys> {
    try {
      await this.learnBucket();
      let after: string | undefined;
      for await (const page of this.keyPages(undefined)) {
        await this.deletePage(after, page);
        this.batchDeletes = Math.min(2 * this.batchDeletes, BATCH_DELETES_MAX);
        this.share = Number(this.tokenAt(page.next)) / Number(TOKENS);
        await this.reportProgress();
        after = page.next;
      }
    } catch (error) {
      throw this.isOfCluster(error) && !this.shared.isForCli ? this.withOutcome(error) : error;
    }
    if (this.leftExample !== undefined) throw new KeysLeftError(this.deleted, this.left, this.leftExample);
    return { deleted: this.deleted };
  }

  private async learnBucket(): Promise<void> {
    const { shared, bucket } = this;
    const call = { method: "GET", path: () => "/v1/cluster", isWrite: false, fields: ["buckets"] } as const;
    const { json } = await this.patiently(() => askAny(shared, call, this.bounds));
    const { nodes, buckets, defaults } = json as ClusterFacts;
    const settings = buckets.find((each) => each.bucket === bucket) ?? defaults;
    const { r, w } = this.levels;
    // The listing decides whether a key is gone, so it has the level of the deletes too.
    const [read, write] = [r, w].map((given) => wholeBucketLevelOf(nodes, settings, given, shared.levels));
    this.hasCells = settings.type === "row";
    this.hasChosenAll = (r === undefined && read === "ALL") || (w === undefined && write === "ALL");
    this.levels = { r: read, w: write };
  }

  private keyPages(first: string | undefined): AsyncGenerator<KeyPage> {
    const { shared, bucket, prefix } = this;
    const ask = async (after: string | undefined): Promise<KeyPage> => {
      const limit = Math.min(PAGE_KEYS_MAX, shared.nodeLimits.listKeys);
      try {
        return (await askForKeys(shared, bucket, { ...this.bounds, r: this.levels.r, prefix, after, limit })).page;
      } catch (error) {
        if (this.isOfCluster(error) && limit > shared.nodeLimits.listKeys) return ask(after);
        throw error;
      }
    };
    return pagesFrom(first, (after) => this.patiently(() => ask(after)));
  }

  private async deletePage(after: string | undefined, page: KeyPage): Promise<void> {
    let keys = keysOf(page);
    for (let idleTries = 0; keys.length > 0;) {
      this.hasSentDeletes = true;
      const failure = await (this.hasCells ? this.deleteRows(keys) : this.deleteKeys(keys));
      const left = await this.stillListed(keys, after, this.tokenAt(page.next));
      this.deleted += keys.length - left.length;
      idleTries = left.length === keys.length ? idleTries + 1 : 0;
      keys = left;
      if (idleTries === IDLE_TRIES_MAX) return this.giveUp(keys, failure);
      if (idleTries > 0) await this.backOff(idleTries);
      else if (keys.length > 0) await this.reportProgress();
    }
  }

  /** Ends the call if a delete has failed. Otherwise somebody writes these keys again, and the others can be deleted. */
  private giveUp(keys: readonly Key[], failure: MurmurError | undefined): void {
    if (failure !== undefined) throw failure;
    this.left += keys.length;
    this.leftExample ??= keys[0]?.[KEY64] ?? keys[0]?.key;
  }

  /** Those of `keys` that a listing from `after` up to the token `end` still has. */
  private async stillListed(keys: readonly Key[], after: string | undefined, end: bigint): Promise<readonly Key[]> {
    const listed = new Set<string>();
    for await (const page of this.keyPages(after)) {
      for (const key of keysOf(page)) listed.add(idOf(key));
      if (this.tokenAt(page.next) > end) break;
    }
    return keys.filter((key) => listed.has(idOf(key)));
  }

  /** The token at which a page has ended. */
  private tokenAt(next: string | undefined): bigint {
    return next === undefined ? TOKENS : (positionIn(this.bucket, Buffer.from(next, "base64url"))?.token ?? 0n);
  }

  /**
   * Deletes the keys in batches. Returns the failure of one delete, if any has failed.
   *
   * The deletes of large values may time out together and succeed apart, so a batch that the cluster has not served is
   * sent again in halves. If even a single delete is not served, the try ends: each further key might take a whole timeout.
   */
  private async deleteKeys(keys: readonly Key[]): Promise<MurmurError | undefined> {
    let failure: MurmurError | undefined;
    for (let first = 0; first < keys.length;) {
      const some = keys.slice(first, first + Math.min(this.batchDeletes, this.shared.nodeLimits.batchItems));
      const errors = await this.patiently(() => this.sendBatch(some));
      const unserved = errors.find(isTransient);
      if (unserved !== undefined) {
        if (some.length === 1) return unserved;
        this.batchDeletes = Math.ceil(some.length / 2);
      } else if (errors.length === 0 || some.length <= this.shared.nodeLimits.batchItems) {
        failure = errors.find((error) => !isWrittenMeanwhile(error)) ?? failure;
        first += some.length;
      }
    }
    return failure;
  }

  /** Returns the errors of the items, or that of the whole batch if a smaller one may succeed. */
  private async sendBatch(keys: readonly Key[]): Promise<MurmurError[]> {
    const { shared, bucket } = this;
    const writes = keys.map((key) => ({ bucket, ...key, delete: true }) as const);
    try {
      const result = await runBatch(shared, { ...this.bounds, writes, w: this.levels.w, return: "minimal" });
      return result.writes.flatMap((write) => (write.ok ? [] : write.error));
    } catch (error) {
      if (!this.isOfCluster(error)) throw error;
      if (error.code === "timeout" || keys.length > shared.nodeLimits.batchItems) return [error];
      throw error;
    }
  }

  /** Deletes all cells of the keys. A request that fails for good ends the call, so there is no failure to return. */
  private async deleteRows(keys: readonly Key[]): Promise<undefined> {
    for (let first = 0; first < keys.length; first += ROWS_AT_ONCE) {
      const some = keys.slice(first, first + ROWS_AT_ONCE);
      for (const outcome of await Promise.allSettled(some.map((key) => this.deleteCells(key)))) {
        if (outcome.status === "rejected" && !isWrittenMeanwhile(outcome.reason)) throw outcome.reason;
      }
    }
  }

  /** Only Redis' clients can write keys that are not text, so a row never has one. */
  private async deleteCells({ key }: Key): Promise<void> {
    const { shared, bucket } = this;
    let after: string | undefined;
    do {
      const options = { ...this.bounds, w: this.levels.w, after };
      after = (await this.patiently(() => deleteCells(shared, bucket, key, options))).next;
    } while (after !== undefined);
  }

  /** Sends a request again while the cluster cannot serve it. A repeated delete does no harm here. */
  private async patiently<Result>(request: () => Promise<Result>): Promise<Result> {
    const triesMax = TRIES_MAX[this.shared.isForCli ? "command" : "application"];
    for (let tries = 1; ; tries++) {
      try {
        return await request();
      } catch (error) {
        if (!this.isOfCluster(error) || !isTransient(error) || tries === triesMax) throw error;
      }
      await this.backOff(tries);
    }
  }

  private backOff(failedTries: number): Promise<void> {
    const { world } = this.shared;
    return pause(world, equalJitterMs(failedTries, BACKOFF, fraction(world.random)), this.bounds.signal);
  }

  private async reportProgress(): Promise<void> {
    await this.onProgress?.({ deleted: this.deleted, share: this.share });
  }

  /** The reason of the caller's signal may be a MurmurError too, as when a lock is lost. */
  private isOfCluster(error: unknown): error is MurmurError {
    return error instanceof MurmurError && error !== this.bounds.signal?.reason;
  }

  private withOutcome(error: MurmurError): MurmurError {
    const notes = [error.detail];
    if (this.hasChosenAll && error.level === "ALL") {
      notes.push(
        "all replicas must respond, because a write at the usual levels may be on only one of them, or a read may ask only one; the option consistency asks fewer",
      );
    }
    if (this.hasSentDeletes)
      notes.push(`at least ${this.deleted} keys are deleted, and the same call deletes the rest`);
    return errorOf({ ...error, detail: notes.join("; "), mayHaveApplied: this.hasSentDeletes, cause: error });
  }
}

/** A counter was incremented between the node's read and its delete. The next try reads it again. */
function isWrittenMeanwhile(error: unknown): boolean {
  return error instanceof MurmurError && error.code === "outdated-context";
}

function keysOf({ keys, keys64 = [] }: KeyPage): readonly Key[] {
  return [...keys.map((key) => ({ key })), ...keys64.map((key64) => ({ key: "", [KEY64]: key64 }))];
}

function idOf({ key, [KEY64]: key64 }: Key): string {
  return JSON.stringify([key, key64]);
}
