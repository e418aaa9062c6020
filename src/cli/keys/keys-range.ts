/**
 * `murmur keys` lists the keys of a bucket, and `murmur range` the cells of a key in a
 * row bucket.
 */

import { isUtf8 } from "node:buffer";
import { isBucketName } from "../../api/address.js";
import type { CellPageResponse, CellResponse } from "../../api/responses.js";
import { pagesFrom } from "../../client/buckets/pages.js";
import { partitionPath } from "../../util/network.js";
import { checkBucket, checkKey } from "../arguments.js";
import { bucketNamed, sayIfUnknown } from "../connection/bucket-names.js";
import { askJson, type Cluster, type ClusterRequest } from "../connection/cluster.js";
import { EXIT, type ExitCode } from "../exit.js";
import { invocation } from "../invocation.js";
import { jsonLine, keyBeforeZero, keyLine, sortLine, wordFor } from "../output/one-line.js";
import { counted, printJson, say, shellWord } from "../output/terminal.js";
import { type KeyOptions, openForKeys } from "./get-put.js";
import { type Listing, printPages } from "./pages.js";
import { contentLine } from "./siblings.js";

interface ListOptions extends KeyOptions {
  readonly limit?: string;
  readonly after?: string;
  readonly prefix?: string;
  readonly null?: boolean;
}

export async function list(name: string, options: ListOptions): Promise<ExitCode> {
  if (options.after || !isBucketName(name)) return listBucket(await bucketNamed(name, options), options);
  checkBucket(name);
  // A bucket that has keys comes before a table of its name, so most listings need not ask for the tables.
  return listBucket(name, options, async () => {
    const bucket = await bucketNamed(name, options);
    await (bucket === name ? sayIfUnknown(name, options) : listBucket(bucket, options));
  });
}

async function listBucket(bucket: string, options: ListOptions, onNothing = async () => {}): Promise<ExitCode> {
  const path = `/v1/buckets/${bucket}/keys`;
  const { consistency: r, timeout, limit, prefix, json, null: isBeforeZero } = options;
  let leftOut = 0;
  const exitCode = await printPages<string>(await openForKeys(options), {
    items: "keys",
    limitName: "listKeysMax",
    limit,
    from: options.after || undefined,
    request: (after, limit) => ({ method: "GET", path, query: { limit, after, prefix, r, timeout } }),
    lineOf: (key) => (json ? jsonLine({ bucket, key }) : isBeforeZero ? keyBeforeZero(key) : keyLine(key)),
    linesOf64(keys64) {
      if (json) return keys64.map((key64) => jsonLine({ bucket, key64 }));
      leftOut += keys64.length;
      return [];
    },
    lineEnd: isBeforeZero ? "\0" : "\n",
    resumeOption: (next) => `--after ${shellWord(next)}`,
    onNothing,
  });
  if (leftOut > 0)
    say(`not shown: ${counted(leftOut, "key")} of Redis' databases 1 to 15, or not text; --json has all`);
  return exitCode;
}

interface RangeOptions extends KeyOptions {
  readonly from?: string;
  readonly after?: string;
  readonly to?: string;
  readonly reverse?: boolean;
  readonly count?: boolean;
  readonly prefix?: string;
  readonly limit?: string;
}

/** Added to a sort key, it makes the next possible sort key. */
const ZERO = "\0";

export async function range(bucket: string, key: string, options: RangeOptions): Promise<ExitCode> {
  checkBucket(bucket);
  checkKey(key);
  const path = partitionPath(bucket, key);
  const { to, prefix, consistency: r, timeout, limit, json } = options;
  const from = options.after === undefined ? options.from : `${options.after}${ZERO}`;
  const ask = (query: Record<string, string | undefined>): ClusterRequest => {
    return { method: "GET", path, query: { from, to, prefix, r, timeout, ...query } };
  };
  const cluster = await openForKeys(options);
  if (options.count) {
    const count = await countCells(cluster, (next) => ask({ from: next ?? from, count: "true" }));
    if (json) printJson({ count });
    else invocation().stdout.write(`${count}\n`);
    if (count === 0) await sayIfUnknown(bucket, options);
    return EXIT.ok;
  }
  const forward: Direction = { from, request: (next, limit) => ask({ from: next, limit }), resumeOption };
  const reverse: Direction = {
    from: to,
    request: (next, limit) => ask({ to: next, reverse: "true", limit }),
    resumeOption: (next) => `--to ${shellWord(wordFor(next))}`,
  };
  return printPages<CellResponse>(cluster, {
    items: "cells",
    limitName: "rangeItemsMax",
    limit,
    ...(options.reverse ? reverse : forward),
    lineOf: (cell) => (json ? jsonLine(cell) : lineOf(cell)),
    onNothing: () => sayIfUnknown(bucket, options),
  });
}

type Direction = Pick<Listing<CellResponse>, "from" | "request" | "resumeOption">;

/** A node counts as many cells as it can in the time of one request, and says where to go on. */
async function countCells(cluster: Cluster, request: (next: string | undefined) => ClusterRequest): Promise<number> {
  const pages = pagesFrom(undefined, (next) => askJson<CellPageResponse & { count: number }>(cluster, request(next)));
  let sum = 0;
  for await (const { count } of pages) sum += count;
  return sum;
}

/** The option that continues at `next`, which is mostly the last sort key with a zero character added. */
function resumeOption(next: string): string {
  const last = next.endsWith(ZERO) ? next.slice(0, -1) : "";
  return last === "" ? `--from ${shellWord(wordFor(next))}` : `--after ${shellWord(wordFor(last))}`;
}

function lineOf({ sort, value, siblings }: CellResponse): string {
  if (siblings !== undefined) return `${sortLine(sort)}\t(${siblings.length} siblings)`;
  const bytes = Buffer.from(value ?? "", "base64");
  const isShort = invocation().stdout.isTTY && !isUtf8(bytes);
  return `${sortLine(sort)}\t${isShort ? `(${bytes.length} bytes)` : contentLine(bytes)}`;
}
