/**
 * The public types of the calls on sets and maps.
 */
import type { ChangeOptions } from "./options.js";

/** Options of a change of a set or a map. */
export interface EditOptions<Return = "minimal" | "representation"> extends ChangeOptions {
  /**
   * With `minimal`, the result has a `context` but no `value`. That saves most of the work if the set or map is large.
   * Default: `representation`.
   */
  readonly return?: Return | undefined;
}

/** The options of a change whose result has the new value. */
export type WithValue = EditOptions<"representation">;

/** The result of `has`: one answer for one element, and a list of answers for a list. */
export type HasResult<Elements> = Elements extends string ? boolean : boolean[];
