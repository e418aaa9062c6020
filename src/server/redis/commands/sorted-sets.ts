/**
 * Commands on sorted sets. These are stored by member, and sorted only as far as a command needs it.
 */
import { rankingOf } from "../../../core/crdt/redis/redis-entries.js";
import { countInRange, inRange, type Range } from "../../../core/crdt/redis/redis-range.js";
import type { Scored } from "../../../core/crdt/redis/redis-ranking.js";
import { scoreText } from "../../../core/crdt/redis/redis-value.js";
import { int64, integer, oneOf, options, type Pairs, pairs, parseDouble, SYNTAX } from "../arguments.js";
import {
  type Args,
  type Commands,
  DECIDES,
  EDITS,
  INCREMENTS,
  onKey,
  type Plan,
  READS,
  reading,
  type StepWork,
} from "../command.js";
import type { DeferredReply, Draft } from "../draft.js";
import { double, doubleText, pairsOf, Refusal, type Reply } from "../reply.js";
import { cardinalityOf, popCount, randomOf, removeFrom, scanOf } from "./collections.js";

const type = "zset";

const rankingIn = (draft: Draft) => rankingOf(draft.entries(type));

const scoreOrNull = (text: string | undefined) => (text === undefined ? null : double(Number(text)));

export function withScores(entries: readonly (readonly [string, string | number])[]): Reply {
  return pairsOf(entries.map(([member, score]) => [member, double(Number(score))]));
}

function scoreIn(text: string): string {
  const score = parseDouble(text);
  if (score === undefined) throw new Refusal("ERR value is not a valid float");
  return scoreText(score);
}

function add(name: string, by: string): StepWork {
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
  if (condition !== undefined) {
    return { steps: [{ key, use: DECIDES, work: (draft) => addIf(draft, entries, flags) }], name: `ZADD ${condition}` };
  }
  if (flags.has("CH") && !flags.has("INCR")) {
    const work: StepWork = (draft) => draft.lookAndEdit({ kind: "put-scores", entries }, Number);
    return { steps: [{ key, use: { ...EDITS, readsValue: true }, work }], name: "ZADD CH" };
  }
  if (flags.has("INCR")) return { steps: [{ key, use: INCREMENTS, work: add(...(entries[0] as Pairs[0])) }] };
  return { steps: [{ key, use: EDITS, work: (draft) => draft.edit({ kind: "put", type, entries }) }] };
}

function addIf(draft: Draft, entries: Pairs, flags: ReadonlySet<string>): DeferredReply {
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

type By = Range["by"];

/** Checks a bound, and gives it the form that `Range` has. */
function boundIn(by: By, text: string): string {
  if (by === "RANK") return int64(text);
  if (by === "BYLEX") {
    if (/^([([]|[-+]$)/.test(text)) return text;
    throw new Refusal("ERR min or max not valid string range item");
  }
  const open = text.startsWith("(") ? "(" : "";
  const score = parseDouble(text.slice(open.length));
  if (score === undefined) throw new Refusal("ERR min or max is not a float");
  return open + scoreText(score);
}

function rangeIn(by: By, min: string, max: string): Range {
  return { by, min: boundIn(by, min), max: boundIn(by, max) };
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
    const isReversed = isNamedReversed || given.REV !== undefined;
    const bounds = isReversed && by !== "RANK" ? rangeIn(by, last, first) : rangeIn(by, first, last);
    const countMax = offset < 0 ? 0 : count < 0 ? Number.POSITIVE_INFINITY : count;
    const page = by === "RANK" ? { isReversed } : { isReversed, offset, countMax };
    return (draft) => {
      const taken = inRange(rankingIn(draft), bounds, page);
      return given.WITHSCORES ? withScores(taken) : taken.map(([member]) => member);
    };
  });

const count = (by: By) =>
  onKey(4, READS, ([min, max]) => {
    const range = rangeIn(by, min, max);
    return (draft) => countInRange(rankingIn(draft), range);
  });

function remove(draft: Draft, entries: readonly Scored[], toReply: () => Reply): DeferredReply {
  if (entries.length === 0) return toReply();
  return draft.edit({ kind: "remove", type, entries: entries.map(([name]) => [name, undefined]) }, toReply);
}

const removeRange = (by: By) =>
  onKey(4, { ...EDITS, readsValue: true }, ([first, last]) => {
    const range = rangeIn(by, first, last);
    return (draft) => draft.lookAndEdit({ kind: "remove-range", ...range }, Number);
  });

const rank = (isReversed: boolean) =>
  reading(3, (draft, [member]) => {
    const score = draft.entries(type).get(member);
    if (score === undefined) return null;
    const ranking = rankingIn(draft);
    const below = ranking.rankOf([member, Number(score)]);
    return isReversed ? ranking.size - 1 - below : below;
  });

const ALL_RANKS: Range = { by: "RANK", min: "0", max: "-1" };

const pop = (isReversed: boolean) =>
  onKey(-2, DECIDES, (args) => {
    const count = popCount(args);
    return (draft) => {
      const taken = inRange(rankingIn(draft), ALL_RANKS, { isReversed, countMax: count ?? 1 });
      const flat = () => taken.flatMap(([member, score]) => [member, double(score)]);
      return remove(draft, taken, count === undefined ? flat : () => withScores(taken));
    };
  });

export const SORTED_SET_COMMANDS: Commands = {
  ZSCORE: reading(3, (draft, [member]) => scoreOrNull(draft.entries(type).get(member))),
  ZMSCORE: reading(-3, (draft, members) => members.map((member) => scoreOrNull(draft.entries(type).get(member)))),
  ZCARD: cardinalityOf(type),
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
  ZINCRBY: onKey(4, INCREMENTS, ([by, member]) => add(member, scoreIn(by))),
  ZREM: removeFrom(type),
  ZREMRANGEBYRANK: removeRange("RANK"),
  ZREMRANGEBYSCORE: removeRange("BYSCORE"),
  ZREMRANGEBYLEX: removeRange("BYLEX"),
  ZPOPMIN: pop(false),
  ZPOPMAX: pop(true),
};
