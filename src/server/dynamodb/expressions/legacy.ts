/**
 * The parameters that are older than expressions, translated into the same trees. Their names are never paths.
 */
import { type DynamoError, excerpt, invalid, invalidParameter } from "../errors.js";
import { attributeValue, flag, list, map, oneOf, required, structure, type TypeOf, text } from "../shapes.js";
import { checkName } from "../values/check.js";
import { compareValues } from "../values/compare.js";
import { type AttributeValue, membersOf, typeOf, VALUE_TYPES, type ValueType } from "../values/value.js";
import { isKeyTest } from "./key-condition.js";
import type { Projection } from "./projection.js";
import { EXPRESSION_BYTES_MAX } from "./reader.js";
import type { Action, Condition, Operand, PathTree, Test, Update } from "./tree.js";

interface Comparison {
  readonly operator: Test["operator"];
  readonly count: number | "some";
  readonly types: readonly ValueType[];
}

const ORDERED: readonly ValueType[] = ["S", "N", "B"];
const SCALARS: readonly ValueType[] = [...ORDERED, "BOOL", "NULL"];
const COMPARISONS = {
  IN: { operator: "IN", count: "some", types: ORDERED },
  NULL: { operator: "attribute_not_exists", count: 0, types: [] },
  BETWEEN: { operator: "BETWEEN", count: 2, types: ORDERED },
  LT: { operator: "<", count: 1, types: ORDERED },
  NOT_CONTAINS: { operator: "contains", count: 1, types: SCALARS },
  EQ: { operator: "=", count: 1, types: VALUE_TYPES },
  GT: { operator: ">", count: 1, types: ORDERED },
  NOT_NULL: { operator: "attribute_exists", count: 0, types: [] },
  NE: { operator: "<>", count: 1, types: VALUE_TYPES },
  LE: { operator: "<=", count: 1, types: ORDERED },
  BEGINS_WITH: { operator: "begins_with", count: 1, types: ["S", "B"] },
  GE: { operator: ">=", count: 1, types: ORDERED },
  CONTAINS: { operator: "contains", count: 1, types: SCALARS },
} satisfies Record<string, Comparison>;
type ComparisonName = keyof typeof COMPARISONS;

/** A Scan evaluates these names and values for each item. The bound admits more than any expression can hold. */
const TERMS_MAX = EXPRESSION_BYTES_MAX;

const comparisonName = oneOf(...(Object.keys(COMPARISONS) as ComparisonName[]));
const valueList = list(attributeValue, { max: TERMS_MAX });
const expectation = structure({
  Value: attributeValue,
  Exists: flag,
  ComparisonOperator: comparisonName,
  AttributeValueList: valueList,
});
const attributeUpdate = structure({ Value: attributeValue, Action: oneOf("ADD", "DELETE", "PUT") });

export const EXPECTED = map(expectation, { max: TERMS_MAX });
export const CONDITIONS = map(
  structure({ AttributeValueList: valueList, ComparisonOperator: required(comparisonName) }),
  { max: TERMS_MAX },
);
export const ATTRIBUTE_UPDATES = map(attributeUpdate);
export const ATTRIBUTES_TO_GET = list(text(), { min: 1, max: TERMS_MAX });

/** Translates `Expected`, `QueryFilter` or `ScanFilter`. */
export function legacyCondition(given: TypeOf<typeof EXPECTED>, operator: "AND" | "OR" = "AND"): Condition | undefined {
  const parts = conditionsOf(given);
  return parts.length === 0 ? undefined : { operator, parts };
}

export function legacyKeyCondition(given: TypeOf<typeof CONDITIONS>): Condition {
  const parts = conditionsOf(given);
  if (!parts.every(isKeyTest)) throw invalid("Attempted conditional constraint is not an indexable operation");
  return { operator: "AND", parts };
}

function conditionsOf(given: TypeOf<typeof EXPECTED>): Condition[] {
  const entries = Object.entries(given);
  const values = entries.reduce((sum, [, each]) => sum + (each.AttributeValueList?.length ?? 0), 0);
  if (values > TERMS_MAX) throw invalidParameter(`The conditions have ${values} values, and may have ${TERMS_MAX}`);
  return entries.map(([name, each]) => conditionOn(name, each));
}

function conditionOn(name: string, given: TypeOf<typeof expectation>): Condition {
  const { Value, Exists, ComparisonOperator, AttributeValueList } = given;
  const refusal = (why: string): DynamoError => invalidParameter(`${why} for Attribute: ${excerpt(name)}`);
  checkName(name);
  if (Value && AttributeValueList) throw refusal("Value and AttributeValueList cannot be used together");
  if (ComparisonOperator !== undefined) {
    if (Exists !== undefined) throw refusal("Exists and ComparisonOperator cannot be used together");
    return comparisonOf(name, ComparisonOperator, Value ? [Value] : (AttributeValueList ?? []));
  }
  if (AttributeValueList) throw refusal("AttributeValueList can only be used with a ComparisonOperator");
  if (Exists === false) {
    if (Value) throw refusal("Value cannot be used when Exists is false");
    return comparisonOf(name, "NULL", []);
  }
  if (!Value) throw refusal(`Value must be provided when Exists is ${Exists ?? null}`);
  return comparisonOf(name, "EQ", [Value]);
}

function comparisonOf(name: string, comparison: ComparisonName, values: readonly AttributeValue[]): Condition {
  const { operator, count, types }: Comparison = COMPARISONS[comparison];
  if (count === "some" ? values.length === 0 : values.length !== count) {
    throw invalidParameter(`Invalid number of argument(s) for the ${comparison} ComparisonOperator`);
  }
  const [type, otherType] = new Set(values.map(typeOf));
  if (otherType !== undefined) throw invalidParameter("AttributeValues inside AttributeValueList must be of same type");
  if (type !== undefined && !types.includes(type)) {
    throw invalidParameter(`ComparisonOperator ${comparison} is not valid for ${type} AttributeValue type`);
  }
  const [lower, upper] = values;
  if (comparison === "BETWEEN" && lower && upper && (compareValues(lower, upper) ?? 0) > 0) {
    throw invalid("The BETWEEN condition was provided a range where the lower bound is greater than the upper bound");
  }
  const constants = values.map((value): Operand => ({ kind: "value", value }));
  const test: Test = { operator, operands: [{ kind: "path", path: [name] }, ...constants] };
  if (comparison !== "NOT_CONTAINS") return test;
  // Unlike `NOT contains(...)`, this comparison needs an attribute in which to look.
  return { operator: "AND", parts: [comparisonOf(name, "NOT_NULL", []), { operator: "NOT", parts: [test] }] };
}

export function legacyUpdate(given: TypeOf<typeof ATTRIBUTE_UPDATES>): Update {
  const actions: PathTree<Action> = new Map();
  for (const [name, each] of Object.entries(given)) {
    checkName(name);
    actions.set(name, actionOf(each));
  }
  return { actions, isLegacy: true };
}

function actionOf({ Action: kind = "PUT", Value: value }: TypeOf<typeof attributeUpdate>): Action {
  if (value === undefined) {
    if (kind === "DELETE") return { kind: "REMOVE" };
    throw invalidParameter("Only DELETE action is allowed when no attribute value is specified");
  }
  if (kind === "PUT") return { kind: "SET", operand: { kind: "value", value } };
  const type = typeOf(value);
  if (membersOf(value) !== undefined || (kind === "ADD" && (type === "N" || type === "L"))) return { kind, value };
  throw invalidParameter(`${kind} action ${kind === "ADD" ? "" : "with value "}is not supported for the type ${type}`);
}

export function legacyProjection(names: readonly string[]): Projection {
  const projection: Projection = new Map();
  for (const name of names) {
    checkName(name);
    if (projection.has(name)) throw invalidParameter(`Duplicate value in attribute name: ${excerpt(name)}`);
    projection.set(name, true);
  }
  return projection;
}
