/**
 * Lets the compiler refuse a misspelt consistency level, such as `QUOROM`.
 *
 * No plain type can do that, because whatever accepts a `string` from a setting accepts each literal too. So a call
 * infers its levels as a type parameter. A call that is given type arguments infers none, and is checked when it runs.
 */
import type { ConsistencyLevel } from "./closed-sets.js";

/**
 * Intersected with the options of a call, it checks their levels. While no level is inferred yet, it adds nothing, so
 * that a function such as `config.get<T>(name): T` still infers its result from the options.
 */
export type SpeltLevels<Level extends string> = [Level] extends [never] ? unknown : SpeltFields<Level>;

type SpeltFields<Level extends string> = {
  readonly consistency?: Spelt<Level> | SpeltPair<Level>;
  readonly r?: Spelt<Level>;
  readonly w?: Spelt<Level>;
};

/** Without `object`, any string would fit this type, since it needs no field. */
type SpeltPair<Level extends string> = object & { readonly read?: Spelt<Level>; readonly write?: Spelt<Level> };

type Spelt<Level extends string> = IfLevel<Level> | ConsistencyLevel | number | undefined;

/** Keeps a level in any case, a number in a string, and a type that is no literal, whose record needs no field. */
type IfLevel<Level extends string> = Level extends unknown
  ? Record<never, never> extends Record<Level, true>
    ? Level
    : Uppercase<Level> extends ConsistencyLevel | `${number}`
      ? Level
      : never
  : never;
