/**
 * INFO and CONFIG GET: the figures that exporters and health pages read, under Redis' names. All are those of this node,
 * except the section Keyspace, which is about the whole cluster.
 */
import { randomBytes } from "node:crypto";
import { Glob } from "../../../util/glob.js";
import { DATABASES } from "../../../util/redis-keys.js";
import type { Args, Commands } from "../command.js";
import { estimateKeys } from "../key-estimates.js";
import { checkPatterns } from "../patterns.js";
import { mapOf, type Reply, unsupported } from "../reply.js";
import type { Session } from "../session.js";
import { isCutOff } from "./sentinel.js";

/** The release of Redis whose commands these are. Libraries choose by it what they send. */
export const REDIS_VERSION = "7.0.0";
/** Monitors tell by this that the process has restarted. */
const RUN_ID: string = randomBytes(20).toString("hex");

type Fields = Readonly<Record<string, string | number>>;

function memory(): Fields {
  const bytes = process.memoryUsage.rss();
  const peakBytes = Math.max(bytes, process.resourceUsage().maxRSS * 1024);
  const human = (count: number): string => `${(count / 2 ** 20).toFixed(2)}M`;
  return {
    used_memory: bytes,
    used_memory_human: human(bytes),
    used_memory_rss: bytes,
    used_memory_peak: peakBytes,
    used_memory_peak_human: human(peakBytes),
    maxmemory: 0,
    maxmemory_policy: "noeviction",
  };
}

function commandStats({ node }: Session): Fields {
  const fields: Record<string, string> = {};
  for (const [name, { calls, totalMs }] of node.counts.byCommand) {
    const usec = Math.round(totalMs * 1000);
    fields[`cmdstat_${name.toLowerCase()}`] = `calls=${calls},usec=${usec},usec_per_call=${(usec / calls).toFixed(2)}`;
  }
  return fields;
}

async function keyspace(session: Session): Promise<Fields> {
  const fields: Record<string, string> = {};
  for (const { db, keys, expiring, ttlMs } of await estimateKeys(session)) {
    fields[`db${db}`] = `keys=${keys},expires=${expiring},avg_ttl=${ttlMs}`;
  }
  return fields;
}

const SECTIONS: Readonly<Record<string, (session: Session) => Fields | Promise<Fields>>> = {
  Server: ({ node, client }) => ({
    redis_version: REDIS_VERSION,
    redis_mode: "standalone",
    server_name: "murmurdb",
    murmurdb_node: node.edge.node.self,
    os: process.platform,
    process_id: process.pid,
    run_id: RUN_ID,
    tcp_port: client.socket.localPort ?? 0,
    uptime_in_seconds: Math.floor(process.uptime()),
    uptime_in_days: Math.floor(process.uptime() / 86_400),
  }),
  Clients: ({ node: { counts, edge } }) => ({
    connected_clients: counts.sessions.size,
    maxclients: edge.limits.connectionsMax,
    blocked_clients: 0,
  }),
  Memory: memory,
  Persistence: () => ({ loading: 0 }),
  Stats: ({ node: { counts, edge } }) => ({
    total_connections_received: counts.connections,
    total_commands_processed: counts.commands,
    total_net_input_bytes: counts.inputBytes,
    total_net_output_bytes: counts.outputBytes,
    total_error_replies: counts.errors,
    evicted_keys: 0,
    keyspace_hits: counts.hits,
    keyspace_misses: counts.misses,
    pubsub_channels: edge.node.pubsub.topics("channel").size,
    pubsub_patterns: edge.node.pubsub.topics("pattern").size,
  }),
  Replication: ({ node }) => ({ role: isCutOff(node.edge) ? "slave" : "master", connected_slaves: 0 }),
  CPU: () => ({ used_cpu_sys: process.cpuUsage().system / 1e6, used_cpu_user: process.cpuUsage().user / 1e6 }),
  Commandstats: commandStats,
  Cluster: () => ({ cluster_enabled: 0 }),
  Keyspace: keyspace,
};

/** The sections that a plain INFO lacks. Clients send it whenever they connect, so it must not wait for other nodes. */
const ON_REQUEST: readonly string[] = ["Commandstats", "Keyspace"];

async function info(session: Session, args: readonly string[]): Promise<Reply> {
  const wanted = new Set(args.length === 0 ? ["default"] : args.map((name) => name.toLowerCase()));
  const texts: string[] = [];
  for (const [title, fieldsOf] of Object.entries(SECTIONS)) {
    const names = [title.toLowerCase(), "all", "everything", ...(ON_REQUEST.includes(title) ? [] : ["default"])];
    if (!names.some((name) => wanted.has(name))) continue;
    const lines = Object.entries(await fieldsOf(session)).map(([name, value]) => `${name}:${value}\r\n`);
    texts.push(`# ${title}\r\n${lines.join("")}`);
  }
  return texts.join("\r\n");
}

function config({ node }: Session, [subcommand, ...patterns]: Args): Reply {
  if (subcommand.toUpperCase() !== "GET") {
    throw unsupported(`CONFIG ${subcommand.slice(0, 20).toUpperCase()} is not supported: settings are in cluster.yaml`);
  }
  checkPatterns(patterns);
  const globs = patterns.map((pattern) => new Glob(pattern));
  // In Redis' words, each write goes to a log on disk, and no key is dropped to make room.
  const settings = {
    save: "",
    appendonly: "yes",
    maxmemory: "0",
    "maxmemory-policy": "noeviction",
    maxclients: String(node.edge.limits.connectionsMax),
    databases: String(DATABASES),
  };
  return mapOf(Object.entries(settings).filter(([name]) => globs.some((glob) => glob.matches(name))));
}

export const INFO_COMMANDS: Commands = {
  INFO: { arity: -1, run: info, inMulti: "queued", lane: "alone" },
  CONFIG: { arity: -2, run: config, inMulti: "queued" },
};
