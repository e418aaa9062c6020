/**
 * `murmur delete`: one key or cell, many keys, or all cells of a key.
 */

import type { DeletedResponse } from "../../api/responses.js";
import { pagesFrom } from "../../client/buckets/pages.js";
import { partitionPath } from "../../util/network.js";
import { checkBucket, checkKey } from "../arguments.js";
import { askJson, type Cluster, problemFailure } from "../connection/cluster.js";
import { CommandFailure, EXIT, type ExitCode, usage } from "../exit.js";
import { flagOf, OF_ONE_DELETE } from "../options.js";
import { textOfWord } from "../output/one-line.js";
import { counted, printJson, say, shown } from "../output/terminal.js";
import type { CellOptions } from "./clear.js";
import { type KeyOptions, needsContext, openForKey, openForKeys, reportWrite, type WriteOptions } from "./get-put.js";
import { keyBatchesOf, keysOf } from "./given-keys.js";
import { keyRequest, type QueryOptions } from "./key-request.js";
import { askAboutKey } from "./session-file.js";

type DeleteOptions = WriteOptions & CellOptions & QueryOptions<"DELETE"> & { readonly cells?: boolean };

/** Deletes the keys in `words`. A `-` stands for keys on stdin, one a line, as `murmur keys` prints them. */
export function remove(bucket: string, words: readonly string[], options: DeleteOptions): Promise<ExitCode> {
  const [word = ""] = words;
  const bound = (["from", "to", "prefix"] as const).find((name) => options[name] !== undefined);
  if (bound !== undefined && !options.cells) throw usage(`--${bound} selects cells of a row: add --cells`);
  if (words.length > 1 || word === "-") return removeMany(bucket, words, options);
  return options.cells
    ? removeAllCells(bucket, textOfWord(word), options)
    : removeOne(bucket, textOfWord(word), options);
}

async function removeOne(bucket: string, key: string, options: WriteOptions): Promise<ExitCode> {
  const { cluster, name } = await openForKey(bucket, key, options);
  const response = await askAboutKey(cluster, bucket, key, options, keyRequest("DELETE", bucket, key, options));
  return reportWrite(
    response,
    `delete ${name}`,
    `${name}: deleted${options.context === undefined ? "" : " what the context covers"}`,
    options,
    () => needsContext(cluster, bucket, options),
  );
}

const KEYS_AT_ONCE = 32;

async function removeMany(bucket: string, words: readonly string[], options: DeleteOptions): Promise<ExitCode> {
  checkBucket(bucket);
  const ofOneKey = OF_ONE_DELETE.find((name) => options[name] !== undefined);
  if (ofOneKey !== undefined) throw usage(`${flagOf(ofOneKey)} is about one key: give only one`);
  const cluster = await openForKeys(options);
  const removeEach = options.cells ? removeCells : removeKey;
  let deleted = 0;
  try {
    for await (const keys of keyBatchesOf(keysOf(words), { itemsMax: KEYS_AT_ONCE })) {
      const outcomes = await Promise.allSettled(keys.map((key) => removeEach(cluster, bucket, key, options)));
      deleted += outcomes.filter(({ status }) => status === "fulfilled").length;
      for (const outcome of outcomes) if (outcome.status === "rejected") throw outcome.reason;
    }
  } catch (error) {
    if (error instanceof CommandFailure && deleted > 0)
      say(`${counted(deleted, "key")} deleted so far; the same command deletes the rest`);
    throw error;
  }
  if (options.json) printJson({ ok: true, deleted });
  else say(`${bucket}: ${counted(deleted, "key")} deleted`);
  return EXIT.ok;
}

async function removeKey(cluster: Cluster, bucket: string, key: string, options: KeyOptions): Promise<void> {
  const response = await cluster.ask(keyRequest("DELETE", bucket, key, options));
  if (response.status >= 300) throw problemFailure(response);
}

async function removeAllCells(bucket: string, key: string, options: DeleteOptions): Promise<ExitCode> {
  checkBucket(bucket);
  checkKey(key);
  const deleted = await removeCells(await openForKeys(options), bucket, key, options);
  if (options.json) printJson({ ok: true, deleted });
  else say(`${bucket}/${shown(key)}: ${counted(deleted, "cell")} deleted`);
  return EXIT.ok;
}

/**
 * Deletes the selected cells of a key, some with each request. A request may be sent again: it deletes the cells that are left.
 */
async function removeCells(cluster: Cluster, bucket: string, key: string, options: DeleteOptions): Promise<number> {
  const { to, prefix, consistency: w, timeout } = options;
  const request = { method: "DELETE", isRepeatable: true, path: partitionPath(bucket, key) } as const;
  let deleted = 0;
  const deletePage = (from: string | undefined): Promise<DeletedResponse & { deleted: number }> =>
    askJson(cluster, { ...request, query: { from, to, prefix, w, timeout } });
  try {
    for await (const page of pagesFrom(options.from, deletePage)) deleted += page.deleted;
  } catch (error) {
    if (error instanceof CommandFailure && deleted > 0)
      say(`${counted(deleted, "cell")} deleted so far; the same command deletes the rest`);
    throw error;
  }
  return deleted;
}
