/**
 * Random numbers: every random choice is made here from a source of 32 random
 * bits, so that a seed repeats all choices. Two such sources are here as well.
 */
import { assert } from "./assert.js";

/** A source of uniform 32-bit integers: the port Random, or a generator in a test. */
export interface Random {
  u32(): number;
}

/** A uniform number from 0 (included) to 1 (excluded), with 53 random bits. */
export function fraction(random: Random): number {
  return (random.u32() * 2 ** 21 + (random.u32() >>> 11)) / 2 ** 53;
}

/** A uniform integer from 0 to `bound` - 1. */
export function below(random: Random, bound: number): number {
  assert(Number.isSafeInteger(bound) && bound > 0, "a bound is a positive integer");
  return Math.floor(fraction(random) * bound);
}

/** A uniform whole number from `least` to `most`. */
export function between(random: Random, least: number, most: number): number {
  return least + below(random, most - least + 1);
}

/** Returns true with the probability `chance`, from 0 to 1. */
export function happens(random: Random, chance: number): boolean {
  return fraction(random) < chance;
}

/** One of the items, each with the same chance. */
export function pick<Item>(random: Random, items: readonly Item[]): Item {
  return items[below(random, items.length)] as Item;
}

/** A uniform duration around `baseMs`: 100 with a spread of 0.2 gives 80 to 120. */
export function jitter(random: Random, baseMs: number, spread: number): number {
  return baseMs * (1 - spread + 2 * spread * fraction(random));
}

/** 64 random bits. */
export function u64(random: Random): bigint {
  return (BigInt(random.u32()) << 32n) | BigInt(random.u32());
}

/** A copy in random order (Fisher and Yates). */
export function shuffled<Item>(random: Random, items: readonly Item[]): Item[] {
  const result = [...items];
  for (let last = result.length - 1; last > 0; last--) {
    const other = below(random, last + 1);
    [result[last], result[other]] = [result[other] as Item, result[last] as Item];
  }
  return result;
}

/** The first draws are thrown away, until every bit of the seed has reached every word. */
const WARM_UP_DRAWS = 15;

/**
 * The generator of simulations and tests: sfc32, the small fast counting generator of Chris Doty-Humphrey's PractRand,
 * with 128 bits of state. Not for secrets.
 *
 * `fork` gives every part of a run a stream of its own. A fork depends on the seed and its label only, and not on
 * earlier draws. So when one part draws once more than before, the others still draw the same.
 */
export class SeededRandom implements Random {
  private a: number;
  private b: number;
  private c: number;
  private counter = 1;

  constructor(readonly seed: number | string) {
    this.a = hash32(seed, 1);
    this.b = hash32(seed, 2);
    this.c = hash32(seed, 3);
    for (let draw = 0; draw < WARM_UP_DRAWS; draw++) this.u32();
  }

  u32(): number {
    const sum = (this.a + this.b + this.counter) | 0;
    this.counter = (this.counter + 1) | 0;
    this.a = this.b ^ (this.b >>> 9);
    this.b = (this.c + (this.c << 3)) | 0;
    this.c = (((this.c << 21) | (this.c >>> 11)) + sum) | 0;
    return sum >>> 0;
  }

  /** An independent stream; the same for the same label. */
  fork(label: string): SeededRandom {
    return new SeededRandom(`${this.seed}/${label}`);
  }
}

/** One of several independent 32-bit hashes of a seed: splitmix steps over its characters. */
function hash32(seed: number | string, which: number): number {
  let state = mix(which);
  const text = String(seed);
  for (let index = 0; index < text.length; index++) state = mix(state ^ text.charCodeAt(index));
  return state;
}

/** One step of splitmix32: the golden ratio added, then the bits avalanched. */
function mix(state: number): number {
  let bits = (state + 0x9e3779b9) | 0;
  bits = Math.imul(bits ^ (bits >>> 16), 0x21f0aaad);
  bits = Math.imul(bits ^ (bits >>> 15), 0x735a2d97);
  return bits ^ (bits >>> 15);
}

const GOLDEN_RATIO = 0x9e3779b9;

/**
 * The generator of layouts. All nodes must compute the same layout, so its numbers must never change. It is splitmix32
 * (Steele, Lea and Flood, 2014), which counts from a seed and scrambles the count. Not for secrets.
 */
export class SplitMix32 implements Random {
  constructor(private count: number) {}

  u32(): number {
    this.count = (this.count + GOLDEN_RATIO) | 0;
    let bits = Math.imul(this.count ^ (this.count >>> 16), 0x21f0aaad);
    bits = Math.imul(bits ^ (bits >>> 15), 0x735a2d97);
    return (bits ^ (bits >>> 15)) >>> 0;
  }
}
