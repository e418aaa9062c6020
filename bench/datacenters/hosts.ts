/** Two datacenters of three hosts each, set up as docs/deployment.md says, with a long line between them. */
import { type ChildProcess, execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { LineQuality, LongLine } from "../../test/cluster/hosts/long-line.js";
import { HostNetwork } from "../../test/cluster/hosts/network.js";
import { MAIN_FILE } from "../../test/process-cluster.js";
import type { ClientQuestion } from "./client-child.js";

const CLIENT_FILE = fileURLToPath(new URL("./client-child.js", import.meta.url));
export const NODES_OF = { dc1: ["a1", "a2", "a3"], dc2: ["b1", "b2", "b3"] } as const;
export type Datacenter = keyof typeof NODES_OF;
/** The host of each datacenter's client. */
const CLIENTS = { dc1: "ac", dc2: "bc" } as const;
const HOSTS = [...NODES_OF.dc1, ...NODES_OF.dc2];

interface Client {
  readonly child: ChildProcess;
  /** Rejects when the process has ended. */
  readonly ended: Promise<never>;
}

export class TwoDatacenters {
  private readonly folder = mkdtempSync(join(tmpdir(), "murmur-hosts-"));
  private readonly network = HostNetwork.open([...HOSTS, ...Object.values(CLIENTS)]);
  private readonly children: ChildProcess[] = [];
  private readonly clients = new Map<Datacenter, Client>();
  /** What all nodes have logged. */
  private readonly log: string[] = [];
  private line: LongLine | undefined;

  static async open(quality: LineQuality, lines: readonly string[] = []): Promise<TwoDatacenters> {
    const hosts = new TwoDatacenters();
    try {
      hosts.line = await hosts.network.moveAway([...NODES_OF.dc2, CLIENTS.dc2], quality);
      hosts.writeFiles(lines);
      await Promise.all(HOSTS.map((host, index) => hosts.startNode(host, `n${index + 1}`)));
      hosts.startClient("dc1");
      hosts.startClient("dc2");
      return hosts;
    } catch (error) {
      await hosts.close();
      throw error;
    }
  }

  /** Asks the client in a datacenter. */
  async ask<Answer>(datacenter: Datacenter, question: ClientQuestion): Promise<Answer> {
    const { child, ended } = this.clients.get(datacenter) as Client;
    child.send(question);
    const [answer] = await Promise.race([once(child, "message"), ended]);
    return answer;
  }

  /** How often the nodes have logged these words. */
  logged(words: string): number {
    return this.log.join("").split(words).length - 1;
  }

  cut(): void {
    this.network.setLine("cut");
  }

  mend(): void {
    this.network.setLine("whole");
  }

  /** Bytes that have crossed the line, in both directions. */
  get lineBytes(): number {
    return this.network.lineBytes;
  }

  async close(): Promise<void> {
    for (const child of this.children) {
      if (child.exitCode !== null || child.signalCode !== null) continue;
      child.kill("SIGKILL");
      await once(child, "exit");
    }
    await this.line?.close();
    this.network.close();
    rmSync(this.folder, { recursive: true, force: true });
  }

  private writeFiles(lines: readonly string[]): void {
    const command = (...argv: string[]) =>
      execFileSync(process.execPath, [MAIN_FILE, ...argv], { cwd: this.folder, encoding: "utf8", stdio: "pipe" });
    const token = command("init", "--hosts", HOSTS.join(","), "--cluster", "hosts");
    writeFileSync(join(this.folder, "admin.token"), token, { mode: 0o600 });
    const file = join(this.folder, "cluster.yaml");
    const levels = "consistency: { read: LOCAL_QUORUM, write: LOCAL_QUORUM }";
    const text = readFileSync(file, "utf8")
      .replace(/^replication:.*$/m, ["replication: { dc1: 3, dc2: 3 }", levels, ...lines].join("\n"))
      .replace(/host: a\d,/g, "$& datacenter: dc1,")
      .replace(/host: b\d,/g, "$& datacenter: dc2,");
    writeFileSync(file, text);
    command("certs");
  }

  private async startNode(host: string, id: string): Promise<void> {
    const cwd = join(this.folder, "hosts", host);
    const argv = [process.execPath, MAIN_FILE, "node", id];
    const child = this.network.spawn(host, argv, { cwd, stdio: ["ignore", "ignore", "pipe", "ipc"] });
    this.children.push(child);
    const from = this.log.length;
    child.stderr?.on("data", (chunk) => this.log.push(String(chunk)));
    const [message] = await Promise.race([once(child, "message"), once(child, "exit")]);
    if (message?.type !== "ready")
      throw new Error(`${id} is not ready: ${message?.message ?? this.log.slice(from).join("")}`);
  }

  private startClient(datacenter: Datacenter): void {
    const files = [join(this.folder, "tls/ca.crt"), join(this.folder, "admin.token")];
    const urls = NODES_OF[datacenter].map((host) => `https://${host}:8101`);
    const argv = [process.execPath, CLIENT_FILE, datacenter, ...files, ...urls];
    const child = this.network.spawn(CLIENTS[datacenter], argv, { stdio: ["ignore", "inherit", "inherit", "ipc"] });
    this.children.push(child);
    const ended = once(child, "exit").then(() => Promise.reject(new Error(`the client in ${datacenter} has ended`)));
    ended.catch(() => {});
    this.clients.set(datacenter, { child, ended });
  }
}
