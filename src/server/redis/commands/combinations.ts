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
import { ATOMIC_KEYS_MAX } from "../node-requests.js";
import { Refusal, type Reply, setOf } from "../reply.js";
import { withScores } from "./sorted-sets.js";

type Operation = "union" | "inter" | "diff";
type Scores = Map<string, number>;
type Aggregate = (a: number, b: number) => number;

/** The functions of the option AGGREGATE. Infinities that cancel out give 0, as in Redis. */
const AGGREGATES: Readonly<Record<string, Aggregate>> = { SUM: (a, b) => a + b || 0, MIN: Math.min, MAX: Math.max };

/** Reads the members and their scores. The members of a plain set count with the score 1. */
const scoresOf =
  (takesSorted: boolean) =>
  (draft: Draft): Reply => [...draft.entries(takesSorted && draft.value?.type !== "set" ? "zset" : "set")];

function combined(
  operation: Operation,
  read: readonly Reply[],
  weights: readonly number[],
  aggregate: Aggregate,
): Scores {
  const all = (read as readonly [string, string][][]).map(
    (entries, index): Scores =>
      new Map(entries.map(([name, text]) => [name, Number(text || 1) * (weights[index] ?? 1) || 0])),
  );
  return all.reduce((left, right) => {
    if (operation === "inter") for (const name of left.keys()) if (!right.has(name)) left.delete(name);
    for (const [name, score] of right) {
      const known = left.get(name);
      if (operation === "diff") left.delete(name);
      else if (known !== undefined || operation === "union")
        left.set(name, known === undefined ? score : aggregate(known, score));
    }
    return left;
  });
}

const ofSets = (operation: Operation) =>
  onEachKey(READS, scoresOf(false), (read) => setOf([...combined(operation, read, [], Math.min).keys()]));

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
  plan(args, name) {
    const { keys, weights, aggregate, hasScores, limit } = countedKeys(args, name, takesSorted, known);
    const join = (read: readonly Reply[]) => {
      const scores = combined(operation, read, weights, aggregate);
      if (known.includes("LIMIT")) return Math.min(scores.size, limit || scores.size);
      const entries = [...scores].sort(byScore);
      return hasScores ? withScores(entries) : entries.map(([member]) => member);
    };
    return { steps: keys.map((key) => ({ key, use: READS, work: scoresOf(takesSorted) })), join };
  },
});

/** Plans a command that stores the combination of `keys` in `destination`, and replies with its size. */
function planStore(
  type: "set" | "zset",
  destination: string,
  keys: readonly string[],
  combine: (read: readonly Reply[]) => Scores,
): Plan {
  if (keys.length > ATOMIC_KEYS_MAX) throw TOO_LARGE;
  const sources: Draft[] = [];
  const opens = keys.map((key, index): CommandStep => {
    const work: StepWork = (draft) => {
      sources[index] = draft;
      return 0;
    };
    return { key, use: { ...READS, needs: "agreement" }, work };
  });
  const store: StepWork = (draft) => {
    const entries = new Map<string, string>();
    for (const [member, score] of combine(sources.map(scoresOf(type === "zset")))) {
      entries.set(member, type === "set" ? "" : scoreText(score));
    }
    draft.overwrite({ type, entries, expiresAtMs: undefined });
    return entries.size;
  };
  const steps = [...opens, { key: destination, use: DECIDES, work: store }];
  return { steps, isAtomic: true, join: (replies) => replies.at(-1) as Reply };
}

const storeOfSets = (operation: Operation): KeyCommand => ({
  arity: -3,
  plan: ([destination, ...keys]) =>
    planStore("set", destination, keys, (read) => combined(operation, read, [], Math.min)),
});

const storeOfSorted = (operation: Operation, known: readonly string[]): KeyCommand => ({
  arity: -4,
  plan([destination, ...args], name) {
    const { keys, weights, aggregate } = countedKeys(args, name, true, known);
    return planStore("zset", destination, keys, (read) => combined(operation, read, weights, aggregate));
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
