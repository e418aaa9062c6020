/** What the tests of Redis' protocol share: a client that shows replies as they are, and a node in this process. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { parseClusterFile } from "../../../src/cluster-file/cluster-file.js";
import { type StartOutcome, startNode } from "../../../src/server/start.js";
import { freePorts } from "../../../src/testing/processes.js";
import { Deadline } from "../../eventually.js";
import { PATIENT, withPace } from "../../patience.js";

/**
 * A bulk string is a binary string, an integer a number, and an array an array. Other lines keep their sign, as `+OK` and
 * `-ERR …` do, and other aggregates have it as their first item.
 */
export type Shown = string | number | null | Shown[];

export function encoded(words: readonly string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`;
}

/** The words of an EVAL. `rest` has the number of keys, the keys and the arguments. */
export function lua(source: string, rest = "0"): string[] {
  return ["EVAL", source, ...rest.split(" ")];
}

export class RawClient {
  readonly closed: Promise<unknown>;
  private text = "";
  private at = 0;
  private readonly replies: Shown[] = [];
  private readonly readers: ((reply: Shown) => void)[] = [];

  constructor(readonly socket: Socket) {
    socket.setNoDelay(true).setEncoding("latin1");
    socket.on("error", () => {});
    socket.on("data", (text: string) => this.onText(text));
    this.closed = new Promise((resolve) => socket.once("close", resolve));
    socket.once("close", () => {
      for (const reader of this.readers.splice(0)) reader("closed");
    });
  }

  static async to(port: number): Promise<RawClient> {
    const socket = connect(port, "127.0.0.1");
    await once(socket, "connect");
    return new RawClient(socket);
  }

  /** Sends a command: its words, or a line of them. */
  ask(command: string | readonly string[]): Promise<Shown> {
    this.socket.write(encoded(typeof command === "string" ? command.split(" ") : command), "latin1");
    return this.next();
  }

  /** Sends commands in one packet. */
  pipeline(commands: readonly (string | readonly string[])[]): Promise<Shown[]> {
    this.socket.cork();
    const replies = commands.map((command) => this.ask(command));
    this.socket.uncork();
    return Promise.all(replies);
  }

  /** The next reply or message; `closed` if none comes any more. */
  next(): Promise<Shown> {
    if (this.replies.length > 0) return Promise.resolve(this.replies.shift() as Shown);
    return this.socket.closed ? Promise.resolve("closed") : new Promise((resolve) => this.readers.push(resolve));
  }

  /** Sends each command after the reply to the one before. A pattern must match the reply. */
  async expect(...pairs: readonly (readonly [string | readonly string[], Shown | RegExp])[]): Promise<void> {
    for (const [command, expected] of pairs) {
      const reply = await this.ask(command);
      const message = `${String(command).slice(0, 80)} gave ${JSON.stringify(reply).slice(0, 300)}`;
      if (expected instanceof RegExp) assert.match(String(reply), expected, message);
      else assert.deepEqual(reply, expected, message);
    }
  }

  private onText(text: string): void {
    this.text += text;
    for (let reply = this.read(); reply !== undefined; reply = this.read()) {
      this.text = this.text.slice(this.at);
      this.at = 0;
      const reader = this.readers.shift();
      if (reader === undefined) this.replies.push(reply);
      else reader(reply);
    }
    this.at = 0;
  }

  private read(): Shown | undefined {
    const end = this.text.indexOf("\r\n", this.at);
    if (end < 0) return undefined;
    const line = this.text.slice(this.at, end);
    const sign = line.charAt(0);
    const count = Number(line.slice(1));
    this.at = end + 2;
    if (sign === "_" || line === "$-1" || line === "*-1") return null;
    if (sign === ":" && Number.isSafeInteger(count)) return count;
    if (sign === "$") {
      this.at += count + 2;
      return this.at > this.text.length ? undefined : this.text.slice(end + 2, this.at - 2);
    }
    if (!"*%~>".includes(sign)) return line;
    const items: Shown[] = sign === "*" ? [] : [sign];
    for (let left = sign === "%" ? 2 * count : count; left > 0; left--) {
      const item = this.read();
      if (item === undefined) return undefined;
      items.push(item);
    }
    return items;
  }
}

/** All keys that SCAN gives with these options, sorted. */
export async function scanned(client: RawClient, options: string): Promise<string[]> {
  const keys: string[] = [];
  let cursor = "0";
  const deadline = new Deadline();
  do {
    deadline.check();
    const [next, page] = (await client.ask(`SCAN ${cursor} ${options}`)) as [string, string[]];
    assert.ok(Number.isSafeInteger(Number(next)));
    keys.push(...page);
    cursor = next;
  } while (cursor !== "0");
  return keys.sort();
}

/** Keys that begin with `x:` are agreed, those with `r:` lie in a register, database 1 has a bucket of its own, and database 4 one for `a:`. */
const BUCKETS = `
buckets: { redis: { type: redis }, other: { type: redis }, exact: { writes: agreed }, plain: { type: register } }
redis:
  rules: [{ keys: "x:*", bucket: exact }, { keys: "r:*", bucket: plain }, { db: 1, bucket: other }, { db: 4, keys: "a:*", bucket: part }]
`;

export function folderFor(context: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), "murmur-redis-"));
  context.after(() => rmSync(folder, { recursive: true }));
  return folder;
}

/** A cluster of one node for this test. `more`: further lines of its file, of which the first may go on with `redis`. */
export async function nodeFor(context: TestContext, more = "") {
  const [port, peer] = (await freePorts(2)) as [number, number];
  const folder = mkdtempSync(join(tmpdir(), "murmur-redis-"));
  const nodes = `nodes: [{ id: n1, host: 127.0.0.1, http: ${port}, peer: ${peer} }]`;
  const config = parseClusterFile(
    withPace(`cluster: test\npartitions: 4\ndurability: os\n${nodes}${BUCKETS}${more}`, PATIENT),
    "cluster.yaml",
  );
  assert.ok(!Array.isArray(config), JSON.stringify(config));
  const warnings: string[] = [];
  const log = { info: () => {}, warn: (sentence: string) => void warnings.push(sentence) };
  const options = { config, id: "n1", dataDir: folder, newCluster: false, log };
  const outcome = await new Promise<StartOutcome>((resolve) => startNode(options, resolve));
  assert.ok(outcome.ok, JSON.stringify(outcome));
  const clients: RawClient[] = [];
  let stopped: Promise<void> | undefined;
  const stop = () => {
    stopped ??= new Promise<void>((resolve) => outcome.running.stop(resolve));
    return stopped;
  };
  context.after(async () => {
    for (const { socket } of clients) socket.destroy();
    await stop();
    rmSync(folder, { recursive: true });
  });
  const open = async () => {
    const client = await RawClient.to(port);
    clients.push(client);
    return client;
  };
  return { port, url: outcome.running.httpUrl, open, stop, warnings };
}
