/**
 * The public types of the calls on sets and maps.
 */

/** The result of `has`: one response for one element, and a list of responses for a list. */
export type HasResult<Elements> = Elements extends string ? boolean : boolean[];

/** A change of a set. No element may be in both lists. */
export interface SetEdit {
  /** The elements to add. */
  readonly add?: readonly string[] | undefined;
  /** The elements to remove. */
  readonly remove?: readonly string[] | undefined;
}

/** A change of the fields of a map. No field may come twice. */
export interface MapEdit {
  /** Fields to set, with any JSON values. */
  readonly set?: Readonly<Record<string, unknown>> | undefined;
  /** Counters, and what to add to each. */
  readonly counters?: Readonly<Record<string, number>> | undefined;
  /** Sets, and the change of each. */
  readonly sets?: Readonly<Record<string, SetEdit>> | undefined;
  /** Maps in this map, and the change of each. */
  readonly maps?: Readonly<Record<string, MapEdit>> | undefined;
  /** Names of fields to remove. */
  readonly remove?: readonly string[] | undefined;
}

/** The fields of a map by name: a counter is a number, a set an array of strings, a map an object. */
export type MapFields = Readonly<Record<string, unknown>>;
