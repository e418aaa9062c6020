/**
 * Hosts for tests: network namespaces of this machine, each with an address, a name and a loopback of its own, on one
 * switch. The switch is a namespace too, so nothing of the machine's own network is touched. It needs root and iproute2.
 */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { LINE_ENDS, type LineQuality, LongLine } from "./long-line.js";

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

  /**
   * Moves hosts to a switch of their own, behind a long line, as in another town. To be called once.
   *
   * Between towns there are routers, so nobody waits a second because the line lost a question for a hardware address.
   */
  async moveAway(hosts: readonly string[], quality: LineQuality): Promise<LongLine> {
    this.onSwitch("link", "add", "br1", "type", "bridge");
    this.onSwitch("link", "set", "br1", "up");
    const [near, far] = LINE_ENDS;
    for (const end of LINE_ENDS) this.onSwitch("tuntap", "add", end, "mode", "tap");
    this.onSwitch("link", "set", near, "master", "br0", "up");
    this.onSwitch("link", "set", far, "master", "br1", "up");
    for (const host of hosts) this.onSwitch("link", "set", `to-${host}`, "master", "br1");
    for (const host of this.addresses.keys()) this.introduce(host);
    return LongLine.open((argv) => this.spawn("switch", argv, { stdio: ["pipe", "ignore", "ignore"] }), quality);
  }

  /** Cuts the long line, or mends it. */
  setLine(state: "cut" | "whole"): void {
    this.onSwitch("link", "set", LINE_ENDS[0], ...(state === "cut" ? ["nomaster"] : ["master", "br0"]));
  }

  /** Bytes that have come to the long line, in both directions. */
  get lineBytes(): number {
    const argv = ["-n", this.namespace("switch"), "-s", "-j", "link", "show", LINE_ENDS[0]];
    const [{ stats64 }] = JSON.parse(execFileSync("ip", argv, { encoding: "utf8" }));
    return stats64.rx.bytes + stats64.tx.bytes;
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

  /** Tells all others the hardware address of a host. */
  private introduce(host: string): void {
    const [command, args] = this.on(host, ["cat", "/sys/class/net/eth0/address"]);
    const hardware = execFileSync(command, args, { encoding: "utf8" }).trim();
    for (const other of this.addresses.keys()) {
      if (other === host) continue;
      const neighbour = [this.addresses.get(host) as string, "lladdr", hardware, "dev", "eth0", "nud", "permanent"];
      this.ip("-n", this.namespace(other), "neigh", "replace", ...neighbour);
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
