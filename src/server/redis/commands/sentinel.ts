/**
 * SENTINEL: lets a client that knows several nodes outlive the one that it uses.
 *
 * Such a client asks the first sentinel that it reaches for the address of the master. Any node serves any key, so each
 * node names itself, and the other members as further sentinels. Nothing is elected.
 */
import type { NodeConfig } from "../../../core/config/cluster.js";
import type { Edge } from "../../http/server/edge.js";
import { wrongCount } from "../arguments.js";
import type { Args, SessionCommand } from "../command.js";
import { mapOf, quoted, type Reply, unsupported } from "../reply.js";
import type { Session } from "../session.js";

/** The master's name in Redis' own examples, and so in many programs. */
const USUAL_NAME = "mymaster";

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
  return described(name, ownAddress(edge), {
    flags: "master",
    "role-reported": "master",
    "num-slaves": "0",
    "num-other-sentinels": String(otherSentinels(edge).length),
    quorum: "1",
  });
}

/** The subcommands whose argument is the master's name. There is only one cluster, so any name will do. */
const BY_NAME: ReadonlyMap<string, (edge: Edge, name: string) => Reply> = new Map(
  Object.entries({
    "GET-MASTER-ADDR-BY-NAME": (edge: Edge) => [ownAddress(edge).host, String(ownAddress(edge).http)],
    MASTER: master,
    SENTINELS: otherSentinels,
    REPLICAS: () => [],
    SLAVES: () => [],
  }),
);

function sentinel({ node: { edge } }: Session, [subcommand, ...args]: Args): Reply {
  const name = subcommand.toUpperCase();
  if (name === "MASTERS") return [...new Set([edge.config.cluster, USUAL_NAME])].map((each) => master(edge, each));
  const answer = BY_NAME.get(name);
  if (answer === undefined) {
    throw unsupported(`SENTINEL has only MASTERS, ${[...BY_NAME.keys()].join(", ")} here, not ${quoted(subcommand)}`);
  }
  if (args.length !== 1) throw wrongCount(`SENTINEL|${name}`);
  return answer(edge, args[0]);
}

export const SENTINEL: SessionCommand = { arity: -2, run: sentinel };
