/**
 * Turns the key condition of a Query into a range of the keys of a table or an index.
 */
import { type DynamoError, invalid, invalidParameter } from "../errors.js";
import type { KeyAttribute } from "../tables/table.js";
import type { AttributeValue } from "../values/value.js";
import type { Condition, Test } from "./tree.js";

type OneBound = "=" | "<" | "<=" | ">" | ">=" | "begins_with";

export type SortCondition =
  | { readonly operator: OneBound; readonly value: AttributeValue }
  | { readonly operator: "BETWEEN"; readonly value: AttributeValue; readonly upper: AttributeValue };

export interface KeyRange {
  readonly partition: AttributeValue[];
  /** The conditions on the first sort attributes, in their order. All but the last are equalities. */
  readonly sort: SortCondition[];
}

/** What each comparator becomes when its operands change places. */
const MIRRORED: Partial<Record<string, OneBound>> = { "=": "=", "<": ">", "<=": ">=", ">": "<", ">=": "<=" };

export function isKeyTest(condition: Condition): condition is Test {
  const { operator } = condition;
  return operator in MIRRORED || operator === "BETWEEN" || operator === "begins_with";
}

export function keyRangeOf(
  condition: Condition,
  partition: readonly KeyAttribute[],
  sort: readonly KeyAttribute[],
): KeyRange {
  const byName = new Map<string, SortCondition>();
  for (const [name, each] of testsOf(condition).map(keyTestOf)) {
    if (byName.has(name)) throw invalid("KeyConditionExpressions must only contain one condition per key");
    byName.set(name, each);
  }
  if (byName.size > 2 && partition.length + sort.length <= 2) throw invalid("Conditions can be of length 1 or 2 only");
  const used = [...partition, ...sort].slice(0, Math.max(partition.length, byName.size));
  const conditions = used.map((attribute, index) => {
    const found = byName.get(attribute.name);
    if (found === undefined) throw invalid(`Query condition missed key schema element: ${attribute.name}`);
    checkBound(attribute, found.value);
    if (found.operator === "BETWEEN") checkBound(attribute, found.upper);
    if (found.operator !== "=" && (index < partition.length || index < used.length - 1)) throw unsupported();
    return found;
  });
  if (conditions.length < byName.size) throw unsupported();
  return {
    partition: conditions.slice(0, partition.length).map(({ value }) => value),
    sort: conditions.slice(partition.length),
  };
}

function testsOf(condition: Condition): Test[] {
  if (condition.operator === "AND") return condition.parts.flatMap(testsOf);
  if (isKeyTest(condition)) return [condition];
  throw invalid(`Invalid operator used in KeyConditionExpression: ${condition.operator}`);
}

function keyTestOf({ operator, operands }: Test): [string, SortCondition] {
  const refusal = (why: string): DynamoError => invalid(`Invalid condition in KeyConditionExpression: ${why}`);
  if (operands.some(({ kind }) => kind === "call"))
    throw invalid("KeyConditionExpressions cannot contain nested operations");
  const [key, another] = operands.filter((operand) => operand.kind === "path");
  if (key === undefined) throw refusal("No key attribute specified");
  if (another !== undefined) throw refusal("Multiple attribute names used in one condition");
  if (key.path.length > 1) throw invalid("KeyConditionExpressions cannot have conditions on nested attributes");
  const meant = key === operands[0] ? (operator as SortCondition["operator"]) : MIRRORED[operator];
  if (meant === undefined) throw refusal(`${operator} operator must have the key attribute as its first operand`);
  const values = operands.filter((operand) => operand.kind === "value").map((operand) => operand.value);
  const [value, upper] = values as [AttributeValue, AttributeValue];
  return [key.path[0], meant === "BETWEEN" ? { operator: meant, value, upper } : { operator: meant, value }];
}

function checkBound({ name, type }: KeyAttribute, value: AttributeValue): void {
  if (value[type] === undefined) throw invalidParameter("Condition parameter type does not match schema type");
  if (value[type] !== "") return;
  throw invalid(
    "One or more parameter values are not valid. The AttributeValue for a key attribute cannot contain an empty " +
      `${type === "S" ? "string" : "binary"} value. Key: ${name}`,
  );
}

function unsupported(): DynamoError {
  return invalid("Query key condition not supported");
}
