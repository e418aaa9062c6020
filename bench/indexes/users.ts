/** The users that the bench `indexes` stores and finds, and how it measures requests in turns. */
import type { Index } from "../../src/client/client.js";
import { beginTurn } from "../profile/profile.js";
import { perSecond } from "../shared/closed-loop.js";
import { BETWEEN_TURNS, rest } from "../shared/process-usage.js";

export const INDEX = { name: "byScore", fields: ["score"] } as const;
const RANGE = 20;

export interface Rounds {
  readonly rounds: number;
  readonly roundMs: number;
  readonly inFlight: number;
}

/** A value of about 100 bytes. At first, each user's score is the number in its key. */
export function userWith(score: number): { readonly score: number; readonly name: string } {
  return { score, name: "n".repeat(80) };
}

/** Finds users by their scores. Each call resolves to the number of users that it has found. */
export interface Finder {
  equal(score: number): Promise<number>;
  range(from: number, to: number): Promise<number>;
}

export function finderOf(index: Index): Finder {
  return {
    equal: async (score) => (await index.find({ equal: [score] })).items.length,
    range: async (from, to) => (await index.find({ from, to })).items.length,
  };
}

export function anyBelow(count: number): number {
  return Math.floor(Math.random() * count);
}

/** The measured queries by name, among so many keys. A wrong answer fails the bench. */
export const QUERIES: Readonly<Record<string, (finder: Finder, keys: number) => Promise<void>>> = {
  equality: async (finder, keys) => expectFound(await finder.equal(anyBelow(keys)), 1),
  [`a range of ${RANGE}`]: async (finder, keys) => {
    const from = anyBelow(keys - RANGE);
    expectFound(await finder.range(from, from + RANGE), RANGE);
  },
};

function expectFound(found: number, expected: number): void {
  if (found !== expected) throw new Error(`a query found ${found} users, and not ${expected}`);
}

export interface Arm {
  readonly name: string;
  readonly pids: readonly (number | undefined)[];
  request(): Promise<unknown>;
}

export interface Measured {
  /** The requests a second, in each round. */
  readonly rates: number[];
  /** The CPU time of all nodes for one request, or undefined where the system does not tell it. */
  readonly micros: number | undefined;
}

/** Measures the arms in alternating rounds. */
export async function inTurns(arms: readonly Arm[], { rounds, roundMs, inFlight }: Rounds): Promise<Measured[]> {
  const pids = [...new Set(arms.flatMap((arm) => arm.pids))];
  const tallies = arms.map((arm) => ({ arm, rates: [] as number[], micros: 0, requests: 0 }));
  for (let round = 0; round < rounds; round++) {
    for (const tally of round % 2 === 0 ? tallies : tallies.toReversed()) {
      await rest(pids, { ...BETWEEN_TURNS, mostMs: roundMs });
      const endTurn = beginTurn(`${tally.arm.name}, ${inFlight} in flight`, tally.arm.pids);
      let requests = 0;
      const request = () => {
        requests++;
        return tally.arm.request();
      };
      tally.rates.push(await perSecond(request, inFlight, roundMs));
      tally.micros += endTurn(requests) ?? Number.NaN;
      tally.requests += requests;
    }
  }
  return tallies.map(({ rates, micros, requests }) => ({
    rates,
    micros: Number.isNaN(micros) ? undefined : micros / requests,
  }));
}
