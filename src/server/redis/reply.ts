/**
 * Replies to Redis' clients, and their form in RESP2 and RESP3. Texts are binary strings, one character for each byte.
 *
 * A reply is built in one go, so one of tens of megabytes keeps the node busy for seconds.
 */
import { entryNameOf } from "../../core/crdt/encoding.js";

export type Protocol = 2 | 3;

/** A string is a bulk string, a number an integer, and null "no value". */
export type Reply = string | number | bigint | null | Refusal | ProtocolReply | readonly Reply[];

/**
 * An error reply, which commands throw. Its first word is a code. Clients compare Redis' own sentences, so these are kept.
 * It is no `Error`, whose stack would cost more than a command does.
 */
export class Refusal {
  constructor(readonly text: string) {}
}

/** Fails one whole command or transaction before anything is written, but not the others that share its draft. */
export class JobRefusal extends Refusal {}

/**
 * The code for what Redis would have done, and MurmurDB does not do. It must not be `ERR`: PHP's client turns that into
 * `false`, and frameworks then go on as if the command had succeeded. No client repeats a command after this code.
 */
export const UNSUPPORTED = "UNSUPPORTED";

export function unsupported(sentence: string): Refusal {
  return new Refusal(`${UNSUPPORTED} ${sentence}`);
}

/** The codes of the node's own errors. A script can make up any number of others, and may put values into them. */
const OWN_CODE =
  /^(ERR|UNSUPPORTED|TRYAGAIN|NOREPLICAS|MISCONF|INCOMPLETE|WRONGTYPE|CROSSSLOT|EXECABORT|NOSCRIPT|NOTBUSY|NOPROTO|NOAUTH|NOPERM|WRONGPASS)\b/;

/** The code of an error, for metrics and logs. */
export function codeOf({ text }: Refusal): string {
  return text.startsWith("ERR timeout:") ? "timeout" : (OWN_CODE.exec(text)?.[0] ?? "other");
}

/** A reply whose form depends on the protocol. */
class ProtocolReply {
  constructor(
    readonly textIn: (protocol: Protocol) => string,
    readonly items: readonly Reply[] = [],
  ) {}
}

/** The largest reply. A limit is needed because a command may name one large value many times. */
export const REPLY_BYTES_MAX: number = 64 * 1024 * 1024;
const TOO_LONG = `${UNSUPPORTED} the reply has more than ${REPLY_BYTES_MAX} bytes: ask for less at once`;
export const REPLY_DROPPED: Refusal = new Refusal(`${TOO_LONG}; any changes were made`);
export const NO_ROOM_FOR_REPLY: JobRefusal = new JobRefusal(`${TOO_LONG}; nothing was changed`);

export function checkReplyBytes(bytes: number): void {
  if (bytes > REPLY_BYTES_MAX) throw REPLY_DROPPED;
}

/** Returns a function that passes replies on until they are too large together, and puts a refusal in place of the rest. */
export function replyLimiter(): (reply: Reply) => Reply {
  let bytes = 0;
  return (reply) => {
    if (bytes > REPLY_BYTES_MAX) return REPLY_DROPPED;
    bytes += sizeOf(reply);
    return reply;
  };
}

/** The fewest bytes around a bulk string. */
const FRAME_BYTES = 6;

/** Estimates the bytes of a reply without encoding it. */
export function sizeOf(reply: Reply): number {
  if (typeof reply === "string") return reply.length + FRAME_BYTES;
  if (reply instanceof Refusal) return reply.text.length;
  return partsOf(reply).reduce<number>((bytes, item) => bytes + sizeOf(item), 0);
}

/** The number of texts and numbers in a reply. It is at least 1. */
export function itemsIn(reply: Reply): number {
  return partsOf(reply).reduce<number>((count, item) => count + itemsIn(item), 0) || 1;
}

const NO_PARTS: readonly Reply[] = [];

function partsOf(reply: Reply): readonly Reply[] {
  return reply instanceof ProtocolReply ? reply.items : Array.isArray(reply) ? reply : NO_PARTS;
}

/** Encodes a reply in RESP2 or RESP3. Throws a refusal if the reply is too large. */
export function encodeReply(reply: Reply, protocol: Protocol): string {
  if (typeof reply === "string") return `$${reply.length}\r\n${reply}\r\n`;
  if (typeof reply !== "object") return `:${reply}\r\n`;
  if (reply === null) return protocol === 2 ? "$-1\r\n" : "_\r\n";
  if (reply instanceof ProtocolReply) return reply.textIn(protocol);
  if (reply instanceof Refusal) return `-${reply.text.replace(/[\r\n]/g, " ")}\r\n`;
  return `*${reply.length}\r\n${encodeAll(reply, protocol)}`;
}

/** From so many items on, a reply takes far more memory as objects, or as a text of joined pieces, than it has bytes. */
export const MANY_ITEMS = 16;
/** The size from which a text counts as a large value. Replies point to such texts, and do not copy them. */
export const VALUE_BYTES_MIN = 1024;
const RUN_ITEMS_MAX = 4096;

function encodeAll(replies: readonly Reply[], protocol: Protocol): string {
  if (replies.length >= MANY_ITEMS) return encodeMany(replies, protocol);
  let text = "";
  for (const reply of replies) {
    text += encodeReply(reply, protocol);
    checkReplyBytes(text.length);
  }
  return text;
}

/** `+` keeps its pieces, at over a hundred bytes for each item. So each run of small items is copied into one text. */
function encodeMany(replies: readonly Reply[], protocol: Protocol): string {
  const run: string[] = [];
  let text = "";
  let bytes = 0;
  for (const reply of replies) {
    const item = encodeReply(reply, protocol);
    bytes += item.length;
    checkReplyBytes(bytes);
    if (item.length < VALUE_BYTES_MIN && run.length < RUN_ITEMS_MAX) run.push(item);
    else text += run.splice(0).join("") + item;
  }
  return text + run.join("");
}

export function status(text: string): Reply {
  const line = `+${text}\r\n`;
  return new ProtocolReply(() => line);
}

/** A reply that is in the connection's protocol already. */
export function alreadyEncoded(text: string): Reply {
  return new ProtocolReply(() => text, [text]);
}

export const OK: Reply = status("OK");

/** The reply to EXEC when a watched key has changed. */
export const NO_ARRAY: Reply = new ProtocolReply((protocol) => (protocol === 2 ? "*-1\r\n" : "_\r\n"));

/** A map, set or push of RESP3. In RESP2 it is sent as an array. */
function aggregate(sign: string, count: number, items: readonly Reply[]): Reply {
  return new ProtocolReply(
    (protocol) => `${protocol === 2 ? `*${items.length}` : sign + count}\r\n${encodeAll(items, protocol)}`,
    items,
  );
}

type Pair = readonly [Reply, Reply];

function flat(pairs: Iterable<Pair>): Reply[] {
  const items: Reply[] = [];
  for (const [first, second] of pairs) items.push(first, second);
  return items;
}

export function mapOf(pairs: Iterable<Pair>): Reply {
  const items = flat(pairs);
  return aggregate("%", items.length / 2, items);
}

export function setOf(members: readonly string[]): Reply {
  return aggregate("~", members.length, members);
}

/** A message that no command has asked for. */
export function push(items: readonly Reply[]): Reply {
  return aggregate(">", items.length, items);
}

/** An array of pairs in RESP3, and a flat one in RESP2. */
export function pairsOf(pairs: readonly Pair[]): Reply {
  return new ProtocolReply((protocol) => encodeReply(protocol === 2 ? flat(pairs) : pairs, protocol), pairs);
}

/** Several replies to one command. */
export function several(replies: readonly Reply[]): Reply {
  return new ProtocolReply((protocol) => encodeAll(replies, protocol));
}

export function doubleText(value: number): string {
  return Number.isFinite(value) ? String(value) : value > 0 ? "inf" : "-inf";
}

export function double(value: number): Reply {
  const text = doubleText(value);
  return new ProtocolReply((protocol) => (protocol === 2 ? encodeReply(text, 2) : `,${text}\r\n`));
}

/** A refusal with a sentence of the node, which may have any characters. */
export function refusalWith(code: string, sentence: string): Refusal {
  return new Refusal(`${code} ${entryNameOf(sentence)}`);
}

/** Quotes a client's text for a refusal, and cuts a long one. */
export function quoted(text: string): string {
  return `'${text.slice(0, 128)}'`;
}

/** Returns what a command has thrown, if it is a refusal. Anything else is a bug, and is thrown again. */
export function asRefusal(thrown: unknown): Refusal {
  if (thrown instanceof Refusal) return thrown;
  throw thrown;
}
