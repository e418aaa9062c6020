/** A primary of Redis with replicas, each a process with its own folder. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { freePorts } from "../../src/testing/processes.js";
import { type Keep, temporaryFolder } from "../shared/closing.js";
import { ProgramFolder, versionOf } from "../shared/programs.js";
import { fetchedPackage } from "./fetched.js";
import { Missing, NODES, type Store } from "./store.js";

const CLIENT = { name: "redis", version: "6.4.0" } as const;

/** Redis with its usual client, which is fetched. */
export async function startRedisWithClient(keep: Keep, say: (text: string) => void): Promise<Store> {
  const store = await startRedis(keep, "everysec");
  const folder = await fetchedPackage(CLIENT.name, CLIENT.version, say);
  return {
    ...store,
    about: `${store.about} ONE: SET. QUORUM: SET and WAIT 1, for one replica.`,
    access: { ...store.access, folder },
  };
}

export async function startRedis(keep: Keep, appendfsync: "everysec" | "always"): Promise<Store> {
  const version = versionOf("redis-server", "--version", / v=(\S+)/);
  if (version === undefined) throw new Missing("it is not installed (Debian: redis-server)");
  const folder = keep(new ProgramFolder(temporaryFolder().path));
  const ports = await freePorts(NODES);
  const [primary] = ports;
  const pids: (number | undefined)[] = [];
  for (const port of ports) {
    const home = join(folder.path, String(port));
    mkdirSync(home);
    const settings = {
      port,
      bind: "127.0.0.1",
      dir: home,
      appendonly: "yes",
      appendfsync,
      // The log of writes is enough, without snapshots beside it.
      save: "",
      "repl-diskless-sync-delay": 0,
    };
    const argv = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]);
    const following = port === primary ? [] : ["--replicaof", `127.0.0.1 ${primary}`];
    const server = folder.run("redis-server", [...argv, ...following]);
    pids.push(server.pid);
    await server.says(port === primary ? /Ready to accept connections/ : /sync: Finished with success/);
  }
  return {
    about: `Redis ${version}: a primary, which answers all reads, and two replicas that follow it. It syncs its log to disk ${appendfsync === "always" ? "before it answers" : "every second"}.`,
    warmUpMs: 3_000,
    pids,
    access: { client: CLIENT.name, folder: "", addresses: [`redis://127.0.0.1:${primary}`] },
  };
}
