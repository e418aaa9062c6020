/** The options that choose a part of a comparison: its rows, its stores, and the number and length of its rounds. */
import { Missing } from "../other-stores/store.js";
import { wholeNumber } from "../size/options.js";

export interface Choice {
  readonly rows?: readonly string[] | undefined;
  readonly stores?: readonly string[] | undefined;
  readonly rounds?: number | undefined;
  readonly seconds?: number | undefined;
}

/** Shorter rounds measure whether a collection or a compilation happens to fall into them. */
export const ROUND_SECONDS_MIN = 5;
export const ROUNDS = 3;
const NO_STORE = "none";

/** The benches that take these options. */
export const COMPARISONS: readonly string[] = [
  "release",
  "peers",
  "calls",
  "costs",
  "size",
  "agreed",
  "transactions",
  "chores",
  "neighbours",
  "large-reads",
  "limping",
];

/** For `parseArgs`. */
export const CHOICE_FLAGS = {
  rows: { type: "string" },
  stores: { type: "string" },
  rounds: { type: "string" },
  seconds: { type: "string" },
} as const;

export const CHOICE_HELP: string = `${COMPARISONS.join(", ")} also take:
  --rows A,B    only these rows, such as read-one/16, or read-one for all of that kind; an unknown name lists them
  --stores A,B  what runs beside this build: release (the last one), cassandra, redis, etcd, or ${NO_STORE}
  --rounds N    the number of rounds (${ROUNDS})
  --seconds N   the length of a round (${ROUND_SECONDS_MIN}, which is also the least)`;

/** An option asks for something that the bench does not have. */
export class BadChoice extends Error {
  override readonly name = "BadChoice";
}

/** Throws a TypeError, as `parseArgs` does. */
export function choiceOf({ rows, stores, rounds, seconds }: { [Name in keyof Choice]?: string }): Choice {
  return {
    rows: rows?.toLowerCase().split(","),
    stores: stores?.toLowerCase().split(","),
    rounds: wholeNumber("rounds", rounds, 1, 1000),
    seconds: wholeNumber("seconds", seconds, ROUND_SECONDS_MIN, 3600),
  };
}

export function chosenRows<Row extends { readonly name: string }>(all: readonly Row[], { rows }: Choice = {}): Row[] {
  const isMeant = ({ name }: Row, word: string) => name === word || name.startsWith(`${word}/`);
  const unknown = rows?.find((word) => !all.some((row) => isMeant(row, word)));
  if (unknown !== undefined) {
    const names = all.map(({ name }) => name).join(", ");
    throw new BadChoice(`--rows: there is no row ${JSON.stringify(unknown)}; the rows are ${names}`);
  }
  return all.filter((row) => rows?.some((word) => isMeant(row, word)) ?? true);
}

/** The stores that run beside this build. */
export class ChosenStores {
  /** A note for each store that was left out. */
  readonly notes: string[] = [];
  private readonly chosen: readonly string[];
  private readonly areNamed: boolean;

  /** `possible` are the stores that have one of the chosen rows. Of them, the `usual` ones run without `--stores`. */
  constructor(possible: readonly string[], usual: readonly string[], { stores }: Choice = {}) {
    const words = [...new Set(possible), NO_STORE];
    const unknown = stores?.find((word) => !words.includes(word));
    if (unknown !== undefined) {
      const remedy = `choose among ${words.join(", ")}`;
      throw new BadChoice(`--stores: ${JSON.stringify(unknown)} cannot run with these rows and options; ${remedy}`);
    }
    this.chosen = stores ?? usual.filter((word) => possible.includes(word));
    this.areNamed = stores !== undefined;
  }

  /** Starts a store if it is chosen. One that is missing here is left out, unless `--stores` has asked for it. */
  async start<Store>(word: string, start: () => Promise<Store>): Promise<Store | undefined> {
    if (!this.chosen.includes(word)) return undefined;
    try {
      return await start();
    } catch (error) {
      if (!(error instanceof Missing)) throw error;
      if (this.areNamed) throw new Missing(`${word}: ${error.message}`);
      this.notes.push(`Without ${word}: ${error.message}`);
      return undefined;
    }
  }
}

/** The command that runs a bench again with these options. */
export function commandOf(bench: string, options: object = {}): string {
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  const flags = given.map(([name, value]) => (value === true ? ` --${name}` : ` --${name} ${value}`));
  return `npm run bench -- ${bench}${flags.join("")}`;
}
