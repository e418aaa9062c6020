/**
 * `murmur get` of several keys: reads them in batches, and prints one line for each key
 * that is found, in the order given. Keys that are missing or failed are reported on
 * stderr, and the exit code is that of the worst result.
 */

import { isUtf8 } from "node:buffer";
import { ENVELOPE_TYPE } from "../../api/headers.js";
import type { BatchResponse, ItemResponse } from "../../api/responses.js";
import { append } from "../../util/long-lists.js";
import { parseDurationMs } from "../../util/text.js";
import { checkBucket } from "../arguments.js";
import {
  type Cluster,
  type ClusterRequest,
  type ClusterResponse,
  exitCodeOf,
  jsonOf,
  repeatablePost,
  successOf,
} from "../connection/cluster.js";
import { SizedRequests } from "../connection/sized-requests.js";
import { EXIT, type ExitCode, failure, usage } from "../exit.js";
import { invocation } from "../invocation.js";
import { bytesLine, inOneLine, keyLine, valueLine, visible } from "../output/one-line.js";
import { print, printJson, say, shown } from "../output/terminal.js";
import { isTextType, openForKeys, type ReadOptions } from "./get-put.js";
import { keyBatchesOf, keysOf } from "./given-keys.js";
import { keyQuery, keyRequest } from "./key-request.js";

/** The status of a value that did not fit into the response of the batch. */
const TOO_LARGE = 413;

/** The node refuses all requests at present. A read of the single key goes to the next node. */
const CLOCK_SKEW = "clock-skew";

/** Exit codes, the worst first: a command has only one for all its keys. */
const WORST_FIRST: readonly ExitCode[] = [EXIT.failure, EXIT.usage, EXIT.levelNotMet, EXIT.siblings, EXIT.notFound];

/** Reads the keys in `words`. A `-` stands for keys on stdin, one a line, as `murmur keys` prints them. */
export async function getMany(bucket: string, words: readonly string[], options: ReadOptions): Promise<ExitCode> {
  checkBucket(bucket);
  if (options.replicas) throw usage("--replicas shows the replicas of one key: give only one");
  if (options.written) throw usage("--written shows the times of one key: give only one");
  if (options.trace) throw usage("--trace shows the read of one key: give only one");
  if (options.sessionFile !== undefined) throw usage("--session-file is about one key: give only one");
  if (options.sort !== undefined) throw usage("--sort selects a cell of one key: give only one");
  const cluster = await openForKeys(options);
  const exitCodes = new Set<ExitCode>();
  const worst = () => WORST_FIRST.find((exitCode) => exitCodes.has(exitCode)) ?? EXIT.ok;
  const requests = new SizedRequests(cluster);
  for await (const keys of keyBatchesOf(keysOf(words), requests)) {
    const results = await readBatch(requests, bucket, keys, options);
    for (const [index, key] of keys.entries()) {
      let result = results[index] as ItemResponse;
      if (result.status === TOO_LARGE || result.code === CLOCK_SKEW)
        result = await readOne(cluster, bucket, key, options);
      printResult(bucket, key, result, options.json === true);
      exitCodes.add(exitOf(result));
    }
    // A reader such as `head` may end the command before the last key.
    invocation().exitCode = worst();
  }
  return worst();
}

/** Reads the keys in one request, or in several if the node's limit is lower. */
async function readBatch(
  requests: SizedRequests,
  bucket: string,
  keys: readonly string[],
  options: ReadOptions,
): Promise<readonly ItemResponse[]> {
  const results: ItemResponse[] = [];
  while (results.length < keys.length) {
    const left = keys.slice(results.length);
    const response = await requests.ask(
      (items) => batchOf(bucket, left.slice(0, items), options),
      "batchItemsMax",
      left.length,
    );
    append(results, resultsOf(response, Math.min(left.length, requests.itemsMax)));
  }
  return results;
}

function batchOf(bucket: string, keys: readonly string[], options: ReadOptions): ClusterRequest {
  const { timeout, ...settings } = keyQuery("GET", options);
  const timeoutMs = timeout === undefined ? undefined : parseDurationMs(timeout);
  const reads = keys.map((key) => ({ bucket, key }));
  return repeatablePost("/v1/batch", { timeoutMs, partial: true, ...settings, reads });
}

function resultsOf(response: ClusterResponse, count: number): readonly ItemResponse[] {
  const { results } = successOf<Partial<BatchResponse>>(response);
  if (results?.length === count) return results;
  const sentence = `${response.url} answered ${results?.length ?? "no"} results for ${count} keys`;
  throw failure(sentence);
}

async function readOne(cluster: Cluster, bucket: string, key: string, options: ReadOptions): Promise<ItemResponse> {
  const response = await cluster.ask(keyRequest("GET", bucket, key, options, { Accept: ENVELOPE_TYPE }));
  return { ...(jsonOf(response) as Omit<ItemResponse, "status">), status: response.status };
}

function exitOf({ status, code }: ItemResponse): ExitCode {
  if (status === 200) return EXIT.ok;
  if (status === 300) return EXIT.siblings;
  return status === 404 ? EXIT.notFound : exitCodeOf(code ?? "");
}

function printResult(bucket: string, key: string, result: ItemResponse, json: boolean): void {
  const { status, value, contentType, siblings, context, code, detail } = result;
  const name = `${bucket}/${shown(key)}`;
  const found = status === 200 || status === 300;
  if (json) printJson({ bucket, key, status, found, value, contentType, siblings, context, code });
  if (status === 404) say(`${name}: not found`);
  else if (status === 300) say(`${name}: siblings need a decision; get this key alone to see them`);
  else if (status !== 200)
    say(`${name}: ${code ?? `status ${status}`}${detail === undefined ? "" : `: ${visible(detail)}`}`);
  else if (!json) printValue(name, key, Buffer.from(value ?? "", "base64"), contentType ?? "");
}

/** Prints the value in one line. A value that is not one line of text is encoded, and a message says how. */
function printValue(name: string, key: string, value: Buffer, contentType: string): void {
  const text = value.toString("utf8");
  const isOneLine = inOneLine(text) === text;
  // Text may have been stored without a type. Random bytes may be UTF-8, but hardly without control characters.
  const isText = isUtf8(value) && (isOneLine || isTextType(contentType));
  print(`${keyLine(key)}\t${isText ? valueLine(text) : bytesLine(value)}`);
  if (!isText) say(`${name}: ${contentType}, shown in base64`);
  else if (!isOneLine) say(`${name}: more than one line, shown as a JSON string`);
}
