/**
 * Commands on sorted sets. These are stored by member, and sorted when they are read.
 */
import { scoreText } from "../../../core/crdt/redis-value.js";
import { integer, oneOf, options, type Pairs, pairs, parseDouble, SYNTAX } from "../arguments.js";
import { type Args, type Commands, DECIDES, EDITS, onKey, type Plan, READS, reading, type Work } from "../command.js";
import type { Draft, Later } from "../draft.js";
import { double, doubleText, pairsOf, Refusal, type Reply } from "../reply.js";
import { popCount, randomOf, removeFrom, scanOf, sizeOf } from "./collections.js";

const type = "zset";

type Scored = readonly [member: string, score: number];

export function byScore(a: Scored, b: Scored): number {
  return a[1] === b[1] ? (a[0] < b[0] ? -1 : 1) : a[1] - b[1];
}

function sorted(draft: Draft, isReversed = false): Scored[] {
  const all = Array.from(draft.entries(type), ([member, text]): Scored => [member, Number(text)]);
  all.sort(byScore);
  return isReversed ? all.reverse() : all;
}

const scoreOrNull = (text: string | undefined) => (text === undefined ? null : double(Number(text)));

export function withScores(entries: readonly (readonly [string, string | number])[]): Reply {
  return pairsOf(entries.map(([member, score]) => [member, double(Number(score))]));
}

function scoreIn(text: string): string {
  const score = parseDouble(text);
  if (score === undefined) throw new Refusal("ERR value is not a valid float");
  return scoreText(score);
}

function add(name: string, by: string): Work {
  return (draft) => draft.edit({ kind: "add", type, name, by }, scoreOrNull);
}

function planAdd([key, ...args]: Args): Plan {
  const start = args.findIndex((word) => !/^(NX|XX|GT|LT|CH|INCR)$/i.test(word));
  if (start < 0) throw SYNTAX;
  const flags = new Set(args.slice(0, start).map((word) => word.toUpperCase()));
  const given = pairs(args.slice(start), SYNTAX);
  const clash = (names: string) => new Refusal(`ERR ${names} options at the same time are not compatible`);
  if (flags.has("NX") && flags.has("XX")) throw clash("XX and NX");
  if (["NX", "GT", "LT"].filter((flag) => flags.has(flag)).length > 1) throw clash("GT, LT, and/or NX");
  if (flags.has("INCR") && given.length > 1)
    throw new Refusal("ERR INCR option supports a single increment-element pair");
  const entries = given.map(([score, member]): Pairs[0] => [member, scoreIn(score)]);
  const condition = ["NX", "XX", "GT", "LT"].find((flag) => flags.has(flag));
  if (condition !== undefined || (flags.has("CH") && !flags.has("INCR"))) {
    const use = condition === undefined ? { ...EDITS, looks: true } : DECIDES;
    return { steps: [{ key, use, work: (draft) => addIf(draft, entries, flags) }], name: `ZADD ${condition ?? "CH"}` };
  }
  const put: Work = (draft) => draft.edit({ kind: "put", type, entries });
  return { steps: [{ key, use: EDITS, work: flags.has("INCR") ? add(...(entries[0] as Pairs[0])) : put }] };
}

function addIf(draft: Draft, entries: Pairs, flags: ReadonlySet<string>): Later {
  const present = draft.entries(type);
  const taken = new Map<string, string>();
  let changed = 0;
  for (const [member, text] of entries) {
    const old = taken.get(member) ?? present.get(member);
    if (flags.has(old === undefined ? "XX" : "NX")) continue;
    const score = Number(text) + (flags.has("INCR") ? Number(old ?? 0) : 0);
    if ((flags.has("GT") && score <= Number(old)) || (flags.has("LT") && score >= Number(old))) continue;
    if (flags.has("INCR")) return add(member, text)(draft);
    if (text !== old) changed++;
    taken.set(member, text);
  }
  if (taken.size === 0) return flags.has("INCR") ? null : 0;
  return draft.edit({ kind: "put", type, entries: [...taken] }, flags.has("CH") ? () => changed : Number);
}

type By = "RANK" | "BYSCORE" | "BYLEX";
/** Negative, zero or positive: the entry is below the bound, on it, or above. */
type Bound = { readonly isOpen: boolean; compare(entry: Scored): number };

function scoreBound(text: string): Bound {
  const isOpen = text.startsWith("(");
  const bound = parseDouble(isOpen ? text.slice(1) : text);
  if (bound === undefined) throw new Refusal("ERR min or max is not a float");
  return { isOpen, compare: ([, score]) => (score === bound ? 0 : score - bound) };
}

function memberBound(text: string): Bound {
  if (text === "-" || text === "+") return { isOpen: true, compare: () => (text === "-" ? 1 : -1) };
  if (!/^[([]/.test(text)) throw new Refusal("ERR min or max not valid string range item");
  const bound = text.slice(1);
  return { isOpen: text.startsWith("("), compare: ([member]) => (member === bound ? 0 : member < bound ? -1 : 1) };
}

/** Reads the entries from `first` to `last`, in that direction. */
function rangeOf(by: By, first: string, last: string, isReversed = false): (draft: Draft) => Scored[] {
  if (by === "RANK") {
    const [from, to] = [integer(first), integer(last)];
    return (draft) => sorted(draft, isReversed).slice(from, to === -1 ? undefined : to + 1);
  }
  const boundOf = by === "BYSCORE" ? scoreBound : memberBound;
  const [min, max] = [boundOf(isReversed ? last : first), boundOf(isReversed ? first : last)];
  const isBeyond = (distance: number, { isOpen }: Bound) => (isOpen ? distance > 0 : distance >= 0);
  const isWithin = (entry: Scored) => isBeyond(min.compare(entry), min) && isBeyond(-max.compare(entry), max);
  return (draft) => sorted(draft, isReversed).filter(isWithin);
}

/** ZRANGE takes the kind and the direction of its range as options. The older commands have them in their names. */
const range = (named?: By, isNamedReversed = false) =>
  onKey(-4, READS, ([first, last, ...rest]) => {
    const given = options(rest, { WITHSCORES: 0, LIMIT: 2, BYSCORE: 0, BYLEX: 0, REV: 0 });
    const [offset = 0, count = -1] = given.LIMIT?.map(integer) ?? [];
    const chosen = oneOf(given, "BYSCORE", "BYLEX");
    if (named !== undefined && (chosen ?? given.REV) !== undefined) throw SYNTAX;
    const by = named ?? chosen ?? "RANK";
    if (by === "RANK" && count !== -1) {
      throw new Refusal(`${SYNTAX.text}, LIMIT is only supported in combination with either BYSCORE or BYLEX`);
    }
    if (by === "BYLEX" && given.WITHSCORES) {
      throw new Refusal(`${SYNTAX.text}, WITHSCORES not supported in combination with BYLEX`);
    }
    const read = rangeOf(by, first, last, isNamedReversed || given.REV !== undefined);
    return (draft) => {
      const all = read(draft);
      const taken = by === "RANK" ? all : offset < 0 ? [] : all.slice(offset, count < 0 ? undefined : offset + count);
      return given.WITHSCORES ? withScores(taken) : taken.map(([member]) => member);
    };
  });

const count = (by: By) =>
  onKey(4, READS, ([min, max]) => {
    const read = rangeOf(by, min, max);
    return (draft) => read(draft).length;
  });

/** A member whose score has changed since it was read stays. */
function remove(draft: Draft, entries: readonly Scored[], toReply?: () => Reply): Later {
  if (entries.length === 0) return toReply?.() ?? 0;
  return draft.edit(
    { kind: "remove", type, entries: entries.map(([name, score]) => [name, scoreText(score)]) },
    toReply,
  );
}

const removeRange = (by: By) =>
  onKey(4, { ...EDITS, looks: true }, ([first, last]) => {
    const read = rangeOf(by, first, last);
    return (draft) => remove(draft, read(draft));
  });

const rank = (isReversed: boolean) =>
  reading(3, (draft, [member]) => {
    return draft.entries(type).has(member) ? sorted(draft, isReversed).findIndex(([each]) => each === member) : null;
  });

const pop = (isReversed: boolean) =>
  onKey(-2, DECIDES, (args) => {
    const count = popCount(args);
    return (draft) => {
      const taken = sorted(draft, isReversed).slice(0, count ?? 1);
      const flat = () => taken.flatMap(([member, score]) => [member, double(score)]);
      return remove(draft, taken, count === undefined ? flat : () => withScores(taken));
    };
  });

export const SORTED_SET_COMMANDS: Commands = {
  ZSCORE: reading(3, (draft, [member]) => scoreOrNull(draft.entries(type).get(member))),
  ZMSCORE: reading(-3, (draft, members) => members.map((member) => scoreOrNull(draft.entries(type).get(member)))),
  ZCARD: sizeOf(type),
  ZCOUNT: count("BYSCORE"),
  ZLEXCOUNT: count("BYLEX"),
  ZRANK: rank(false),
  ZREVRANK: rank(true),
  ZRANGE: range(),
  ZREVRANGE: range("RANK", true),
  ZRANGEBYSCORE: range("BYSCORE"),
  ZREVRANGEBYSCORE: range("BYSCORE", true),
  ZRANGEBYLEX: range("BYLEX"),
  ZREVRANGEBYLEX: range("BYLEX", true),
  ZSCAN: scanOf(type, ([member, score]) => [member, doubleText(Number(score))]),
  ZRANDMEMBER: randomOf(type, { name: "WITHSCORES", reply: withScores }),
  ZADD: { arity: -4, plan: planAdd },
  ZINCRBY: onKey(4, EDITS, ([by, member]) => add(member, scoreIn(by))),
  ZREM: removeFrom(type),
  ZREMRANGEBYRANK: removeRange("RANK"),
  ZREMRANGEBYSCORE: removeRange("BYSCORE"),
  ZREMRANGEBYLEX: removeRange("BYLEX"),
  ZPOPMIN: pop(false),
  ZPOPMAX: pop(true),
};
