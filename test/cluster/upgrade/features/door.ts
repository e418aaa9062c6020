/** All ways into a cluster through one node, with the client and the CLI of one release. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { text } from "node:stream/consumers";
import { moduleIn, THIS_BUILD } from "../../../../bench/release/builds.js";
import type * as invocation from "../../../../src/cli/invocation.js";
import type * as program from "../../../../src/cli/program.js";
import type * as client from "../../../../src/client/client.js";
import type { TestNode } from "../../../../src/testing/test-node.js";
import { PATIENCE_MS } from "../../../patience.js";
import { RawDynamo } from "../../../server/dynamodb/tables-harness.js";
import { RawClient, type Shown } from "../../../server/redis/harness.js";
import { packageOf, type Release } from "../releases.js";

/** Checks what a use of a feature has left. It may run any number of times, through any door, and after a restore. */
export type Check = (door: Door) => Promise<void>;

/** Uses a feature. `name` is new for each use, and serves as its key or as the name of its bucket. */
export type Feature = (door: Door, name: string) => Promise<Check>;

export interface DoorDeps {
  readonly node: TestNode;
  readonly file: string;
  readonly token: string;
  /** Gets the name of each call, in the form that the torture's coverage.ts has. */
  readonly called: Set<string>;
}

export class Door {
  readonly db: client.MurmurClient;

  private constructor(
    private readonly deps: DoorDeps,
    private readonly build: { readonly folder: string },
    private readonly Client: typeof client.MurmurClient,
  ) {
    this.db = this.noting(this.clientWith(deps.token));
  }

  static async open(deps: DoorDeps, release: Release | "ours"): Promise<Door> {
    const build = release === "ours" ? THIS_BUILD : { folder: packageOf(release) };
    return new Door(deps, build, (await moduleIn<typeof client>(build, "client/client.js")).MurmurClient);
  }

  /** A path beside the cluster file, which goes with the cluster. */
  pathOf(name: string): string {
    return join(this.deps.file, "..", name);
  }

  /** The caller closes it. */
  clientWith(token: string): client.MurmurClient {
    return new this.Client({ nodes: [this.deps.node.url], token, onlyGivenNodes: true, timeoutMs: PATIENCE_MS });
  }

  fetch(path: string): Promise<Response> {
    return fetch(this.deps.node.url + path, { headers: { authorization: `Bearer ${this.deps.token}` } });
  }

  /** Returns the output of a command, which must succeed. `name` has all its words, such as "bucket set". */
  command(name: string, words: readonly string[] = [], input = ""): Promise<string> {
    return this.run(name, [...words, "--node", this.deps.node.url], input);
  }

  /** The same for a command that works on the files of all nodes. */
  commandWithFile(name: string, words: readonly string[] = []): Promise<string> {
    return this.run(name, [...words, "--config", this.deps.file], "");
  }

  /** Sends commands over a new connection, and checks their replies. */
  async redis(...pairs: (readonly [command: string | readonly string[], reply: Shown | RegExp])[]): Promise<void> {
    for (const [command] of pairs) this.deps.called.add(`redis ${String(command).split(/[ ,]/)[0]}`);
    const redis = await RawClient.to(Number(new URL(this.deps.node.url).port));
    await redis.expect([["AUTH", this.deps.token], "+OK"], ...pairs).finally(() => redis.socket.destroy());
  }

  dynamodb(operation: string, input: object): ReturnType<RawDynamo["ok"]> {
    this.deps.called.add(`dynamodb ${operation}`);
    return new RawDynamo(this.deps.node.url, { "x-amz-security-token": this.deps.token }).ok(operation, input);
  }

  /** The CLI runs in this process, because a process for each of so many commands would take minutes. */
  private async run(name: string, words: readonly string[], input: string): Promise<string> {
    this.deps.called.add(`command ${name}`);
    const { within } = await moduleIn<typeof invocation>(this.build, "cli/invocation.js");
    const { run } = await moduleIn<typeof program>(this.build, "cli/program.js");
    const [stdin, stdout, stderr] = [new PassThrough().end(input), new PassThrough(), new PassThrough()];
    const outputs = Promise.all([text(stdout), text(stderr)]);
    const env = { MURMUR_TOKEN: this.deps.token };
    const code = await within({ stdin, stdout, stderr, env }, () => run([...name.split(" "), ...words]));
    for (const stream of [stdout, stderr]) stream.end();
    const [printed, said] = await outputs;
    assert.equal(code, 0, `murmur ${name} ${words.join(" ")}: ${printed}${said}`);
    return printed.trimEnd();
  }

  /** Notes the calls of a client, and those of its buckets. */
  private noting<Target extends object>(target: Target): Target {
    const get = (_: Target, name: string) => {
      const member: unknown = Reflect.get(target, name);
      if (typeof member !== "function") return member;
      return (...parameters: unknown[]) => {
        this.deps.called.add(`client ${name}`);
        const result = member.apply(target, parameters);
        return name === "bucket" ? this.noting(result) : result;
      };
    };
    return new Proxy(target, { get });
  }
}
