/**
 * SENTINEL: lets a client that knows several nodes outlive the one that it uses.
 *
 * Such a client asks the first sentinel that it reaches for the address of the master. Any node serves any key, so each
 * node names itself, and the other members as further sentinels. Nothing is elected. A node that is cut off names no
 * master, so that the client asks the next sentinel.
 */
import type { NodeConfig } from "../../../core/config/cluster.js";
import type { Edge } from "../../edge/edge.js";
import { wrongCount } from "../arguments.js";
import type { Args, SessionCommand } from "../command.js";
import { mapOf, NO_ARRAY, quoted, type Refusal, type Reply, unsupported } from "../reply.js";
import type { Session } from "../session.js";

/** The master's name in Redis' own examples, and so in many programs. */
const USUAL_NAME = "mymaster";
/**
 * For this name, all nodes name the same master. Redisson asks a random sentinel every second, and takes each new
 * address for a failover, in which it misses messages.
 */
const COMMON_NAME = "onemaster";

/** The refusal of a command that has lacked replicas, for all of its keys or for some. */
const LACKS_REPLICAS = /^(INCOMPLETE .*)?NOREPLICAS /;

export function isCutOff({ reports }: Edge): boolean {
  return reports.cutOff() !== undefined;
}

/**
 * Ends a connection whose command has lacked replicas at a node that is cut off, since clients ask the sentinels only
 * when they connect. Other connections stay: their levels may need no other node.
 */
export function leaveIfCutOff({ node, client }: Session, { text }: Refusal): void {
  if (LACKS_REPLICAS.test(text) && isCutOff(node.edge)) client.leaveAfterPipeline();
}

/**
 * Replies to ROLE, by which a client checks a sentinel's word. A node that is cut off replies as a replica without a
 * master.
 */
export function role({ node: { edge } }: Session): Reply {
  const { host, http } = ownAddress(edge);
  return isCutOff(edge) ? ["slave", host, http, "connect", -1] : ["master", 0, []];
}

function masterAddress(edge: Edge, name: string): Reply {
  const { host, http } = masterOf(edge, name);
  return isCutOff(edge) ? NO_ARRAY : [host, String(http)];
}

function masterOf(edge: Edge, name: string): NodeConfig {
  if (name !== COMMON_NAME) return ownAddress(edge);
  const up = new Set(edge.node.peers.members().flatMap(({ node, isUp }) => (isUp ? node : [])));
  return edge.config.nodes.find(({ id }) => up.has(id)) ?? ownAddress(edge);
}

function ownAddress({ config, node }: Edge): NodeConfig {
  return config.nodes.find(({ id }) => id === node.self) as NodeConfig;
}

function described(name: string, { id, host, http }: NodeConfig, more: Readonly<Record<string, string>>): Reply {
  return mapOf(Object.entries({ name, ip: host, port: String(http), runid: id, ...more }));
}

function otherSentinels({ config, node }: Edge): Reply[] {
  return node.peers.members().flatMap(({ node: id, isUp }) => {
    const address = id === node.self ? undefined : config.nodes.find((each) => each.id === id);
    const flags = isUp ? "sentinel" : "s_down,sentinel,disconnected";
    return address === undefined ? [] : [described(id, address, { flags })];
  });
}

function master(edge: Edge, name: string): Reply {
  return described(name, masterOf(edge, name), {
    flags: isCutOff(edge) ? "s_down,o_down,master,disconnected" : "master",
    "role-reported": "master",
    "num-slaves": "0",
    "num-other-sentinels": String(otherSentinels(edge).length),
    quorum: "1",
  });
}

/** The subcommands whose argument is the master's name. There is only one cluster, so any name will do. */
const BY_NAME: ReadonlyMap<string, (edge: Edge, name: string) => Reply> = new Map(
  Object.entries({
    "GET-MASTER-ADDR-BY-NAME": masterAddress,
    MASTER: master,
    SENTINELS: otherSentinels,
    REPLICAS: () => [],
    SLAVES: () => [],
  }),
);

function sentinel({ node: { edge } }: Session, [subcommand, ...args]: Args): Reply {
  const name = subcommand.toUpperCase();
  if (name === "MASTERS")
    return [...new Set([edge.config.cluster, USUAL_NAME, COMMON_NAME])].map((each) => master(edge, each));
  const replyOf = BY_NAME.get(name);
  if (replyOf === undefined) {
    throw unsupported(`SENTINEL has only MASTERS, ${[...BY_NAME.keys()].join(", ")} here, not ${quoted(subcommand)}`);
  }
  if (args.length !== 1) throw wrongCount(`SENTINEL|${name}`);
  return replyOf(edge, args[0]);
}

export const SENTINEL: SessionCommand = { arity: -2, run: sentinel };
