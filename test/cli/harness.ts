/**
 * What the tests of the command share: the command in this process or in its own, and a fake
 * node with the HTTP interface, which keeps its keys in a Map and can be made to fail.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import type { ServerResponse } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { buffer } from "node:stream/consumers";
import { within } from "../../src/cli/invocation.js";
import { run } from "../../src/cli/program.js";
import { type Asked, FakeServer, type Kept, reply } from "../fake-server.js";
import { PATIENT, type Pace, withPace } from "../patience.js";

export { type Asked, reply };

export const MAIN: string = join(import.meta.dirname, "../../src/cli/main.js");

export interface Ran {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface Running {
  readonly process: ChildProcess;
  readonly ended: Promise<Ran>;
}

const folders = mkdtempSync(join(tmpdir(), "murmur-cli-"));
process.once("exit", () => rmSync(folders, { recursive: true, force: true }));

/** A folder that is removed when the test process ends. */
export function temporaryFolder(): string {
  return mkdtempSync(join(folders, "murmur-cli-"));
}

const outsideProjects = temporaryFolder();

/** The environment of the tests, without what would change the command. */
function plainEnvironment(): NodeJS.ProcessEnv {
  const { MURMUR_CONFIG: _config, NO_COLOR: _colour, npm_lifecycle_event: _npm, ...env } = process.env;
  return env;
}

/**
 * Starts `murmur` as a process, by default in a folder that belongs to no project. It is for tests of signals, pipes
 * and commands that run until they are stopped; `murmur` is much quicker.
 */
export function start(
  words: readonly string[],
  environment: Readonly<Record<string, string>> = {},
  cwd = outsideProjects,
): Running {
  const child = spawn(process.execPath, [MAIN, ...words], { cwd, env: { ...plainEnvironment(), ...environment } });
  const chunks: Record<"stdout" | "stderr", string[]> = { stdout: [], stderr: [] };
  for (const name of ["stdout", "stderr"] as const) {
    child[name].setEncoding("utf8").on("data", (text: string) => chunks[name].push(text));
  }
  const ended = new Promise<Ran>((resolve) => {
    child.once("close", (code) => resolve({ code, stdout: chunks.stdout.join(""), stderr: chunks.stderr.join("") }));
  });
  return { process: child, ended };
}

/** Runs the command in this process; several may run at the same time. Only a node gets a process of its own. */
export async function murmur(
  words: readonly string[],
  input: string | Uint8Array = "",
  environment: Readonly<Record<string, string>> = {},
): Promise<Ran> {
  if (words[0] === "node" || words[0] === "up") return start(words, environment).ended;
  const stdout = new PassThrough();
  const stderr = new PassThrough();
  const outputs = Promise.all([buffer(stdout), buffer(stderr)]);
  const stdin = new PassThrough().end(input);
  const env = { ...plainEnvironment(), ...environment };
  const code = await within({ stdin, stdout, stderr, env }, () => run(words));
  stdout.end();
  stderr.end();
  const [printed, said] = await outputs;
  return { code, stdout: String(printed), stderr: String(said) };
}

/** Runs the command in this process, in a folder. A process has only one folder, so nothing else may run meanwhile. */
export async function murmurIn(folder: string, words: readonly string[]): Promise<Ran> {
  const before = process.cwd();
  process.chdir(folder);
  try {
    return await murmur(words);
  } finally {
    process.chdir(before);
  }
}

/** A write in the body of a batch. */
export interface BatchItem {
  readonly bucket: string;
  readonly key: string;
  readonly sort?: string;
  readonly value?: string;
  readonly contentType?: string;
  readonly op?: object;
  readonly idempotencyKey?: string;
}

const CONTEXT = "Y29udGV4dA";
const KEY_PATH = /^\/v1\/(?:buckets\/)?([^/]+)\/(keys|keys64)\/([^/]+)$/;

export class FakeNode extends FakeServer {
  /** Values by `bucket/key`. */
  readonly keys = new Map<string, Kept>();
  /** The result of a write of a batch that is not stored; undefined: it is stored. */
  onBatchItem: (item: BatchItem) => { readonly status: number; readonly code?: string } | undefined = () => undefined;
  /** The response of its health checks. */
  health: { readonly status: number; readonly body: object } = { status: 200, body: { ready: true } };
  /** The buckets in the response of `/v1/cluster`, which `instead` then does not see. Undefined: `instead` sees it. */
  buckets: readonly { readonly bucket: string; readonly type: string }[] | undefined;
  /** The name of its cluster. Undefined: it accepts every name. */
  cluster: string | undefined;

  private constructor() {
    super();
  }

  static async start(port = 0): Promise<FakeNode> {
    const node = new FakeNode();
    await node.listen(port);
    return node;
  }

  protected onAsked(asked: Asked, response: ServerResponse): unknown {
    const { path, headers } = asked;
    const named = String(headers["murmur-cluster"] ?? this.cluster);
    if (this.cluster !== undefined && named !== this.cluster) return problem(response, 417, "expectation-failed");
    if (path.startsWith("/health/")) return reply(response, this.health.status, this.health.body);
    if (path === "/v1/cluster" && this.buckets !== undefined) {
      const buckets = this.buckets.map((each) => ({ replication: 1, ...each }));
      return reply(response, 200, { buckets, defaults: { type: "register", replication: 1 }, nodes: [] });
    }
    // The client library asks for the ring in the background, and does without it.
    if (path === "/v1/ring" && headers.accept === undefined) return reply(response, 404, {});
    // Its members have never changed, so commands go by the cluster file.
    if (path === "/v1/members") return reply(response, 404, {});
    if (path === "/" && this.cluster !== undefined) return reply(response, 200, { cluster: this.cluster });
    return this.isAnsweredInstead(asked, response) || this.respond(asked, response);
  }

  /** Stores each put of a batch as if it had come alone. `onBatchItem` may respond in its place. */
  private batch({ body }: Asked, response: ServerResponse): void {
    const { writes } = JSON.parse(String(body)) as { writes: readonly BatchItem[] };
    const results = writes.map((item) => {
      const refused = this.onBatchItem(item);
      if (refused !== undefined) return refused;
      const value =
        item.op === undefined ? Buffer.from(item.value ?? "", "base64") : Buffer.from(JSON.stringify(item.op));
      this.keys.set(`${item.bucket}/${item.key}`, { value, contentType: item.contentType ?? "" });
      return { status: 204, context: CONTEXT };
    });
    reply(response, 200, { results, missing: [] });
  }

  private respond(asked: Asked, response: ServerResponse): void {
    if (asked.path === "/v1/batch") return this.batch(asked, response);
    const [, bucket = "", form, name = ""] = KEY_PATH.exec(asked.path) ?? [];
    if (form === undefined) {
      reply(response, 404, {});
      return;
    }
    const key = form === "keys64" ? Buffer.from(name, "base64url").toString("utf8") : decodeURIComponent(name);
    const id = `${bucket}/${key}`;
    if (asked.method === "GET") {
      const kept = this.keys.get(id);
      reply(response, kept === undefined ? 404 : 200, envelope(bucket, key, kept));
      return;
    }
    if (asked.method === "DELETE") this.keys.delete(id);
    else this.keys.set(id, { value: asked.body, contentType: asked.headers["content-type"] ?? "" });
    const timing =
      'n1;dur=0.4;desc="self same", n2;start=0.5;dur=1.25;desc="first same", n3;start=0.5;desc="late pending"';
    response.writeHead(204, { "Murmur-Context": CONTEXT, "Server-Timing": timing }).end();
  }
}

function envelope(bucket: string, key: string, kept: Kept | undefined): object {
  return {
    bucket,
    key,
    found: kept !== undefined,
    ...(kept === undefined ? {} : { value: kept.value.toString("base64"), contentType: kept.contentType }),
    siblings: [],
    context: CONTEXT,
    level: "QUORUM",
    replicas: [
      { node: "n1", ms: 0.4, askedMs: 0, role: "self", state: "same" },
      { node: "n2", ms: 1.2, askedMs: 0.1, role: "first", state: "behind" },
      { node: "n3", ms: null, askedMs: 0.1, role: "late", state: "pending" },
    ],
    repaired: ["n2"],
  };
}

export function problem(response: ServerResponse, status: number, code: string, mayHaveApplied = false): true {
  return reply(response, status, { status, code, detail: "2 of 3 needed", level: "QUORUM", mayHaveApplied });
}

/** Three fake nodes in one cluster file; `instead` gets the index of the node. */
export async function startThree(
  instead: (index: number, asked: Asked, response: ServerResponse) => boolean,
): Promise<{ readonly nodes: readonly FakeNode[]; readonly file: string; stop(): Promise<unknown> }> {
  const nodes = [await FakeNode.start(), await FakeNode.start(), await FakeNode.start()];
  for (const [index, node] of nodes.entries()) node.instead = (asked, response) => instead(index, asked, response);
  const ports = nodes.map(({ port }) => port);
  const stop = () => Promise.all(nodes.map((node) => node.stop()));
  return { nodes, file: clusterFile(temporaryFolder(), ports), stop };
}

/** A cluster file whose nodes have these HTTP ports. Their peer ports are never opened. */
export function clusterFile(folder: string, ports: readonly number[], pace: Pace = PATIENT): string {
  const path = join(folder, "cluster.yaml");
  const peers = new Set(ports);
  const nodes = ports.map((port, index) => {
    const peer = [1, 2, 3, 4, 5].map((step) => 100 * step + index).find((candidate) => !peers.has(candidate));
    return `  - { id: n${index + 1}, host: 127.0.0.1, http: ${port}, peer: ${peer} }`;
  });
  const settings = withPace("cluster: demo\nreplication: 1\n", pace);
  writeFileSync(path, `${settings}nodes:\n${nodes.join("\n")}\n`);
  return path;
}
