/**
 * The trees into which expressions and legacy parameters are read. They hold names and values in place of placeholders.
 */
import type { AttributeValue } from "../values/value.js";

/** A name leads into a map, and a number into a list. */
export type PathStep = string | number;
export type Path = readonly [string, ...PathStep[]];

/** Paths that share their first steps. No path is the start of another, and the steps of one node have one type. */
export type PathTree<Leaf> = Map<PathStep, PathTree<Leaf> | Leaf>;

/** The parser has checked the name of a call, and the number of its operands. `+` and `-` are calls too. */
export interface FunctionCall {
  readonly kind: "call";
  readonly name: string;
  readonly operands: readonly Operand[];
}

export type Operand =
  | { readonly kind: "path"; readonly path: Path }
  | { readonly kind: "value"; readonly value: AttributeValue }
  | FunctionCall;

export type Comparator = "=" | "<>" | "<" | "<=" | ">" | ">=";
type Predicate = "attribute_exists" | "attribute_not_exists" | "attribute_type" | "begins_with" | "contains";

export interface Test {
  readonly operator: Comparator | Predicate | "BETWEEN" | "IN";
  readonly operands: readonly Operand[];
}

/** `NOT` has one part. */
export type Condition = Test | { readonly operator: "AND" | "OR" | "NOT"; readonly parts: readonly Condition[] };

export type Action =
  | { readonly kind: "SET"; readonly operand: Operand }
  | { readonly kind: "REMOVE" }
  | { readonly kind: "ADD" | "DELETE"; readonly value: AttributeValue };

export interface Update {
  readonly actions: PathTree<Action>;
  /** Whether it was given as `AttributeUpdates`. */
  readonly isLegacy: boolean;
}
