/**
 * The thread of a merge function. It loads the user's file, and runs the function for one key at a time. If a call
 * takes too long, runner.ts ends its process.
 *
 * Values are also parsed and encoded here, so that large ones do not block the node.
 */

import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { parentPort, workerData } from "node:worker_threads";
import { assert } from "../../util/assert.js";
import { lastingCopy } from "../../util/bytes.js";
import { type MergeFunction, mergeWith } from "./contract.js";
import type { MergeReply, MergeRequest } from "./messages.js";

const url = workerData as string;
const file = fileURLToPath(url);
const SYNTAX_MS_MAX = 5000;
const port = parentPort;
assert(port !== null, "this file runs as a thread of process.ts");

function send(message: MergeReply): void {
  port?.postMessage(message);
}

function fail(sentence: string): void {
  send({ kind: "failed", sentence });
}

async function load(): Promise<MergeFunction | undefined> {
  try {
    const { default: merge } = (await import(url)) as { default?: unknown };
    if (typeof merge === "function") return merge as MergeFunction;
    const found = merge === undefined ? "none" : `a ${typeof merge}`;
    fail(
      `${file}:1: expected a default export that is a function, such as export default (siblings) => …, found ${found}`,
    );
  } catch (error) {
    fail(`${(error instanceof SyntaxError ? syntaxPlace() : undefined) ?? placeOf(error)}: ${describeThrown(error)}`);
  }
  return undefined;
}

/**
 * The file and line of a syntax error. The error object does not have them, but Node.js prints them, so a second
 * process loads the file, and its output is read.
 */
function syntaxPlace(): string | undefined {
  const words = ["--input-type=module", "--eval", `import ${JSON.stringify(url)}`];
  const { stderr } = spawnSync(process.execPath, words, { encoding: "utf8", timeout: SYNTAX_MS_MAX });
  const [, at, line] = /^(file:\/\/.*):(\d+)$/m.exec(stderr ?? "") ?? [];
  return at === undefined ? undefined : `${fileURLToPath(at)}:${line}`;
}

/** The innermost line of the user's code in the stack of the error. */
function placeOf(error: unknown): string {
  const stack = error instanceof Error ? (error.stack ?? "") : "";
  const [, at, line] = /(file:\/\/\S+?):(\d+):\d+/.exec(stack) ?? [];
  return at === undefined || at === import.meta.url ? file : `${fileURLToPath(at)}:${line}`;
}

function describeThrown(error: unknown): string {
  return error instanceof Error ? `${error.name}: ${error.message}` : `it threw ${String(error)}`;
}

async function run(merge: MergeFunction, { contents, bucket, key }: MergeRequest): Promise<void> {
  try {
    // The values are views of one message, but the function may use the `buffer` of each.
    const siblings = contents.map(({ contentType, value }) => ({ contentType, value: lastingCopy(value) }));
    const merged = await mergeWith(merge, siblings, { bucket, key });
    if (typeof merged === "string") fail(`${file}: ${merged}`);
    else send({ kind: "merged", content: merged });
  } catch (error) {
    fail(`${placeOf(error)}: ${describeThrown(error)}`);
  }
}

const merge = await load();
if (merge !== undefined) {
  port.on("message", (order: MergeRequest) => {
    run(merge, order).catch((error: unknown) => fail(`${file}: ${describeThrown(error)}`));
  });
  send({ kind: "ready" });
}
