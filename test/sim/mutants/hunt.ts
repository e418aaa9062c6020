/**
 * Looks for a seed that kills a mutant, that is, whose simulation or walk fails.
 *
 * The seed must pass without the defect, because otherwise the failure has another cause. The recorded seed is tried
 * first, then the others, small runs before large ones.
 */

import { drawScript } from "../../../src/sim/script/draw.js";
import type { Script } from "../../../src/sim/script/script.js";
import { SOUND_BUILD, withBuild } from "./build.js";
import type { Mutant } from "./mutant.js";
import { SeedRunner } from "./seed-runner.js";
import type { Trial } from "./seed-worker.js";

/** A hunt takes the smallest scripts of so many seeds. */
const SCRIPTS = 500;
/**
 * A mutant that survives so many seeds has survived. Each number takes about a minute. A mutant that usually needs more
 * than a tenth of it should name a test.
 */
const TRIES_MAX = { simulation: 100, transactions: 300, agreement: 3000 };
/** Such errors come from an edit that no longer fits the code around it, and say nothing about the checkers. */
const MISFIT = /\b(ReferenceError|TypeError|SyntaxError)\b/;

export interface Kill {
  readonly seed: number;
  /** The checker's message, without details (`checkerOf`). */
  readonly by: string;
}

/** The build without defects. */
export class SoundBuild {
  private readonly runner = new SeedRunner(SOUND_BUILD);
  private readonly failures = new Map<string, Promise<string | undefined>>();
  private last: Promise<unknown> = Promise.resolve();

  /** Why a seed fails without a defect; undefined if it passes, as it should. */
  failureOf(trial: Trial): Promise<string | undefined> {
    const name = `${trial.walk}/${trial.seed}`;
    const known = this.failures.get(name);
    if (known !== undefined) return known;
    const failure = this.last.then(() => this.runner.failureOf(trial));
    this.failures.set(name, failure);
    this.last = failure;
    return failure;
  }

  close(): Promise<void> {
    return this.runner.close();
  }
}

interface HuntOptions {
  /** The recorded seed. */
  readonly known: number | undefined;
  readonly triesMax?: number | undefined;
}

interface HuntResult {
  /** The first seed that kills the mutant; undefined if it survives. */
  readonly kill: Kill | undefined;
  readonly tries: number;
}

/** Throws if a seed fails for another reason than the mutant's defect. */
export function hunt(mutant: Mutant, sound: SoundBuild, options: HuntOptions): Promise<HuntResult> {
  const { walk } = mutant;
  const { known, triesMax = TRIES_MAX[walk ?? "simulation"] } = options;
  return withBuild(mutant, async (folder) => {
    const runner = new SeedRunner(folder);
    let tries = 0;
    try {
      for (const seed of seedsFor(mutant, known, triesMax)) {
        tries++;
        const failure = await runner.failureOf({ seed, walk });
        if (failure === undefined) continue;
        const without = await sound.failureOf({ seed, walk });
        if (without !== undefined) throw new Error(`seed ${seed} fails without a defect too: ${without}`);
        if (MISFIT.test(failure)) throw new Error(`the edits do not fit the code, in seed ${seed}: ${failure}`);
        return { kill: { seed, by: checkerOf(failure) }, tries };
      }
      return { kill: undefined, tries };
    } finally {
      await runner.close();
    }
  });
}

function* seedsFor(mutant: Mutant, known: number | undefined, count: number): Iterable<number> {
  const { walk, firstSeed = 1, needs = () => true } = mutant;
  if (known !== undefined) yield known;
  const seeds =
    walk === undefined ? scriptsFrom(firstSeed).flatMap((script) => (needs(script) ? script.seed : [])) : upTo(count);
  yield* seeds.filter((seed) => seed !== known).slice(0, known === undefined ? count : count - 1);
}

function upTo(last: number): number[] {
  return Array.from({ length: last }, (_, index) => index + 1);
}

const drawn = new Map<number, readonly Script[]>();

/** Small scripts come first: they kill as well, and take less time. */
function scriptsFrom(firstSeed: number): readonly Script[] {
  return drawn.getOrInsertComputed(firstSeed, () =>
    Array.from({ length: SCRIPTS }, (_, index) => drawScript(firstSeed + index)).sort((a, b) => sizeOf(a) - sizeOf(b)),
  );
}

function sizeOf({ steps, shape }: Script): number {
  return steps.length * shape.nodes;
}

/** The first line of a failure, without the operations, nodes, records and stamps of that run. */
export function checkerOf(failure: string): string {
  const [line = ""] = failure.split("\n");
  return line
    .replace(/^.*? at n\d+: /, "")
    .replace(/(, \d+ ms after all faults| \(.*)$/, "")
    .replace(/: value .*$/, "")
    .replace(/\brow [0-9a-f]{8,}/g, "a row")
    .replace(/\bn\d+(, n\d+)*/g, (nodes) => (nodes.includes(",") ? "its owners" : "a node"))
    .replace(/\b[0-9a-f]{12,}\b/g, "x")
    .replace(/\b\d+\b/g, "n")
    .replace(/ n(,n)+/, "")
    .slice(0, TEXT_MAX);
}

const TEXT_MAX = 80;
