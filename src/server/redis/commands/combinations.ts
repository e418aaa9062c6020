/**
 * Unions, intersections and differences of sets and sorted sets. Each key is read by itself, and they are combined here.
 */
import { byScore } from "../../../core/crdt/redis-ranking.js";
import { integer, parseDouble, SYNTAX } from "../arguments.js";
import { type Commands, type KeyCommand, onEachKey, READS, type StepWork } from "../command.js";
import { Refusal, type Reply, setOf } from "../reply.js";
import { withScores } from "./sorted-sets.js";

type Operation = "union" | "inter" | "diff";
type Scores = Map<string, number>;
type Aggregate = (a: number, b: number) => number;

/** The functions of the option AGGREGATE. Infinities that cancel out give 0, as in Redis. */
const AGGREGATES: Readonly<Record<string, Aggregate>> = { SUM: (a, b) => a + b || 0, MIN: Math.min, MAX: Math.max };

/** Reads the members and their scores. The members of a plain set count with the score 1. */
const scoresOf =
  (takesSorted: boolean): StepWork =>
  (draft) => [...draft.entries(takesSorted && draft.value?.type !== "set" ? "zset" : "set")];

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

/**
 * Declares a command whose first argument is the number of its keys. If it has the option LIMIT, it answers a count.
 */
const counted = (operation: Operation, takesSorted: boolean, known: readonly string[]): KeyCommand => ({
  arity: -3,
  plan([number, ...words], name) {
    const tooFew = `at least 1 input key is needed for '${name.toLowerCase()}' command`;
    const count = numberOf(number, 1, takesSorted ? tooFew : "numkeys should be greater than 0");
    if (count > words.length)
      throw takesSorted ? SYNTAX : new Refusal("ERR Number of keys can't be greater than number of args");
    const { weights, aggregate, hasScores, limit } = optionsOf(words.slice(count), count, known);
    const join = (read: readonly Reply[]) => {
      const scores = combined(operation, read, weights, aggregate);
      if (known.includes("LIMIT")) return Math.min(scores.size, limit || scores.size);
      const entries = [...scores].sort(byScore);
      return hasScores ? withScores(entries) : entries.map(([member]) => member);
    };
    return { steps: words.slice(0, count).map((key) => ({ key, use: READS, work: scoresOf(takesSorted) })), join };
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
};
