/**
 * Hosts for tests: network namespaces of this machine, each with an address, a name and a loopback of its own, on one
 * switch. The switch is a namespace too, so nothing of the machine's own network is touched. It needs root and iproute2.
 */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";

const NET = "10.77.0";

export class HostNetwork {
  /** Distinguishes the namespaces of test files that run at the same time. */
  private readonly prefix = `murmur-${process.pid}-`;
  private readonly addresses = new Map<string, string>();

  static open(names: readonly string[]): HostNetwork {
    const network = new HostNetwork();
    network.ip("netns", "add", network.namespace("switch"));
    network.onSwitch("link", "add", "br0", "type", "bridge");
    network.onSwitch("link", "set", "br0", "up");
    for (const [index, name] of names.entries()) network.add(name, `${NET}.${10 + index}`);
    network.writeNames();
    return network;
  }

  /** The command and arguments that run `argv` on a host. */
  on(host: string, argv: readonly string[]): [string, string[]] {
    return ["ip", ["netns", "exec", this.namespace(host), ...argv]];
  }

  /** Starts a process on a host. */
  spawn(host: string, argv: readonly string[], options: Parameters<typeof spawn>[2] = {}): ChildProcess {
    const [command, args] = this.on(host, argv);
    return spawn(command, args, options);
  }

  /** Pulls the cable of a host. */
  cut(host: string): void {
    this.onSwitch("link", "set", `to-${host}`, "down");
  }

  mend(host: string): void {
    this.onSwitch("link", "set", `to-${host}`, "up");
  }

  /** Gives a host another address, as a restarted pod gets one. The names follow. */
  move(host: string, address: string): void {
    this.ip("-n", this.namespace(host), "addr", "flush", "dev", "eth0");
    this.setAddress(host, address);
    this.writeNames();
  }

  close(): void {
    for (const name of [...this.addresses.keys(), "switch"]) {
      this.ip("netns", "del", this.namespace(name));
      rmSync(this.folder(name), { recursive: true, force: true });
    }
  }

  private add(name: string, address: string): void {
    const namespace = this.namespace(name);
    this.ip("netns", "add", namespace);
    const peer = ["peer", "name", `to-${name}`, "netns", this.namespace("switch")];
    this.ip("link", "add", "eth0", "netns", namespace, "type", "veth", ...peer);
    this.onSwitch("link", "set", `to-${name}`, "master", "br0", "up");
    this.ip("-n", namespace, "link", "set", "lo", "up");
    this.ip("-n", namespace, "link", "set", "eth0", "up");
    this.setAddress(name, address);
  }

  private setAddress(name: string, address: string): void {
    this.ip("-n", this.namespace(name), "addr", "add", `${address}/24`, "dev", "eth0");
    this.addresses.set(name, address);
  }

  /** `ip netns exec` puts this file in place of /etc/hosts, also for processes that run already. */
  private writeNames(): void {
    const lines = [...this.addresses].map(([name, address]) => `${address} ${name}\n`);
    for (const name of this.addresses.keys()) {
      mkdirSync(this.folder(name), { recursive: true });
      writeFileSync(`${this.folder(name)}/hosts`, ["127.0.0.1 localhost\n::1 localhost\n", ...lines].join(""));
    }
  }

  private folder(name: string): string {
    return `/etc/netns/${this.namespace(name)}`;
  }

  private namespace(name: string): string {
    return `${this.prefix}${name}`;
  }

  private onSwitch(...args: string[]): void {
    this.ip("-n", this.namespace("switch"), ...args);
  }

  private ip(...args: string[]): void {
    execFileSync("ip", args, { stdio: ["ignore", "ignore", "pipe"] });
  }
}

/** Why this machine cannot have such hosts; undefined: it can. */
export function networkTrouble(): string | undefined {
  try {
    HostNetwork.open(["probe"]).close();
    return undefined;
  } catch (error) {
    return `no network namespaces: ${(error as Error).message}`;
  }
}
