/**
 * Commands about the connection and the node: what clients send when they connect, and the choice of levels.
 */

import { replicationFactor } from "../../../core/config/cluster.js";
import { integer, options, SYNTAX, wrongCount } from "../arguments.js";
import type { Args, Commands } from "../command.js";
import { DEFAULT_LEVELS, levelsIn } from "../levels.js";
import { mapOf, OK, type Protocol, Refusal, type Reply, status, unsupported } from "../reply.js";
import type { Session } from "../session.js";
import { CLIENT, checkedName } from "./client.js";
import { REDIS_VERSION } from "./info.js";
import { isCutOff, role } from "./sentinel.js";

async function hello(session: Session, [version, ...rest]: readonly string[]): Promise<Reply> {
  if (version !== undefined && version !== "2" && version !== "3")
    throw new Refusal("NOPROTO unsupported protocol version");
  const { AUTH: auth, SETNAME: name } = options(rest, { AUTH: 2, SETNAME: 1 });
  if (auth !== undefined) await session.logIn(auth[1]);
  session.allow("token");
  if (name !== undefined) session.name = checkedName(name[0]);
  if (version !== undefined) session.protocol = Number(version) as Protocol;
  const { protocol: proto, id } = session;
  const facts = {
    server: "murmurdb",
    version: REDIS_VERSION,
    proto,
    id,
    mode: "standalone",
    role: isCutOff(session.node.edge) ? "replica" : "master",
    modules: [],
  };
  return mapOf(Object.entries(facts));
}

function ping(session: Session, [text, ...rest]: readonly string[]): Reply {
  if (rest.length > 0) throw wrongCount("PING");
  return session.isOnlySubscriber ? ["pong", text ?? ""] : (text ?? status("PONG"));
}

function select(session: Session, [text]: Args): Reply {
  session.db = session.node.keyspace.databaseOf(text);
  return OK;
}

/**
 * Replies to MURMUR.LEVEL, which sets the consistency levels, or tells them if it has no arguments. `default` stands
 * for the level of each bucket.
 */
function level(session: Session, args: readonly string[]): Reply {
  const { read = "default", write = "default" } = session.levels;
  if (args.length === 0) return mapOf(Object.entries({ r: String(read), w: String(write) }));
  const { levels, rest } = levelsIn(args, session.levels);
  if (rest.length > 0) throw new Refusal(`${SYNTAX.text}: MURMUR.LEVEL takes r=LEVEL and w=LEVEL, such as r=ONE w=ALL`);
  session.levels = levels;
  return OK;
}

/**
 * Replies to WAIT at once. A write is acknowledged when its level is met, and the node learns of no further replicas
 * later, so there is nothing to wait for.
 */
function wait({ written, node }: Session, [wanted, timeout]: Args): Reply {
  integer(timeout);
  if (written !== undefined) written.wasAsked = true;
  const replicas = (written?.replicas ?? replicationFactor(node.edge.config.defaults.replication)) - 1;
  if (integer(wanted) <= replicas) return replicas;
  throw unsupported(
    `a write has failed, or its level has waited for ${replicas} replicas; for more use MURMUR.LEVEL w=ALL`,
  );
}

function time({ node }: Session): Reply {
  const nowUs = Math.floor(node.edge.wallMs() * 1000);
  return [String(Math.floor(nowUs / 1e6)), String(nowUs % 1e6)];
}

/** A command that changes the session, and replies OK. */
const doing =
  (change: (session: Session) => void) =>
  (session: Session): Reply => {
    change(session);
    return OK;
  };

const readAt = (read: "ONE" | undefined) =>
  doing((session) => {
    session.levels = { ...session.levels, read };
  });

function reset(session: Session): Reply {
  session.end();
  session.choices.clear();
  Object.assign(session, { protocol: 2, db: 0, name: "", levels: DEFAULT_LEVELS });
  return status("RESET");
}

async function auth(session: Session, args: readonly string[]): Promise<Reply> {
  if (args.length > 2) throw SYNTAX;
  await session.logIn(args.at(-1) as string);
  return OK;
}

const ALWAYS = { inMulti: "runs", isOpen: true, isForSubscribers: true, lane: "alone" } as const;

export const CONNECTION_COMMANDS: Commands = {
  HELLO: { arity: -1, run: hello, isOpen: true, lane: "alone" },
  AUTH: { arity: -2, run: auth, isOpen: true, lane: "alone" },
  PING: { arity: -1, run: ping, inMulti: "queued", isForSubscribers: true },
  ECHO: { arity: 2, run: (_session, [text]) => text, inMulti: "queued" },
  TIME: { arity: 1, run: time, inMulti: "queued" },
  QUIT: { arity: -1, run: doing((session) => session.client.leave()), ...ALWAYS },
  RESET: { arity: 1, run: reset, ...ALWAYS },
  SELECT: { arity: 2, run: select, inMulti: "queued" },
  CLIENT,
  ROLE: { arity: 1, run: role, inMulti: "queued" },
  READONLY: { arity: 1, run: readAt("ONE") },
  READWRITE: { arity: 1, run: readAt(undefined) },
  "MURMUR.LEVEL": { arity: -1, run: level },
  WAIT: { arity: 3, run: wait, lane: "alone" },
};
