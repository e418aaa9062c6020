/**
 * The running cluster as the source of an export.
 *
 * Keys and cells come with their values, page by page in the order of their tokens, so an export can continue after any
 * page. It is not a snapshot: each key is read when its page comes, and a key that is deleted before that is missing.
 */

import type { BucketsReport } from "../../api/reports/bucket-reports.js";
import type { ClusterStatus } from "../../api/reports/reports.js";
import type {
  BatchResponse,
  EntryResponse,
  ItemResponse,
  KeyPageResponse,
  ValueResponse,
} from "../../api/responses.js";
import { pagesFrom } from "../../client/buckets/pages.js";
import { pagesPerRoundTrip } from "../../core/jobs/distance.js";
import type { Definition } from "../../server/dynamodb/tables/definition.js";
import { CATALOG_KEY } from "../../server/edge/table-buckets.js";
import { utf8 } from "../../util/bytes.js";
import { tryParseJson } from "../../util/exact-json.js";
import { tokenOf } from "../../util/hash.js";
import { WalkDistance } from "../../util/walk-distance.js";
import { bucketSettingsIn, sayIfUnknown } from "../connection/bucket-names.js";
import { askJson, type Cluster, type ClusterOptions, openCluster, repeatablePost } from "../connection/cluster.js";
import { exportLevel } from "../connection/default-level.js";
import { PatientRequests } from "../connection/patient-requests.js";
import { CommandFailure, EXIT, failure } from "../exit.js";
import { shown } from "../output/terminal.js";
import { exportedContent, type Write } from "./exported.js";
import { pageTokenOfPosition } from "./position.js";
import { Rescue } from "./rescue.js";
import { sayBucketCommands, sayTableCommands, sayUnknownSettings } from "./settings-commands.js";
import type { ExportSource, PageEnd } from "./source.js";

/** A node counts as far if so many bare requests are all slow. */
const DISTANCE_PROBES = 3;

export async function clusterSource(
  bucket: string,
  options: ClusterOptions & { readonly consistency?: string },
): Promise<ExportSource> {
  const cluster = await openCluster(options);
  const status = await askJson<ClusterStatus>(cluster, "/v1/cluster");
  const settings = bucketSettingsIn(status, bucket);
  const rescue = new Rescue(cluster, status, settings);
  const reader = new BucketReader(
    cluster,
    bucket,
    settings,
    options.consistency ?? exportLevel(status, bucket),
    rescue,
  );
  return {
    cluster: status.cluster,
    type: settings.type,
    read: (after) => reader.all(after),
    sayFindings: async (records) => {
      if (records === 0) await sayIfUnknown(bucket, options);
    },
    saySettings: async (records) => {
      try {
        if (settings.table !== undefined) await sayTable(cluster, status, bucket, options);
        else await sayBucket(cluster, bucket, records, options);
      } catch (error) {
        if (!(error instanceof CommandFailure)) throw error;
        sayUnknownSettings(settings.table ?? bucket, error.message);
      }
    },
  };
}

async function sayBucket(cluster: Cluster, bucket: string, records: number, options: ClusterOptions): Promise<void> {
  const { buckets, defaults = {} } = await askJson<BucketsReport>(cluster, "/v1/buckets");
  const settings = buckets.find((each) => each.bucket === bucket)?.settings;
  // An empty bucket that the cluster does not know is probably misspelt.
  if (settings !== undefined || records > 0)
    sayBucketCommands(bucket, { settings: settings ?? defaults, defaults }, options);
}

async function sayTable(
  cluster: Cluster,
  status: ClusterStatus,
  bucket: string,
  options: ClusterOptions,
): Promise<void> {
  const { table: name = "", feed = false } = bucketSettingsIn(status, bucket);
  // No report marks the catalog. A bucket that only has such a name has no definition that names the table's bucket.
  const catalogs = status.buckets.filter((each) => each.table === undefined && each.bucket.startsWith("dynamodb."));
  for (const catalog of catalogs.filter(({ type }) => type === "row")) {
    const reader = new BucketReader(cluster, catalog.bucket, catalog, undefined);
    for await (const { content } of reader.read([{ bucket: catalog.bucket, key: CATALOG_KEY, sort: name }])) {
      const table = "value" in content ? (tryParseJson(content.value.toString()) as Definition | undefined) : undefined;
      if (table?.bucket === bucket) return sayTableCommands(table, feed, options);
    }
  }
  sayUnknownSettings(name, "the cluster has no definition of the table");
}

/** The share of all keys that comes before this one. It is an estimate, because tokens are spread evenly. */
export function shareBefore(key: string): number {
  return Number(BigInt.asUintN(64, tokenOf(utf8(key)) + 2n ** 63n)) / 2 ** 64;
}

export interface Address {
  readonly bucket: string;
  /** The key if it is text. Otherwise `key64` has it. */
  readonly key?: string;
  readonly key64?: string;
  readonly sort?: string;
}

/** Reads a bucket page by page. */
export class BucketReader {
  private readonly requests: PatientRequests;
  private readonly distance = new WalkDistance();
  readonly type: string;

  constructor(
    private readonly cluster: Cluster,
    readonly bucket: string,
    { type, cells }: ClusterStatus["defaults"],
    private readonly level: string | undefined,
    private readonly rescue?: Rescue,
  ) {
    this.requests = new PatientRequests(cluster, rescue?.onOutage);
    this.type = type === "row" ? (cells ?? "") : type;
  }

  keys(after: string | undefined, prefix?: string): Promise<KeyPageResponse> {
    return this.requests.keys(this.bucket, after, this.level, prefix);
  }

  /** A page may be empty although more follow, for example after many deletes. */
  async hasKeys(): Promise<boolean> {
    for await (const { keys, keys64 = [] } of pagesFrom(undefined, (after) => this.keys(after)))
      if (keys.length + keys64.length > 0) return true;
    return false;
  }

  /** A page with `entries`, in the order of their storage keys. */
  private entries(after: string | undefined, prefix?: string): Promise<KeyPageResponse> {
    const query = { entries: "true", merge: "never", details: "true", after, prefix, r: this.level };
    const { headers } = this.distance;
    const path = `/v1/buckets/${this.bucket}/keys`;
    const request = () =>
      ({
        method: "GET",
        path,
        query: { ...query, rescue: this.rescue?.isNeeded ? "true" : undefined },
        headers,
      }) as const;
    return this.requests.ask<KeyPageResponse>(request, "listKeysMax", (response) =>
      this.distance.onPage(response.elapsedMs, response.header("murmur-took")),
    );
  }

  /** The pages behind `after`. */
  async *entryPages(
    after: string | undefined,
    prefix?: string,
  ): AsyncGenerator<{ writes: Write[]; next: string | null }> {
    let page: KeyPageResponse | undefined = await this.entries(after, prefix);
    if (page.next) await this.confirmDistance();
    while (page !== undefined) {
      const { entries, next }: KeyPageResponse = page;
      if (entries === undefined) throw failure("the node did not answer with a page of entries");
      // The next page is requested while the caller works on this one. If it fails, the error is thrown below.
      const upcoming: Promise<KeyPageResponse> | undefined = next === null ? undefined : this.entries(next, prefix);
      upcoming?.catch(() => {});
      yield { writes: entries.flatMap((entry) => writesOf(entry, entry, this.type)), next };
      page = await upcoming;
    }
  }

  /** The times of pages include this process's work on them, by which a near node may seem far. */
  private async confirmDistance(): Promise<void> {
    const { cluster, distance } = this;
    for (let probes = 0; probes < DISTANCE_PROBES && pagesPerRoundTrip(distance.roundTripMs ?? 0) > 1; probes++) {
      // An outage is left to the request for the next page, which waits it out.
      const response = await cluster.ask({ method: "GET", path: "/health/live" }).catch(() => undefined);
      if (response === undefined) return;
      distance.onProbe(response.elapsedMs);
    }
  }

  /** The content behind the `after` of a page's end, or all of it, in the order of storage keys. */
  async *all(begin: string | undefined, prefix?: string): AsyncGenerator<Write | PageEnd> {
    let share = 0;
    for await (const { writes, next } of this.entryPages(pageTokenOfPosition(this.bucket, begin), prefix)) {
      for (const write of writes) yield write;
      if (next === null) return;

      const last = writes.at(-1)?.key;
      if (last) share = shareBefore(last);
      yield { after: next, share };
    }
  }

  async *read(addresses: readonly Address[]): AsyncGenerator<Write> {
    for await (const { writes } of this.readEach(addresses)) yield* writes;
  }

  /** Yields what each address holds, in any order. */
  async *readEach(
    addresses: readonly Address[],
  ): AsyncGenerator<{ address: Address; writes: Write[]; context: string | undefined; readAt: number | undefined }> {
    let left = addresses;
    while (left.length > 0) {
      const request = (items: number) =>
        repeatablePost("/v1/batch", { reads: left.slice(0, items), r: this.level, merge: "never", details: true });
      const { results, readAt } = await this.requests.ask<BatchResponse>(request, "batchItemsMax");
      const again: Address[] = [];
      for (const [index, result] of results.entries()) {
        const address = left[index] as Address;
        // Values that did not fit into the response, and keys whose replicas were too slow, are read with the next
        // ones.
        if (result.status === 413 || result.status >= 500) again.push(address);
        else yield { address, writes: writesOfResult(address, result, this.type), context: result.context, readAt };
      }
      if (again.length === results.length) {
        const { code, detail } = results[0] as ItemResponse;
        throw new CommandFailure(EXIT.levelNotMet, `${code}: ${detail}`);
      }
      left = [...again, ...left.slice(results.length)];
    }
  }
}

function writesOfResult(address: Address, result: ItemResponse, type: string): Write[] {
  if (result.status === 404) return [];
  if (result.status >= 400)
    throw failure(`${shown(address.key64 ?? address.key ?? "")}: ${result.code}: ${result.detail}`);
  return writesOf(address, result, type);
}

function writesOf(
  { key = "", key64, sort }: Pick<EntryResponse, "key" | "key64" | "sort">,
  stored: EntryResponse | ItemResponse,
  type: string,
): Write[] {
  return (stored.siblings ?? [stored as ValueResponse]).map(({ value, contentType, expiresAt }) => {
    const put = { value: Buffer.from(value, "base64"), contentType, expiresAt };
    return { key, key64, sort, content: exportedContent(type, put, stored.op) };
  });
}
