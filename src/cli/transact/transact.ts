/**
 * `murmur transact`: runs the transaction in a file, which has the items of the client's `transact` as JSON.
 */

import { isUtf8 } from "node:buffer";
import type { ProblemResponse, TransactionResponse } from "../../api/responses.js";
import { MurmurError, type TransactItems, type TransactionKey } from "../../client/client.js";
import { LIMITS } from "../../core/config/limits.js";
import { isObject, JSON_TYPE } from "../../util/json-value.js";
import { parseSentJson, sentText } from "../../util/sent-json.js";
import { parseDurationMs } from "../../util/text.js";
import { type Cluster, jsonOf, repeatablePost, successOf } from "../connection/cluster.js";
import { clientOf, commandFailureOf } from "../connection/library.js";
import { CommandFailure, EXIT, type ExitCode, usage } from "../exit.js";
import { checkFile, openSource } from "../import/source.js";
import { type KeyOptions, keyLabel, openForKeys } from "../keys/get-put.js";
import { contentLine } from "../keys/siblings.js";
import { counted, print, printJson, say } from "../output/terminal.js";

interface TransactOptions extends KeyOptions {
  readonly idempotencyKey?: string;
}

type Fields = Readonly<Record<string, unknown>>;

export async function transact(file: string, options: TransactOptions): Promise<ExitCode> {
  const fields = await readTransaction(file);
  const cluster = await openForKeys(options);
  const timeoutMs = options.timeout === undefined ? undefined : parseDurationMs(options.timeout);
  if (fields.reads !== undefined) return printReads(cluster, { ...fields, timeoutMs }, options);
  const items = { ...fields, writes: forClient(fields.writes), checks: forClient(fields.checks) } as TransactItems;
  await using db = clientOf(cluster);
  try {
    const result = await db.transact(items, { timeoutMs, idempotencyKey: options.idempotencyKey });
    if (!result.ok) {
      const reason =
        result.failed.length === 0
          ? "an earlier attempt was refused"
          : `the condition does not hold for ${result.failed.map(labelOf).join(", ")}`;
      throw new CommandFailure(EXIT.conditionFailed, `nothing was written: ${reason}`, {
        code: "precondition-failed",
        ...result,
      });
    }
    if (options.json) printJson(result);
    else say(`committed ${counted(result.versions.length, "write")}`);
    return EXIT.ok;
  } catch (error) {
    throw error instanceof MurmurError ? commandFailureOf(error) : error;
  }
}

async function readTransaction(file: string): Promise<Fields> {
  checkFile(file);
  const { name, chunks } = await openSource(file, "utf-8", "transact");
  const parts: Buffer[] = [];
  let size = 0;
  for await (const chunk of chunks) {
    size += chunk.length;
    if (size > LIMITS.batchBytesMax.most)
      throw usage(`${name} is too large for a transaction; murmur import loads many keys`);
    parts.push(chunk);
  }
  const bytes = Buffer.concat(parts);
  if (!isUtf8(bytes)) throw usage(`${name} is not UTF-8`);
  let json: unknown;
  try {
    json = parseSentJson(bytes.toString());
  } catch (error) {
    throw usage(`${name} is not JSON: ${(error as Error).message}`);
  }
  if (isObject(json) && Object.keys(json).length > 0) return json;
  throw usage(`${name}: expected an object with the lists "writes" and "checks", or "reads" alone`);
}

/**
 * A list of items as the client takes it, which also reports their mistakes. Values keep their digits, and the version
 * `null` stands for undefined, which JSON lacks.
 */
function forClient(items: unknown): unknown {
  if (!Array.isArray(items)) return items;
  return items.map((item: unknown) => {
    if (!isObject(item)) return item;
    const isJson = item.value !== undefined && typeof item.value !== "string";
    return {
      ...item,
      ...(isJson && { value: sentText(item, "value"), contentType: item.contentType ?? JSON_TYPE }),
      ...(item.version === null && { version: undefined }),
    };
  });
}

async function printReads(cluster: Cluster, fields: Fields, { json }: TransactOptions): Promise<ExitCode> {
  const response = await cluster.ask(repeatablePost("/v1/transaction", fields));
  if (response.status === 400) {
    // `problemFailure` would call a field of the file by the name of an option, which this command does not have.
    const problem = jsonOf(response) as Partial<ProblemResponse>;
    throw new CommandFailure(EXIT.usage, `bad-request: ${problem.detail}`, problem);
  }
  const { results } = successOf<TransactionResponse>(response);
  for (const [index, read] of (fields.reads as readonly TransactionKey[]).entries()) {
    const { value, contentType, expiresAt, context: version = null } = results[index] ?? {};
    if (json) printJson({ ...read, found: value !== undefined, value, contentType, version, expiresAt });
    else if (value === undefined) say(`${labelOf(read)}: not found`);
    else print([labelOf(read), version, contentLine(Buffer.from(value, "base64"))].join("\t"));
  }
  return results.every(({ value }) => value !== undefined) ? EXIT.ok : EXIT.notFound;
}

function labelOf({ bucket, key, key64, sort }: TransactionKey & { readonly key64?: string }): string {
  return keyLabel(bucket, key ?? `base64url:${key64}`, sort);
}
