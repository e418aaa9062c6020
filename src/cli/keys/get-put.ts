/**
 * `murmur get` and `put` of one key, and what the other commands about keys share with them.
 * Only the value goes to stdout, so that a pipe gets its exact bytes; with `--json` it is
 * one JSON object.
 */

import { isUtf8 } from "node:buffer";
import { fstatSync, readFileSync } from "node:fs";
import { ENVELOPE_TYPE } from "../../api/headers.js";
import type { EnvelopeResponse, ProblemResponse } from "../../api/responses.js";
import { tryParseJson } from "../../util/exact-json.js";
import { looksLikeMilliseconds, STAMP_UNIT_REFUSAL } from "../../util/stamp-unit.js";
import { checkBucket, checkKey, timeoutMsIn } from "../arguments.js";
import { fetchBucketSettings } from "../connection/bucket-names.js";
import {
  type Cluster,
  type ClusterOptions,
  type ClusterResponse,
  jsonOf,
  openCluster,
  problemFailure,
} from "../connection/cluster.js";
import { CommandFailure, EXIT, type ExitCode, failure, usage } from "../exit.js";
import { invocation } from "../invocation.js";
import { visible, wordFor } from "../output/one-line.js";
import { drawTrace, roleAndStateText, serverTimingLines, type TraceLine } from "../output/request-trace.js";
import { commandLine, counted, printJson, say, shellWord, shown } from "../output/terminal.js";
import { type HeaderOptions, headerValue, keyRequest, type QueryOptions } from "./key-request.js";
import { askAboutKey, factsOf } from "./session-file.js";
import { printSiblings, writerOf } from "./siblings.js";

export interface KeyOptions extends ClusterOptions {
  readonly consistency?: string;
  readonly timeout?: string;
  readonly trace?: boolean;
}

interface CellOptions extends KeyOptions {
  readonly sort?: string;
  readonly sessionFile?: string;
}

export type ReadOptions = CellOptions &
  QueryOptions<"GET"> & { readonly replicas?: boolean; readonly written?: boolean };
export type WriteOptions = CellOptions & HeaderOptions;

interface PutOptions extends WriteOptions {
  readonly file?: string;
  readonly asJson?: boolean;
  readonly contentType?: string;
}

export async function get(bucket: string, key: string, options: ReadOptions): Promise<ExitCode> {
  const { cluster, name } = await openForKey(bucket, key, options);
  const envelope = await readEnvelope(cluster, bucket, key, options);
  if (options.json) printJson(envelope);
  if (envelope.siblings.length > 0) {
    if (!options.json) printSiblings(envelope.siblings);
    sayHowToResolve(bucket, key, envelope, options);
    return EXIT.siblings;
  }
  if (!envelope.found) {
    say(`${name}: not found`);
    return EXIT.notFound;
  }
  if (envelope.merged)
    say(`${name}: merged from siblings; a put with --context ${shellWord(envelope.context ?? "")} settles them`);
  if (envelope.written && !options.json)
    say(`${name}: written ${shown(envelope.written.time)} by ${writerOf(envelope.written)}`);
  if (!options.json) writeValue(name, Buffer.from(envelope.value ?? "", "base64"), envelope.contentType ?? "");
  return EXIT.ok;
}

/** Reads the envelope of a key, and draws the trace with `--trace`. `siblings` is empty unless there are several. */
export async function readEnvelope(
  cluster: Cluster,
  bucket: string,
  key: string,
  options: ReadOptions,
): Promise<EnvelopeResponse> {
  const request = keyRequest("GET", bucket, key, options, { Accept: ENVELOPE_TYPE });
  const query = { ...request.query, written: options.written ? "true" : undefined };
  const response = await askAboutKey(cluster, bucket, key, options, { ...request, query });
  const title = `get ${bucket}/${shown(key)}`;
  if (response.status !== 200 && response.status !== 300 && !isNotFound(response)) {
    if (options.trace) traceHeader(title, response);
    throw problemFailure(response);
  }
  const envelope = jsonOf(response) as EnvelopeResponse;
  if (options.trace) {
    drawTrace(`${title} at ${envelope.level} through ${response.url}`, response.elapsedMs, linesOf(envelope));
  }
  const { siblings = [] } = envelope;
  return { ...envelope, siblings: siblings.length > 1 ? siblings : [] };
}

/** Prints the commands that resolve siblings. */
export function sayHowToResolve(
  bucket: string,
  key: string,
  { siblings = [], context }: EnvelopeResponse,
  options: CellOptions,
): void {
  const { sort, node, config } = options;
  const cell = sort === undefined ? undefined : wordFor(sort);
  const rest = { context, sort: cell, node, config, "session-file": options.sessionFile };
  const name = keyLabel(bucket, key, sort);
  say(`${name}: ${siblings.length} siblings need a decision; keep one of them, or store another value:`);
  say(`  ${commandLine("resolve", [bucket, wordFor(key)], { pick: "N", ...rest })}`);
  say(`  ${commandLine("put", [bucket, wordFor(key), "VALUE"], rest)}`);
}

/** A 404 of a node says that the key is not found. Any other server may respond with 404 for the path. */
function isNotFound(response: ClusterResponse): boolean {
  return response.status === 404 && "found" in (jsonOf(response) as object);
}

export async function put(
  bucket: string,
  key: string,
  value: string | undefined,
  options: PutOptions & QueryOptions<"PUT">,
): Promise<ExitCode> {
  const { cluster, name } = await openForKey(bucket, key, options);
  const body = await valueBytes(value, options.file);
  const contentType = options.contentType ?? contentTypeOf(body, options.asJson);
  if (value !== undefined && options.contentType === undefined) warnOfBrokenJson(value);
  if (looksLikeMilliseconds(Number(options.stamp))) throw usage(`--${STAMP_UNIT_REFUSAL}`);
  const headers = { "Content-Type": headerValue("--content-type", contentType) };
  const request = keyRequest("PUT", bucket, key, options, headers);
  const response = await askAboutKey(cluster, bucket, key, options, { ...request, body });
  const sentence = `${name}: stored ${counted(body.length, "byte")} of ${contentType}`;
  return reportWrite(response, `put ${name}`, sentence, options, () => needsContext(cluster, bucket, options));
}

export async function openForKey(bucket: string, key: string, options: CellOptions) {
  checkBucket(bucket);
  checkKey(key);
  return { cluster: await openForKeys(options), name: keyLabel(bucket, key, options.sort) };
}

/** A key, or a cell of it, for messages. */
export function keyLabel(bucket: string, key: string, sort: string | undefined): string {
  return `${bucket}/${shown(key)}${sort === undefined ? "" : ` ${shown(sort)}`}`;
}

/** The cluster, with a timeout that leaves the node as long as `--timeout` allows. */
export async function openForKeys(options: KeyOptions): Promise<Cluster> {
  const timeoutMs = options.timeout === undefined ? undefined : timeoutMsIn(options.timeout, "500ms or 2s");
  return openCluster(options, timeoutMs);
}

/** Reports a write. `showsContext` is asked only if the write is done, and the report is for people. */
export async function reportWrite(
  response: ClusterResponse,
  title: string,
  sentence: string,
  options: WriteOptions,
  showsContext: () => boolean | Promise<boolean>,
): Promise<ExitCode> {
  if (options.trace) traceHeader(title, response);
  const context = response.header("murmur-context");
  if (response.status === 412) throw conditionFailure(response, title, context);
  if (response.status >= 300) throw problemFailure(response);
  if (options.json) printJson({ ok: true, ...factsOf(response) });
  else say((await showsContext()) ? `${sentence}\ncontext: ${context}` : sentence);
  return EXIT.ok;
}

/**
 * Whether to print the new causal context. A user who works with contexts needs the next one. So does each writer of
 * siblings: without it, a write adds one more sibling.
 */
export async function needsContext(cluster: Cluster, bucket: string, options: WriteOptions): Promise<boolean> {
  if ((options.context ?? options.ifVersion ?? options.ifAbsent) !== undefined) return true;
  const { type, cells } = (await fetchBucketSettings(cluster, bucket).catch(() => undefined)) ?? {};
  return (cells ?? type) === "siblings";
}

/**
 * The failure of a conditional write, which has written nothing. It has the context of the present version for the next
 * try.
 */
function conditionFailure(response: ClusterResponse, title: string, context: string): CommandFailure {
  const problem = jsonOf(response) as Partial<ProblemResponse>;
  return new CommandFailure(EXIT.conditionFailed, `${title}: not done: ${problem.detail}\ncontext: ${context}`, {
    ...problem,
    context,
  });
}

export function traceHeader(title: string, response: ClusterResponse): void {
  drawTrace(
    `${title} through ${response.url}`,
    response.elapsedMs,
    serverTimingLines(response.header("server-timing")),
  );
}

function linesOf(envelope: EnvelopeResponse): TraceLine[] {
  const repaired = new Set(envelope.repaired);
  return (envelope.replicas ?? []).map(({ node, askedMs = 0, ms, role, state }) => ({
    node,
    startMs: askedMs,
    endMs: typeof ms === "number" ? askedMs + ms : undefined,
    isHedge: role === "hedge",
    note: `${roleAndStateText(role, state)}${repaired.has(node) ? ", repaired" : ""}`,
  }));
}

/**
 * Writes the exact bytes to a file or a pipe. A terminal would obey control characters, so that a stored value could
 * change the title of the window. So it gets them as text, and also a newline at the end, before the prompt.
 */
function writeValue(name: string, value: Buffer, contentType: string): void {
  if (!invocation().stdout.isTTY) {
    invocation().stdout.write(value);
    if (invocation().isInShell && value.at(-1) !== 0x0a) invocation().stdout.write("\n");
    return;
  }
  if (!isUtf8(value)) {
    const what = `${counted(value.length, "byte")} of ${contentType}`;
    throw failure(`${name}: ${what}, which a terminal cannot show; add > FILE to save them`);
  }
  const text = value.toString("utf8");
  const safe = visible(text);
  invocation().stdout.write(safe.endsWith("\n") ? safe : `${safe}\n`);
  if (safe !== text) say(`${name}: control characters are shown as \\u001b; a pipe or a file gets them as they are`);
}

export function isTextType(contentType: string): boolean {
  return /^text\/|json\b|\bxml\b/.test(contentType);
}

async function valueBytes(value: string | undefined, file: string | undefined): Promise<Buffer> {
  if (file !== undefined && value !== undefined) throw usage("give VALUE or --file, not both");
  if (file !== undefined) return readValueFile(file);
  if (value !== undefined && value !== "-") return Buffer.from(value, "utf8");
  const { stdin } = invocation();
  if (stdin.fd !== undefined && fstatSync(stdin.fd).isDirectory())
    throw usage("stdin is a folder; give VALUE, --file, or a file's bytes on stdin");
  if (stdin.isTTY) say("reading the value from the terminal; end it with Ctrl-D");
  const chunks: Buffer[] = [];
  for await (const chunk of stdin) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks);
}

function readValueFile(file: string): Buffer {
  try {
    return readFileSync(file);
  } catch (error) {
    throw usage(`--file: ${(error as Error).message}`);
  }
}

/** The type of a value without `--content-type`: JSON for an object or list or with `--as-json`, otherwise text or bytes. */
export function contentTypeOf(body: Buffer, asJson = false): string {
  const value = isUtf8(body) ? tryParseJson(body.toString("utf8")) : undefined;
  if (asJson && value === undefined) {
    throw usage(`--as-json: the value is not JSON, such as 4.5, true or '"a text in double quotes"'`);
  }
  if (asJson || (typeof value === "object" && value !== null)) return "application/json";
  return isUtf8(body) ? "text/plain; charset=utf-8" : "application/octet-stream";
}

/** What is left of an object or a list when a shell has taken its double quotes, or has kept the single ones around it. */
const LIKE_JSON = /^'?(\{[^:]*:.*\}|\[[^,]*,.*\])'?$/s;

function warnOfBrokenJson(value: string): void {
  if (!LIKE_JSON.test(value) || tryParseJson(value) !== undefined) return;
  say(
    "warning: the value looks like JSON but is not, so it is sent as text. If your shell has taken its quotes, as " +
      "those of Windows do, use --file or murmur shell. If you mean text, add --content-type text/plain",
  );
}
