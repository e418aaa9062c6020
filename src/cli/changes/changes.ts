/**
 * `murmur changes`: prints the feed of a bucket. A value has the fields that it has in a line of an export.
 *
 * The cursor is saved after its page has been written to stdout. So a run that is killed repeats changes, and misses none.
 */

import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { ChangePageResponse, ChangeResponse } from "../../api/responses.js";
import { preferenceOfReader, whyNotCaughtUp } from "../../client/feed/pages.js";
import { PageGrowth } from "../../util/page-growth.js";
import { bucketNamed } from "../connection/bucket-names.js";
import { type Cluster, type ClusterOptions, jsonOf, openCluster, problemFailure } from "../connection/cluster.js";
import { CommandFailure, EXIT, type ExitCode, isOutage, onStopSignals, usage } from "../exit.js";
import { valueMembers } from "../export/exported.js";
import { invocation } from "../invocation.js";
import { jsonLine } from "../output/one-line.js";
import { say } from "../output/terminal.js";

interface ChangesOptions extends ClusterOptions {
  readonly follow?: boolean;
  readonly cursorFile?: string;
  readonly after?: string;
  readonly prefix?: string;
  readonly key?: string;
  readonly reset: boolean;
}

/** How long a node holds back an empty page. Ctrl-C ends the command after this time at the latest. */
const WAIT_MS = 1000;
const RESPONSE_TIMEOUT_MS = 10_000;
const RETRY_MS = 500;
/** How often a request is tried without `--follow`. */
const ATTEMPTS_MAX = 20;

export async function printChanges(name: string, options: ChangesOptions): Promise<ExitCode> {
  const bucket = await bucketNamed(name, options);
  const { cursorFile, follow } = options;
  let after = (cursorFile === undefined ? undefined : savedCursor(cursorFile)) ?? options.after ?? "start";
  const reader = new PageReader(await openCluster(options, RESPONSE_TIMEOUT_MS), bucket, options);
  using _signals = onStopSignals(() => reader.stop());
  let unfinished: string | undefined;
  for (let page = await reader.read(after); page !== undefined; page = await reader.read(after)) {
    await write(page.changes.map((change) => `${lineOf(change)}\n`).join(""));
    after = page.next;
    if (cursorFile !== undefined) saveCursor(cursorFile, after);
    unfinished = follow ? undefined : whyNotCaughtUp(page);
    if (!follow && (!page.hasMore || unfinished !== undefined)) break;
  }
  if (cursorFile === undefined) say(`to go on from here, add: --after=${after}`);
  if (unfinished !== undefined) throw new CommandFailure(EXIT.levelNotMet, unfinished);
  return EXIT.ok;
}

class PageReader {
  private readonly growth = new PageGrowth();
  private isStopped = false;
  private hasReachedCluster = false;

  constructor(
    private readonly cluster: Cluster,
    private readonly bucket: string,
    private readonly options: ChangesOptions,
  ) {}

  stop(): void {
    this.isStopped = true;
  }

  /** Reads the page after a cursor, and repeats the request during an outage. Returns undefined after Ctrl-C. */
  async read(after: string): Promise<ChangePageResponse | undefined> {
    for (let attempt = 1; !this.isStopped; attempt++) {
      try {
        const page = await this.ask(after);
        this.growth.onPage(page);
        return page;
      } catch (error) {
        const mayRetry = this.hasReachedCluster && (this.options.follow || attempt < ATTEMPTS_MAX);
        if (!isOutage(error) || !mayRetry) throw error;
        if (attempt === 2) say(`${error.message}; trying again`);
        await sleep(RETRY_MS);
      }
    }
    return undefined;
  }

  private async ask(after: string): Promise<ChangePageResponse> {
    const { prefix, key, follow, reset } = this.options;
    const query = { after, prefix, key, limit: String(this.growth.limit), wait: follow ? `${WAIT_MS}ms` : undefined };
    const path = `/v1/buckets/${this.bucket}/changes`;
    const headers = { Prefer: preferenceOfReader(this.cluster.urls.length === 1) };
    const response = await this.cluster.ask({ method: "GET", path, query, headers });
    this.hasReachedCluster = true;
    if (response.status === 200) return jsonOf(response) as ChangePageResponse;
    const failure = problemFailure(response);
    if (response.status !== 410 || !reset || after === "start") throw failure;
    say(`${failure.message}; beginning again with a reset and all keys`);
    return this.ask("start");
  }
}

function lineOf({ kind, key, key64, sort, from, to, siblings, ...single }: ChangeResponse): string {
  const head = jsonLine({ kind, key, key64, sort, from, to });
  if (kind !== "put") return head;
  const membersOf = ({ value = "", contentType = "", expiresAt }: Partial<ChangeResponse>) =>
    valueMembers({ value: Buffer.from(value, "base64"), contentType, expiresAt });
  const values = siblings && `"siblings":[${siblings.map((each) => `{${membersOf(each)}}`).join(",")}]`;
  return `${head.slice(0, -1)},${values ?? membersOf(single)}}`;
}

/** Resolves when stdout has taken the text. */
function write(text: string): Promise<void> {
  if (text === "") return Promise.resolve();
  return new Promise((resolve, reject) =>
    invocation().stdout.write(text, (error) => (error ? reject(error) : resolve())),
  );
}

/** The cursor in a file, or undefined if there is no such file yet, or it is empty. */
function savedCursor(path: string): string | undefined {
  let text: string;
  try {
    text = readFileSync(path, "utf8").trim();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw usage(`--cursor-file: ${(error as Error).message}`);
  }
  if (/^[\w.-]*$/.test(text)) return text || undefined;
  throw usage(`--cursor-file: ${path} has something else than a cursor; name another file`);
}

/** Replaces the file in one step, so that it has a whole cursor after any crash. */
function saveCursor(path: string, cursor: string): void {
  try {
    writeFileSync(`${path}.new`, `${cursor}\n`, { flush: true });
    renameSync(`${path}.new`, path);
  } catch (error) {
    throw new CommandFailure(EXIT.failure, `--cursor-file: the cursor cannot be saved: ${(error as Error).message}`);
  }
}
