/**
 * All doors of one node: the client, HTTP, Redis' protocol, DynamoDB's API and the command.
 *
 * Each of them throws a `MurmurError` that says whether a write may have been applied, and each call goes by its name in
 * coverage.ts, so that a run can tell which names have succeeded.
 */

import { Agent, type IncomingMessage, request } from "node:http";
import { text } from "node:stream/consumers";
import { MurmurClient, MurmurError } from "../../../../src/client/client.js";
import type { RequestPriority } from "../../../../src/util/priority.js";
import { murmur, type Ran } from "../../../cli/harness.js";
import { RawClient, type Shown } from "../../../server/redis/harness.js";
import type { Drawn } from "./coverage.js";

export interface DoorOptions {
  readonly url: string;
  readonly token: string;
  readonly timeoutMs: number;
  /** Whether the client stays with this address, and does not learn those of the other nodes. */
  readonly onlyGivenNodes: boolean;
  /** The datacenter of the node, if there are several. */
  readonly datacenter?: string | undefined;
  /** The datacenters to which the client falls back. */
  readonly fallbacks?: readonly string[] | undefined;
  readonly priority?: RequestPriority;
  /** The cluster file, for the commands that work on files. */
  readonly file: string;
  /** Called after each call, with its error if it has failed. */
  onOutcome(name: string, error: MurmurError | undefined): void;
}

export interface HttpParts {
  /** The values for the names in braces, in their order. */
  readonly path?: readonly string[];
  readonly query?: Readonly<Record<string, string | number | boolean | undefined>>;
  readonly body?: unknown;
  readonly accept?: string;
}

/** The fields of an error over HTTP, of an item of a batch, and of a command with --json. */
export interface Problem {
  readonly status?: number;
  readonly code?: string;
  readonly detail?: string;
  readonly mayHaveApplied?: boolean;
}

type RedisCommand = readonly [name: Drawn<"redis">, ...args: (string | number)[]];

const ON_FILES: readonly string[] = ["backup", "restore", "config check"];
/** Exit codes that are answers: the key was not found, or has siblings. */
const ANSWERS_OF_GET = [3, 6];
const REDIS_UNKNOWN = /may have been|^-INCOMPLETE/;

export class Doors {
  private readonly agent = new Agent({ keepAlive: true });
  private db: MurmurClient | undefined;
  private redisClient: RawClient | undefined;

  constructor(
    /** The caller, as the history names it. */
    readonly who: string,
    private readonly options: DoorOptions,
  ) {}

  /** The datacenter that serves the requests, if that is certain. */
  get datacenter(): string | undefined {
    return this.options.fallbacks === undefined ? this.options.datacenter : undefined;
  }

  client<Result>(method: Drawn<"client">, call: (db: MurmurClient) => Promise<Result>): Promise<Result> {
    const { url, token, timeoutMs, onlyGivenNodes, priority, datacenter: own, fallbacks } = this.options;
    const datacenter = fallbacks === undefined ? own : [own as string, ...fallbacks];
    this.db ??= new MurmurClient({ nodes: [url], token, timeoutMs, onlyGivenNodes, priority, datacenter });
    return this.noted(`client ${method}`, call(this.db));
  }

  /** Resolves to the JSON of the answer. That a key is not found, or has siblings, is an answer too. */
  http<Answer>(route: Drawn<"http">, { path = [], query = {}, body, accept }: HttpParts = {}): Promise<Answer> {
    const [method, template] = route.split(" ") as [string, string];
    const values = [...path];
    const given = Object.entries(query).flatMap(([name, value]) =>
      value === undefined ? [] : `${name}=${encodeURIComponent(value)}`,
    );
    const target = template.replace(/\{\w+\}/g, () => encodeURIComponent(values.shift() as string));
    const headers = { authorization: `Bearer ${this.options.token}`, "content-type": "application/json" };
    const search = given.length === 0 ? "" : `?${given.join("&")}`;
    const sent = this.send(method, target + search, { ...headers, ...(accept && { accept }) }, body);
    const answer = sent.then(({ status, json }) => {
      if (status < 400 || json.found === false) return json as Answer;
      throw errorOf({ ...json, status });
    });
    return this.noted(`http ${route}`, answer);
  }

  dynamodb<Answer>(operation: Drawn<"dynamodb">, input: object): Promise<Answer> {
    const headers = {
      authorization:
        "AWS4-HMAC-SHA256 Credential=any/20260101/local/dynamodb/aws4_request, SignedHeaders=host, Signature=0",
      "content-type": "application/x-amz-json-1.0",
      "x-amz-date": "20260101T000000Z",
      "x-amz-security-token": this.options.token,
      "x-amz-target": `DynamoDB_20120810.${operation}`,
    };
    const answer = this.send("POST", "/", headers, input).then(({ status, json }) => {
      // A write of a batch with an unknown outcome comes back as unprocessed.
      const isUnprocessed = Object.keys(json.UnprocessedItems ?? json.UnprocessedKeys ?? {}).length > 0;
      if (status === 200 && !isUnprocessed) return json as Answer;
      const code = String(json.__type ?? "unprocessed").replace(/.*#/, "");
      const detail = String(json.message ?? json.Message);
      throw errorOf({ code, detail, mayHaveApplied: status === 500 || isUnprocessed });
    });
    return this.noted(`dynamodb ${operation}`, answer);
  }

  /** Sends the commands in one packet, and resolves to the last reply. */
  async redis(...commands: readonly RedisCommand[]): Promise<Shown> {
    const reply = this.askRedis(commands);
    await Promise.all(commands.map(([name]) => this.noted(`redis ${name}`, reply)));
    return reply;
  }

  command(name: Drawn<"command">, words: readonly string[] = [], input = ""): Promise<Ran> {
    const { url, file, token } = this.options;
    const needsNoNode = name === "export" && words.includes("--from-backup");
    const isOnFiles = ON_FILES.includes(name) || (name === "export" && words.includes("--as-of"));
    const place = needsNoNode ? [] : isOnFiles ? ["--config", file] : ["--node", url];
    const argv = [...name.split(" "), ...words, ...place, ...(name === "export" ? [] : ["--json"])];
    const answer = murmur(argv, input, { MURMUR_TOKEN: token }).then((ran) => {
      if (ran.code === 0 || (name === "get" && ANSWERS_OF_GET.includes(ran.code as number))) return ran;
      if (name === "touch" && jsonOf(ran.stdout).found === false) return ran;
      if (name === "bucket rewind" && hasOnlyLeftRecords(jsonOf(ran.stdout))) return ran;
      const { code = `exit code ${ran.code}`, mayHaveApplied = true }: Problem = jsonOf(ran.stdout);
      throw errorOf({ code, mayHaveApplied, detail: ran.stderr.trim() || ran.stdout.trim() });
    });
    return this.noted(`command ${name}`, answer);
  }

  async close(): Promise<void> {
    this.agent.destroy();
    this.redisClient?.socket.destroy();
    await this.db?.close();
  }

  private async noted<Result>(name: string, call: Promise<Result>): Promise<Result> {
    try {
      const result = await call;
      this.options.onOutcome(name, undefined);
      return result;
    } catch (error) {
      if (error instanceof MurmurError) this.options.onOutcome(name, error);
      throw error;
    }
  }

  private async send(method: string, path: string, given: Record<string, string>, body: unknown) {
    const { url, timeoutMs, priority = "normal" } = this.options;
    const headers = { ...given, "murmur-priority": priority };
    try {
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        const options = { method, headers, agent: this.agent, signal: AbortSignal.timeout(timeoutMs) };
        request(url + path, options, resolve)
          .on("error", reject)
          .end(JSON.stringify(body));
      });
      return { status: response.statusCode as number, json: jsonOf(await text(response)) };
    } catch (error) {
      throw connectionError(error as NodeJS.ErrnoException);
    }
  }

  private async askRedis(commands: readonly RedisCommand[]): Promise<Shown> {
    const { url, token, timeoutMs } = this.options;
    const isNew = this.redisClient === undefined || this.redisClient.socket.destroyed;
    if (isNew) {
      this.redisClient = await RawClient.to(Number(new URL(url).port)).catch((error) => {
        throw connectionError(error);
      });
    }
    const client = this.redisClient as RawClient;
    const timer = setTimeout(() => client.socket.destroy(), timeoutMs);
    try {
      const welcome = isNew ? await client.ask(["AUTH", token]) : "+OK";
      if (welcome !== "+OK") {
        client.socket.destroy();
        throw errorOf({ code: "no-welcome", detail: String(welcome), mayHaveApplied: false });
      }
      const replies = await client.pipeline(commands.map((command) => command.map(String)));
      const errors = replies.flat().filter((reply) => reply === "closed" || /^-[A-Z]/.test(String(reply)));
      if (errors.length === 0) return replies.at(-1) as Shown;
      const mayHaveApplied = errors.some((reply) => reply === "closed" || REDIS_UNKNOWN.test(String(reply)));
      throw errorOf({ code: "redis", detail: errors.join("; "), mayHaveApplied });
    } finally {
      clearTimeout(timer);
    }
  }
}

export function errorOf({ status, code = `status ${status}`, detail = "", mayHaveApplied }: Problem): MurmurError {
  return new MurmurError({ status, code, detail, mayHaveApplied: mayHaveApplied ?? (status as number) >= 500 });
}

function connectionError({ code, message }: NodeJS.ErrnoException): MurmurError {
  return errorOf({ code: "connection", detail: message, mayHaveApplied: code !== "ECONNREFUSED" });
}

/** An answer without JSON has no fields. */
function jsonOf(body: string): Record<string, unknown> {
  try {
    return JSON.parse(body);
  } catch {
    return {};
  }
}

/** A rewind with `--until` exits with 1 when it has left records, although it has done its work. */
function hasOnlyLeftRecords({ left = [], failed = 0 }: { left?: unknown[]; failed?: number }): boolean {
  return left.length > 0 && failed === 0;
}
