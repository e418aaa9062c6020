/**
 * The arguments of commands: numbers, times and options, as Redis reads them. A wrong one throws Redis' own refusal.
 */
import { EXPIRY_MS_MAX, isInt64 } from "../../core/crdt/redis/redis-value.js";
import { Refusal } from "./reply.js";

export const SYNTAX: Refusal = new Refusal("ERR syntax error");
export const NOT_AN_INTEGER: Refusal = new Refusal("ERR value is not an integer or out of range");

export function wrongCount(command: string): Refusal {
  return new Refusal(`ERR wrong number of arguments for '${command.toLowerCase()}' command`);
}

export function int64(text: string): string {
  if (!isInt64(text)) throw NOT_AN_INTEGER;
  return text;
}

/**
 * Parses an integer of 64 bits. Beyond 2^53 it returns the nearest double: no index, count or time that is accepted is
 * so large.
 */
export function integer(text: string): number {
  return Number(int64(text));
}

/** Parses a double as Redis does, or returns undefined if the text is not one. */
export function parseDouble(text: string): number | undefined {
  if (/^[+-]?inf(inity)?$/i.test(text)) return text.startsWith("-") ? -Infinity : Infinity;
  const isDecimal = /^[+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+)(e[+-]?[0-9]+)?$/i.test(text);
  return isDecimal && Number.isFinite(Number(text)) ? Number(text) : undefined;
}

export type Pairs = [string, string][];

/** Groups words into pairs. Throws `odd` if the last word has no partner. */
export function pairs(words: readonly string[], odd: Refusal): Pairs {
  if (words.length % 2 !== 0) throw odd;
  return Array.from({ length: words.length / 2 }, (_, index) => words.slice(2 * index, 2 * index + 2) as Pairs[0]);
}

/** The options that were given, in upper case, with their arguments. `known` has the number of arguments of each. */
export function options<Name extends string>(
  words: readonly string[],
  known: Readonly<Record<Name, number>>,
): Partial<Record<Name, readonly [string, string]>> {
  const given: Partial<Record<Name, readonly [string, string]>> = {};
  for (let index = 0; index < words.length;) {
    const name = (words[index++] as string).toUpperCase() as Name;
    if (!Object.hasOwn(known, name) || index + known[name] > words.length) throw SYNTAX;
    given[name] = words.slice(index, index + known[name]) as [string, string];
    index += known[name];
  }
  return given;
}

/** The one of these options that was given, if any. */
export function oneOf<Name extends string>(
  given: Partial<Record<NoInfer<Name>, unknown>>,
  ...names: Name[]
): Name | undefined {
  const [first, second] = names.filter((name) => given[name] !== undefined);
  if (second !== undefined) throw SYNTAX;
  return first;
}

/** The options that give an expiry: in seconds or milliseconds, and from now or since 1970. */
export const TIME_UNITS = ["EX", "PX", "EXAT", "PXAT"] as const;
export type TimeUnit = (typeof TIME_UNITS)[number];

/** An expiry in milliseconds since 1970, as a function of the time at which its command runs. */
export function expiry(command: string, unit: TimeUnit, text: string, least = 1): (nowMs: number) => number {
  const amount = integer(text);
  const unitMs = unit.startsWith("E") ? 1000 : 1;
  const amountMs = amount * unitMs;
  const invalid = new Refusal(`ERR invalid expire time in '${command.toLowerCase()}' command`);
  if (amount < least || (amountMs !== amount && amountMs <= -(2 ** 63))) throw invalid;
  return (nowMs) => {
    const fromMs = unit.endsWith("AT") ? 0 : nowMs;
    const atMs = amountMs + fromMs;
    // Redis refuses only a time that does not fit into 64 bits.
    if (atMs > EXPIRY_MS_MAX && !isInt64(String(BigInt(text) * BigInt(unitMs) + BigInt(fromMs)))) throw invalid;
    return Math.min(Math.max(0, atMs), EXPIRY_MS_MAX);
  };
}
