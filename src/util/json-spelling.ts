/**
 * The two kinds of members that are written in another way than `JSON.stringify` does.
 *
 *     a number beyond the safe range   1e+18, because 1000000000000000000 is read as a BigInt
 *     a Temporal.Instant               with three or nine digits of a second, because "…:00Z" sorts after "…:00.5Z"
 */
import type { DigitsOf } from "./big-integers.js";

interface Instant {
  readonly epochNanoseconds: bigint;
  toString(options: { readonly fractionalSecondDigits: 3 | 9 }): string;
}

/** The text of a `Temporal.Instant`, also one of a polyfill or another realm. It is undefined for any other value. */
export function instantTextOf(value: unknown): string | undefined {
  if (typeof value !== "object" || value === null) return undefined;
  if (Reflect.get(value, Symbol.toStringTag) !== "Temporal.Instant") return undefined;
  const instant = value as Instant;
  return instant.toString({ fractionalSecondDigits: instant.epochNanoseconds % 1_000_000n === 0n ? 3 : 9 });
}

/** Without `useBigInt`, numbers keep the spelling of `JSON.stringify`. */
export function spellingOf(useBigInt: boolean): DigitsOf {
  return (holder, name, member) => {
    if (typeof member === "string") {
      const text = member.endsWith("Z") ? instantTextOf(Reflect.get(holder, name)) : undefined;
      return text && `"${text}"`;
    }
    const number = member instanceof Number ? Number(member) : member;
    const isUnsafe = Number.isInteger(number) && !Number.isSafeInteger(number);
    return useBigInt && isUnsafe ? (number as number).toExponential() : undefined;
  };
}
