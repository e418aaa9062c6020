/**
 * `murmur bucket clear`: deletes all keys of a bucket, by ordinary deletes.
 *
 * The keys of one page are deleted, and then that part of the bucket is listed again. Only this second listing decides
 * whether a key is gone, so the command cannot succeed while a key that it has seen is still there.
 */

import { createInterface } from "node:readline";
import type { ClusterStatus } from "../../api/reports/reports.js";
import type { BatchResponse, DeletedResponse, KeyPageResponse } from "../../api/responses.js";
import { pagesFrom } from "../../client/buckets/pages.js";
import { fixedCountOf, type Replication, replicationFactor } from "../../core/config/cluster.js";
import type { Level } from "../../core/config/limits.js";
import { partitionPath } from "../../util/network.js";
import { positionIn } from "../../util/page-token.js";
import { checkBucket } from "../arguments.js";
import { bucketSettingsIn, sayIfUnknown } from "../connection/bucket-names.js";
import { askJson, type ClusterOptions, failureOf, openCluster, repeatablePost } from "../connection/cluster.js";
import { atLeastQuorum } from "../connection/default-level.js";
import { backOff, PatientRequests } from "../connection/patient-requests.js";
import { CommandFailure, EXIT, type ExitCode, usage } from "../exit.js";
import { invocation } from "../invocation.js";
import { counted, ProgressLine, printJson, say, shown } from "../output/terminal.js";

interface ClearOptions extends ClusterOptions {
  readonly yes?: boolean;
  readonly consistency?: string;
}

/** A key as a batch names it: as text, or else in base64url. */
type Key = { readonly key: string } | { readonly key64: string };

/** The most deletes of one batch. Those of an agreed bucket take long, and all must meet one deadline. */
const BATCH_DELETES_MAX = 250;
/** How many keys of a row bucket have their cells deleted at the same time. */
const ROWS_AT_ONCE = 16;
/** The keys of a page are given up when so many consecutive tries have removed none of them. */
const IDLE_TRIES_MAX = 4;
/** The number of tokens on the ring. */
const TOKENS = 2n ** 64n;

export async function clearBucket(bucket: string, options: ClearOptions): Promise<ExitCode> {
  checkBucket(bucket);
  const cluster = await openCluster(options);
  const status = await askJson<ClusterStatus>(cluster, "/v1/cluster");
  if (!options.yes)
    await confirm(`Delete all keys of the bucket ${bucket} in the cluster ${shown(status.cluster)}, for good?`);
  const settings = bucketSettingsIn(status, bucket);
  // The listing decides whether a key is gone, so it has the level of the deletes too.
  const level = wholeBucketLevel(status, bucket, options.consistency);
  const clearing = new Clearing(new PatientRequests(cluster), bucket, settings.type === "row", level);
  const line = new ProgressLine(() => ({ share: clearing.share, text: `${counted(clearing.deleted, "key")} deleted` }));
  try {
    await clearing.run().finally(() => line.end());
  } catch (error) {
    if (!(error instanceof CommandFailure)) throw error;
    say(`${counted(clearing.deleted, "key")} deleted so far; the same command deletes the rest`);
    if (options.consistency === undefined && level === "ALL" && error.exitCode === EXIT.levelNotMet) {
      const why = hasMajorityWrites(settings)
        ? "the bucket's consistency levels ask for that"
        : "a write of this bucket may be on only one";
      say(`all replicas must answer, since ${why}; --consistency asks fewer`);
    }
    throw error;
  }
  const { deleted, left, leftExample } = clearing;
  if (leftExample !== undefined) {
    const what = `${bucket}: ${counted(deleted, "key")} deleted, but ${counted(left, "key")} still there`;
    const sentence = `${what}, such as ${shown(leftExample)}; stop the clients that write there, and repeat the command`;
    throw new CommandFailure(EXIT.failure, sentence, { ok: false, deleted, left });
  }
  if (options.json) printJson({ ok: true, deleted });
  else say(`${bucket}: ${counted(deleted, "key")} deleted`);
  if (deleted === 0) await sayIfUnknown(bucket, options);
  return EXIT.ok;
}

/** Asks the question, and ends the command unless the user says yes. */
export async function confirm(question: string, verb = "deleted"): Promise<void> {
  const { stdin, stderr } = invocation();
  stderr.write(`${question} [y/N] `);
  const lines = createInterface({ input: stdin });
  const { value: answer } = (await lines[Symbol.asyncIterator]().next()) as { value: string | undefined };
  lines.close();
  if (!stdin.isTTY || answer === undefined) stderr.write("\n");
  if (answer === undefined) throw usage(`nothing was ${verb}, because no answer came; in a script, give --yes`);
  if (!/^y(es)?$/i.test(answer.trim())) throw new CommandFailure(EXIT.failure, `nothing was ${verb}`);
}

/** The level of a command that must find every acknowledged write of a bucket, and replace it. */
export function wholeBucketLevel(status: ClusterStatus, bucket: string, given: string | undefined): string {
  const settings = bucketSettingsIn(status, bucket);
  const level = given ?? (hasMajorityWrites(settings) ? atLeastQuorum(status, bucket, ["read", "write"]) : "ALL");
  // The writes of an agreed bucket need a majority at any level, so a weaker listing would only miss keys.
  return settings.writes === "agreed" && isBelowQuorum(level, settings) ? "QUORUM" : level;
}

/** Whether a listing at QUORUM sees every write that was acknowledged at the bucket's consistency level. */
function hasMajorityWrites({ writes, consistency, replication }: ClusterStatus["defaults"]): boolean {
  const level = consistency?.write ?? "QUORUM";
  if (writes === "agreed" || level === "QUORUM" || level === "EACH_QUORUM" || level === "ALL") return true;
  if (level === "LOCAL_QUORUM")
    return typeof replication !== "number" && Object.keys(replication as object).length === 1;
  return 2 * (fixedCountOf(level) ?? 0) >= replicationFactor(replication as Replication);
}

function isBelowQuorum(typed: string, { replication }: ClusterStatus["defaults"]): boolean {
  const level = /^[1-9]\d*$/.test(typed) ? Number(typed) : (typed.toUpperCase() as Level);
  const count = fixedCountOf(level);
  return count !== undefined && 2 * count <= replicationFactor(replication as Replication);
}

class Clearing {
  deleted = 0;
  /** The number of keys that were still there after several acknowledged deletes, and one of them. */
  left = 0;
  leftExample: string | undefined;
  /** The share of the ring that is done. */
  share = 0;
  /** The most deletes of the next batch. It is halved when the cluster fails to serve a batch, and doubled with each page. */
  private batchDeletes = BATCH_DELETES_MAX;

  constructor(
    private readonly requests: PatientRequests,
    private readonly bucket: string,
    private readonly hasCells: boolean,
    private readonly level: string,
  ) {}

  async run(): Promise<void> {
    let after: string | undefined;
    for await (const page of this.keyPages(undefined)) {
      await this.clearPage(after, page);
      this.batchDeletes = Math.min(2 * this.batchDeletes, BATCH_DELETES_MAX);
      this.share = Number(this.tokenAt(page.next)) / Number(TOKENS);
      after = page.next ?? undefined;
    }
  }

  private keyPages(after: string | undefined): AsyncGenerator<KeyPageResponse> {
    return pagesFrom(after, (next) => this.requests.keys(this.bucket, next, this.level));
  }

  private async clearPage(after: string | undefined, page: KeyPageResponse): Promise<void> {
    let keys = keysOf(page);
    for (let idleTries = 0; keys.length > 0; ) {
      const failure = await (this.hasCells ? this.deleteRows(keys) : this.deleteKeys(keys));
      const left = await this.stillListed(keys, after, this.tokenAt(page.next));
      this.deleted += keys.length - left.length;
      idleTries = left.length === keys.length ? idleTries + 1 : 0;
      keys = left;
      if (idleTries === IDLE_TRIES_MAX) return this.giveUp(keys, failure);
      if (idleTries > 0) await backOff(idleTries);
    }
  }

  /** Ends the command if a delete has failed. Otherwise somebody writes these keys again, and the others can be deleted. */
  private giveUp(keys: readonly Key[], failure: CommandFailure | undefined): void {
    if (failure !== undefined) throw failure;
    this.left += keys.length;
    this.leftExample ??= Object.values(keys[0] as Key)[0];
  }

  /** Those of `keys` that a listing from `after` up to the token `end` still has. */
  private async stillListed(keys: readonly Key[], after: string | undefined, end: bigint): Promise<readonly Key[]> {
    const listed = new Set<string>();
    for await (const page of this.keyPages(after)) {
      for (const key of keysOf(page)) listed.add(JSON.stringify(key));
      if (this.tokenAt(page.next) > end) break;
    }
    return keys.filter((key) => listed.has(JSON.stringify(key)));
  }

  /** The token at which a page has ended. */
  private tokenAt(next: string | null): bigint {
    return next === null ? TOKENS : (positionIn(this.bucket, Buffer.from(next, "base64url"))?.token ?? 0n);
  }

  /**
   * Deletes the keys in batches. Returns the failure of one delete, if any has failed.
   *
   * The deletes of large values may time out together and succeed apart, so a batch with a server error is sent again in
   * halves. If even a single delete gets one, the try ends: each further key might take a whole deadline.
   */
  private async deleteKeys(keys: readonly Key[]): Promise<CommandFailure | undefined> {
    const { bucket, level } = this;
    let failure: CommandFailure | undefined;
    for (let first = 0; first < keys.length; ) {
      const request = (items: number) => {
        const some = keys.slice(first, first + Math.min(items, this.batchDeletes));
        const writes = some.map((key) => ({ bucket, ...key, delete: true }));
        return repeatablePost("/v1/batch", { writes, w: level, return: "minimal" });
      };
      const { results } = await this.requests.ask<BatchResponse>(request, "batchItemsMax");
      const unserved = results.find(({ status }) => status >= 500);
      if (unserved !== undefined) {
        const sent = Math.min(results.length, this.batchDeletes);
        if (sent === 1) return failureOf(unserved, unserved.status);
        this.batchDeletes = Math.ceil(sent / 2);
        continue;
      }
      const failed = results.find(({ status }) => status >= 400);
      if (failed !== undefined) failure = failureOf(failed, failed.status);
      first += results.length;
    }
    return failure;
  }

  /** Deletes all cells of the keys. Returns the failure of one key, if any has failed. */
  private async deleteRows(keys: readonly Key[]): Promise<CommandFailure | undefined> {
    const rows = keys.flatMap((each) => ("key" in each ? each.key : []));
    let failure: CommandFailure | undefined;
    for (let first = 0; first < rows.length; first += ROWS_AT_ONCE) {
      const some = rows.slice(first, first + ROWS_AT_ONCE);
      for (const outcome of await Promise.allSettled(some.map((key) => this.deleteCells(key)))) {
        if (outcome.status === "fulfilled") continue;
        // A counter was incremented between the node's read and its delete. The next try reads it again.
        if (outcome.reason?.data?.code !== "outdated-context") throw outcome.reason;
        failure = outcome.reason;
      }
    }
    return failure;
  }

  private async deleteCells(key: string): Promise<void> {
    const path = partitionPath(this.bucket, key);
    let from: string | undefined;
    do {
      const request = (items: number) => {
        const query = { from, limit: String(Math.min(items, BATCH_DELETES_MAX)), w: this.level };
        return { method: "DELETE", path, query, isRepeatable: true } as const;
      };
      from = (await this.requests.ask<DeletedResponse>(request, "rangeItemsMax")).next ?? undefined;
    } while (from !== undefined);
  }
}

function keysOf({ keys, keys64 = [] }: KeyPageResponse): readonly Key[] {
  return [...keys.map((key) => ({ key })), ...keys64.map((key64) => ({ key64 }))];
}
