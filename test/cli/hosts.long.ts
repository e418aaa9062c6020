/** A cluster that `murmur init --hosts` has made runs, and goes on while its authority is replaced. */
import assert from "node:assert/strict";
import { copyFileSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { freePorts } from "../../src/testing/processes.js";
import { eventually } from "../eventually.js";
import { type Running, start, temporaryFolder } from "./harness.js";

const HOSTS = ["127.0.0.2", "127.0.0.3", "127.0.0.4"];
const READY = /"msg":"ready at /g;
const RENEWED = /new certificate/g;

class HostNode {
  private running: Running;
  private log = "";

  constructor(
    private readonly id: string,
    private readonly folder: string,
  ) {
    this.running = this.started();
  }

  /** How often its log has this since the last start. */
  count(text: RegExp): number {
    return this.log.match(text)?.length ?? 0;
  }

  /** Waits until its log has this so often. */
  async logs(text: RegExp, times = 1): Promise<void> {
    await eventually(() => this.count(text) >= times);
  }

  async restart(): Promise<void> {
    await this.stop();
    this.running = this.started();
  }

  async stop(): Promise<void> {
    this.running.process.kill();
    assert.equal((await this.running.ended).code, 0, this.log);
  }

  private started(): Running {
    this.log = "";
    const running = start(["node", this.id], {}, this.folder);
    running.process.stderr?.on("data", (text: string) => {
      this.log += text;
    });
    return running;
  }
}

test("nodes on several hosts start, and take writes at ALL at each step of a new authority", async () => {
  const folder = temporaryFolder();
  const run = async (words: readonly string[], env = {}) => {
    const result = await start(words, env, folder).ended;
    assert.equal(result.code, 0, `${words.join(" ")}: ${result.stderr}`);
    return result.stdout;
  };
  const MURMUR_TOKEN = (await run(["init", "--hosts", HOSTS.join(), "--cluster", "shop"])).trim();
  const file = join(folder, "cluster.yaml");
  const [http, peer] = await freePorts(2);
  writeFileSync(file, readFileSync(file, "utf8").replaceAll("8101", `${http}`).replaceAll("9101", `${peer}`));
  await run(["certs"]);
  const nodes = HOSTS.map((host, index) => new HostNode(`n${index + 1}`, join(folder, "hosts", host)));
  after(() => Promise.all(nodes.map((node) => node.stop())));
  const [first, ...others] = nodes as [HostNode, ...HostNode[]];
  await Promise.all(nodes.map((node) => node.logs(READY)));
  for (const step of [["--new-ca"], [], ["--remove-old-ca"]]) {
    const counts = others.map((node) => node.count(RENEWED));
    await run(["certs", ...step]);
    // It has the new files at once, and the others still have the last ones.
    await first.restart();
    await first.logs(READY);
    await run(["put", "users", "ada", `${step.length}`, "--consistency", "ALL"], { MURMUR_TOKEN });
    await Promise.all(others.map((node, index) => node.logs(RENEWED, (counts[index] as number) + 1)));
  }

  const [, second, third] = HOSTS.map((host) => join(folder, "hosts", host, "tls")) as [string, string, string];
  const certificateIn = (tls: string) =>
    join(tls, readdirSync(tls).find((name) => /^(?!ca\.).*\.crt$/.test(name)) ?? "");
  copyFileSync(certificateIn(third), certificateIn(second));
  const status = async () => (await start(["status"], { MURMUR_TOKEN }, folder).ended).stdout.replace(/\s+/g, " ");
  await eventually(status, (text) => /n2 could not load its new certificate.* does not belong to/.test(text));
});
