/**
 * Unions, intersections and differences of sets and sorted sets. The keys are read whole, and combined at this node.
 */

import { byScore } from "../../../core/crdt/redis/redis-ranking.js";
import { scoreText } from "../../../core/crdt/redis/redis-value.js";
import { integer, parseDouble, SYNTAX } from "../arguments.js";
import { TOO_LARGE } from "../atomic-changes.js";
import {
  type CommandStep,
  type Commands,
  DECIDES,
  type KeyCommand,
  onEachKey,
  type Plan,
  READS,
  type StepWork,
} from "../command.js";
import type { Draft } from "../draft.js";
import { LongWork } from "../long-work.js";
import { ATOMIC_KEYS_MAX } from "../node-requests.js";
import { type Members, packMembers, unpackMembers } from "../packed-members.js";
import { asRefusal, checkReplyBytes, Refusal, type Reply, setOf, sizeOf } from "../reply.js";
import { withScores } from "./sorted-sets.js";

type Operation = "union" | "inter" | "diff";
type Scores = Map<string, number>;
type Aggregate = (a: number, b: number) => number;

/** The functions of the option AGGREGATE. Infinities that cancel out give 0, as in Redis. */
const AGGREGATES: Readonly<Record<string, Aggregate>> = { SUM: (a, b) => a + b || 0, MIN: Math.min, MAX: Math.max };

/** A command whose keys have fewer bytes together combines them without a pause. */
const LONG_BYTES = 64 * 1024;
/** The fewest bytes around a member and its score in a reply. */
const MEMBER_FRAME_BYTES = 12;

interface Combination {
  readonly operation: Operation;
  readonly weights: readonly number[];
  readonly aggregate: Aggregate;
}

const ofPlainSets = (operation: Operation): Combination => ({ operation, weights: [], aggregate: Math.min });

/** The members and their scores. The members of a plain set have none, and count with the score 1. */
function membersOf(draft: Draft, takesSorted: boolean): Members {
  return draft.entries(takesSorted && draft.value?.type !== "set" ? "zset" : "set");
}

const readMembers =
  (takesSorted: boolean): StepWork =>
  (draft) => [packMembers(membersOf(draft, takesSorted))];

/**
 * Takes in one key after the other, so that only the result is kept as a `Map`. A union grows with each key, so
 * `checkUnion` may refuse it before each, by the number of its members and the bytes of their names.
 */
function* combine(
  { operation, weights, aggregate }: Combination,
  sources: readonly Members[],
  checkUnion: (count: number, bytes: number) => void,
): Generator<void, Scores> {
  const result: Scores = new Map();
  let bytes = 0;
  for (const [index, members] of sources.entries()) {
    const scoreOf = (text: string) => Number(text || 1) * (weights[index] ?? 1) || 0;
    if (index === 0 || operation === "union") {
      checkUnion(result.size, bytes);
      for (const [name, text] of members) {
        const known = result.get(name);
        if (known === undefined) bytes += name.length;
        result.set(name, known === undefined ? scoreOf(text) : aggregate(known, scoreOf(text)));
      }
    } else if (result.size === 0) break;
    else if (operation === "diff") for (const [name] of members) result.delete(name);
    else intersect(result, members, (known, text) => aggregate(known, scoreOf(text)));
    yield;
  }
  return result;
}

function intersect(result: Scores, members: Members, scoreOf: (known: number, text: string) => number): void {
  const common = new Set<string>();
  for (const [name, text] of members) {
    const known = result.get(name);
    if (known === undefined) continue;
    result.set(name, scoreOf(known, text));
    common.add(name);
  }
  for (const name of result.keys()) if (!common.has(name)) result.delete(name);
}

/** Makes the `join` of a command whose steps are `readMembers`. */
function joinOf(combination: Combination, toReply: (scores: Scores) => Reply): NonNullable<Plan["join"]> {
  const checkUnion = (count: number, bytes: number) => checkReplyBytes(bytes + MEMBER_FRAME_BYTES * count);
  function* parts(packed: readonly string[]): Generator<void, Reply> {
    return toReply(yield* combine(combination, packed.map(unpackMembers), checkUnion));
  }
  return (read) => {
    const packed = read.flat() as string[];
    const work = new LongWork(parts(packed));
    return sizeOf(packed) < LONG_BYTES ? work.atOnce() : work;
  };
}

const ofSets = (operation: Operation) =>
  onEachKey(
    READS,
    readMembers(false),
    joinOf(ofPlainSets(operation), (scores) => setOf([...scores.keys()])),
  );

function numberOf(text: string, least: number, refusal: string): number {
  if (!/^-?[0-9]+$/.test(text) || integer(text) < least) throw new Refusal(`ERR ${refusal}`);
  return integer(text);
}

function weightOf(text: string): number {
  const weight = parseDouble(text);
  if (weight === undefined) throw new Refusal("ERR weight value is not a float");
  return weight;
}

function optionsOf(words: string[], keys: number, known: readonly string[]) {
  const given = { weights: [] as number[], aggregate: AGGREGATES.SUM as Aggregate, hasScores: false, limit: 0 };
  while (words.length > 0) {
    const name = (words.shift() as string).toUpperCase();
    const count = name === "WEIGHTS" ? keys : Number(name !== "WITHSCORES");
    if (!known.includes(name) || words.length < count) throw SYNTAX;
    const args = words.splice(0, count) as [string];
    if (name === "WEIGHTS") given.weights = args.map(weightOf);
    else if (name === "LIMIT") given.limit = numberOf(args[0], 0, "LIMIT can't be negative");
    else if (name === "WITHSCORES") given.hasScores = true;
    else given.aggregate = AGGREGATES[args[0].toUpperCase()] as Aggregate;
    if (given.aggregate === undefined) throw SYNTAX;
  }
  return given;
}

/** Parses the number of keys, the keys, and the options after them. */
function countedKeys(
  [number = "", ...words]: readonly string[],
  name: string,
  takesSorted: boolean,
  known: readonly string[],
) {
  const tooFew = `at least 1 input key is needed for '${name.toLowerCase()}' command`;
  const count = numberOf(number, 1, takesSorted ? tooFew : "numkeys should be greater than 0");
  if (count > words.length)
    throw takesSorted ? SYNTAX : new Refusal("ERR Number of keys can't be greater than number of args");
  return { keys: words.slice(0, count), ...optionsOf(words.slice(count), count, known) };
}

/**
 * Declares a command whose first argument is the number of its keys. If it has the option LIMIT, it replies with a
 * count.
 */
const counted = (operation: Operation, takesSorted: boolean, known: readonly string[]): KeyCommand => ({
  arity: -3,
  readsKeys: true,
  plan(args, name) {
    const { keys, weights, aggregate, hasScores, limit } = countedKeys(args, name, takesSorted, known);
    const join = joinOf({ operation, weights, aggregate }, (scores) => {
      if (known.includes("LIMIT")) return Math.min(scores.size, limit || scores.size);
      const entries = [...scores].sort(byScore);
      return hasScores ? withScores(entries) : entries.map(([member]) => member);
    });
    return { steps: keys.map((key) => ({ key, use: READS, work: readMembers(takesSorted) })), join };
  },
});

/** Plans a command that stores the combination of `keys` in `destination`, and replies with its size. */
function planStore(type: "set" | "zset", destination: string, keys: readonly string[], combination: Combination): Plan {
  if (keys.length > ATOMIC_KEYS_MAX) throw TOO_LARGE;
  const sources: Draft[] = [];
  const opens = keys.map((key, index): CommandStep => {
    const work: StepWork = (draft) => {
      sources[index] = draft;
      return 0;
    };
    return { key, use: { ...READS, needs: "agreement" }, work };
  });
  function* parts(draft: Draft): Generator<void, Scores> {
    const members = sources.map((source) => membersOf(source, type === "zset"));
    return yield* combine(combination, members, (count, bytes) => draft.checkWholeCollection(count, bytes));
  }
  let prepared: Scores | Refusal | undefined;
  const prepare = async (draft: Draft) => {
    prepared = await new LongWork(parts(draft)).inSlices().catch(asRefusal);
  };
  const store: StepWork = (draft) => {
    // A script prepares no step.
    const scores = prepared ?? new LongWork(parts(draft)).atOnce();
    prepared = undefined;
    if (scores instanceof Refusal) throw scores;
    const entries = new Map<string, string>();
    for (const [member, score] of scores) {
      entries.set(member, type === "set" ? "" : scoreText(score));
    }
    draft.overwrite({ type, entries, expiresAtMs: undefined });
    return entries.size;
  };
  const steps = [...opens, { key: destination, use: DECIDES, prepare, work: store }];
  return { steps, isAtomic: true, join: (replies) => replies.at(-1) as Reply };
}

const storeOfSets = (operation: Operation): KeyCommand => ({
  arity: -3,
  plan: ([destination, ...keys]) => planStore("set", destination, keys, ofPlainSets(operation)),
});

const storeOfSorted = (operation: Operation, known: readonly string[]): KeyCommand => ({
  arity: -4,
  plan([destination, ...args], name) {
    const { keys, weights, aggregate } = countedKeys(args, name, true, known);
    return planStore("zset", destination, keys, { operation, weights, aggregate });
  },
});

const WEIGHTED = ["WEIGHTS", "AGGREGATE", "WITHSCORES"];

export const COMBINATIONS: Commands = {
  SUNION: ofSets("union"),
  SINTER: ofSets("inter"),
  SDIFF: ofSets("diff"),
  SINTERCARD: counted("inter", false, ["LIMIT"]),
  ZUNION: counted("union", true, WEIGHTED),
  ZINTER: counted("inter", true, WEIGHTED),
  ZDIFF: counted("diff", true, ["WITHSCORES"]),
  ZINTERCARD: counted("inter", true, ["LIMIT"]),
  SUNIONSTORE: storeOfSets("union"),
  SINTERSTORE: storeOfSets("inter"),
  SDIFFSTORE: storeOfSets("diff"),
  ZUNIONSTORE: storeOfSorted("union", ["WEIGHTS", "AGGREGATE"]),
  ZINTERSTORE: storeOfSorted("inter", ["WEIGHTS", "AGGREGATE"]),
  ZDIFFSTORE: storeOfSorted("diff", []),
};
