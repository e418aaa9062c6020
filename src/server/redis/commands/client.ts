/**
 * CLIENT: the names and the state of the connections to this node.
 */

import { isIPv6 } from "node:net";
import { lastingCopy } from "../../../util/bytes.js";
import { integer, SYNTAX } from "../arguments.js";
import type { Args, SessionCommand } from "../command.js";
import { OK, quoted, Refusal, type Reply, unsupported } from "../reply.js";
import type { Session } from "../session.js";

const SUPPORTED = "CLIENT has ID, INFO, LIST, GETNAME, SETNAME and SETINFO here";
/** Clients try the other subcommands, such as TRACKING, while they connect, and go on without them after `ERR`. */
const REFUSED: ReadonlySet<string> = new Set(
  "KILL PAUSE UNPAUSE REPLY UNBLOCK CACHING GETREDIR TRACKINGINFO".split(" "),
);
/** Names stand in the lines of CLIENT LIST, which spaces divide. */
const NAME = /^[!-~]{0,1024}$/;

export function checkedName(name: string): string {
  if (NAME.test(name)) return lastingCopy(name);
  throw new Refusal("ERR Client names cannot contain spaces, newlines or special characters.");
}

function addressText(host = "", port = 0): string {
  return isIPv6(host) ? `[${host}]:${port}` : `${host}:${port}`;
}

function lineOf(session: Session): string {
  const { client, subscriptions, transaction, library } = session;
  const { socket } = client;
  const secondsSince = (timeMs: number): number => Math.floor((performance.now() - timeMs) / 1000);
  const fields = {
    id: session.id,
    addr: addressText(socket.remoteAddress, socket.remotePort),
    laddr: addressText(socket.localAddress, socket.localPort),
    name: session.name,
    age: secondsSince(client.openedMs),
    idle: secondsSince(client.lastCommandMs),
    flags: session.subscribed > 0 ? "P" : transaction === undefined ? "N" : "x",
    db: session.db,
    sub: subscriptions.channel.size,
    psub: subscriptions.pattern.size,
    multi: transaction?.queued.length ?? -1,
    omem: socket.writableLength,
    cmd: client.lastCommand.toLowerCase(),
    user: "default",
    resp: session.protocol,
    "lib-name": library.name,
    "lib-ver": library.version,
  };
  const pairs = Object.entries(fields).map(([name, value]) => `${name}=${value}`);
  return `${pairs.join(" ")}\n`;
}

/** Parses the arguments of CLIENT LIST: none, `TYPE name`, or `ID` and numbers. */
function filterOf([option, ...values]: readonly string[]): (session: Session) => boolean {
  if (option === undefined) return () => true;
  if (option.toUpperCase() === "ID" && values.length > 0) {
    const ids = new Set(values.map((text) => integer(text)));
    return ({ id }) => ids.has(id);
  }
  if (option.toUpperCase() !== "TYPE" || values.length !== 1) throw SYNTAX;
  const type = (values[0] as string).toLowerCase();
  if (!/^(normal|pubsub|master|replica|slave)$/.test(type))
    throw new Refusal(`ERR Unknown client type ${quoted(type)}`);
  return ({ subscribed }) => type === (subscribed > 0 ? "pubsub" : "normal");
}

function list(session: Session, args: readonly string[]): Reply {
  session.allow("metrics");
  return [...session.node.counts.sessions].filter(filterOf(args)).map(lineOf).join("");
}

/** Notes the client's library. Clients send this by themselves while they connect, so nothing is refused. */
function setInfo({ library }: Session, [attribute = "", value = ""]: readonly string[]): void {
  if (!NAME.test(value)) return;
  if (attribute.toUpperCase() === "LIB-NAME") library.name = lastingCopy(value);
  if (attribute.toUpperCase() === "LIB-VER") library.version = lastingCopy(value);
}

function client(session: Session, [subcommand, ...args]: Args): Reply {
  const name = subcommand.toUpperCase();
  if (name === "ID") return session.id;
  if (name === "GETNAME") return session.name || null;
  if (name === "INFO") return lineOf(session);
  if (name === "LIST") return list(session, args);
  if (REFUSED.has(name)) throw unsupported(`CLIENT ${name} is not supported: ${SUPPORTED}`);
  if (name === "SETNAME" && args.length === 1) session.name = checkedName(args[0]);
  else if (name === "SETINFO") setInfo(session, args);
  else throw new Refusal(`ERR unknown subcommand ${quoted(subcommand)}: ${SUPPORTED}`);
  return OK;
}

export const CLIENT: SessionCommand = { arity: -2, run: client, inMulti: "queued" };
