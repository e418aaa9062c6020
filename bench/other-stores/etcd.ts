/**
 * etcd, to compare agreement with: three members of one cluster, each a process with its own folder, and with the settings
 * that it comes with. It syncs each change to disk before it answers, as MurmurDB does.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { freePorts } from "../../src/testing/processes.js";
import { eventually } from "../../test/eventually.js";
import { type Closable, temporaryFolder } from "../shared/closing.js";
import { killAtEnd } from "../shared/leftovers.js";
import { versionOf } from "../shared/programs.js";

/** The version of the installed etcd; undefined: there is none. */
export function etcdVersion(): string | undefined {
  return versionOf("etcd", "--version", /^etcd Version: (\S+)/);
}

interface MemberStatus {
  readonly header?: { readonly member_id: string };
  readonly leader?: string;
}

export class EtcdCluster implements Closable {
  private constructor(
    private readonly folder: Closable,
    private readonly members: readonly ChildProcess[],
    readonly ports: readonly number[],
  ) {}

  /** Returns at once, so that the caller can close it while it starts; `leaderPort` waits until it is ready. */
  static async start(size: number): Promise<EtcdCluster> {
    const folder = temporaryFolder();
    const ports = await freePorts(2 * size);
    const urls = ports.map((port) => `http://127.0.0.1:${port}`);
    const names = Array.from({ length: size }, (_, index) => `m${index + 1}`);
    const all = names.map((name, index) => `${name}=${urls[size + index]}`).join(",");
    const members = names.map((name, index) => {
      const client = urls[index] ?? "";
      const peer = urls[size + index] ?? "";
      const flags = {
        name,
        "data-dir": join(folder.path, name),
        "log-level": "error",
        logger: "zap",
        "listen-client-urls": client,
        "advertise-client-urls": client,
        "listen-peer-urls": peer,
        "initial-advertise-peer-urls": peer,
        "initial-cluster": all,
      };
      const argv = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
      return killAtEnd(spawn("etcd", argv, { stdio: "ignore" }));
    });
    return new EtcdCluster(folder, members, ports.slice(0, size));
  }

  get pids(): readonly (number | undefined)[] {
    return this.members.map(({ pid }) => pid);
  }

  /** The port of the leader, which answers fastest. Waits until there is one. */
  async leaderPort(): Promise<number> {
    let found: number | undefined;
    await eventually(
      async () => {
        const all = await Promise.all(this.ports.map(statusOf));
        const index = all.findIndex((status) => status?.leader !== undefined && status.leader === idOf(status));
        found = all.every((status) => status?.leader === idOf(all[index])) ? this.ports[index] : undefined;
      },
      () => found !== undefined,
    );
    return found as number;
  }

  async close(): Promise<void> {
    for (const member of this.members) {
      if (member.exitCode !== null || member.signalCode !== null) continue;
      const exited = once(member, "exit");
      member.kill("SIGKILL");
      await exited;
    }
    await this.folder.close();
  }
}

function idOf(status: MemberStatus | undefined): string | undefined {
  return status?.header?.member_id;
}

async function statusOf(port: number): Promise<MemberStatus | undefined> {
  try {
    const answer = await fetch(`http://127.0.0.1:${port}/v3/maintenance/status`, { method: "POST", body: "{}" });
    return (await answer.json()) as MemberStatus;
  } catch {
    return undefined;
  }
}
