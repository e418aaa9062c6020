/**
 * Evaluates conditions. A missing attribute or one of another type is no error: it equals nothing, and has no order.
 */
import { areEqual, compareValues, namesOf } from "../values/compare.js";
import { type AttributeValue, type Item, membersOf, typeOf } from "../values/value.js";
import { valueAt } from "./paths.js";
import type { Condition, Operand, Test } from "./tree.js";

export function holds(condition: Condition, item: Item | undefined): boolean {
  switch (condition.operator) {
    case "AND":
      return condition.parts.every((part) => holds(part, item));
    case "OR":
      return condition.parts.some((part) => holds(part, item));
    case "NOT":
      return !holds(condition.parts[0] as Condition, item);
    default:
      return passes(condition, item ?? {});
  }
}

/** The attributes with which the paths of a condition begin. */
export function attributesIn(node: Condition | Operand): string[] {
  if ("parts" in node) return node.parts.flatMap(attributesIn);
  if ("operands" in node) return node.operands.flatMap(attributesIn);
  return node.kind === "path" ? [node.path[0]] : [];
}

/** Whether a condition depends on more than which attributes exist. */
export function testsValues(condition: Condition): boolean {
  if ("parts" in condition) return condition.parts.some(testsValues);
  return condition.operator !== "attribute_exists" && condition.operator !== "attribute_not_exists";
}

function passes({ operator, operands }: Test, item: Item): boolean {
  const [subject, ...others] = operands.map((operand) => evaluate(operand, item));
  if (subject === undefined) return operator === "attribute_not_exists" || operator === "<>";
  const [other, upper] = others;
  switch (operator) {
    case "attribute_exists":
      return true;
    case "attribute_not_exists":
      return false;
    case "attribute_type":
      return typeOf(subject) === other?.S;
    case "=":
      return areEqual(subject, other);
    case "IN":
      return [...new Set(others)].some((each) => areEqual(subject, each));
    case "<>":
      return !areEqual(subject, other);
    case "<":
      return order(subject, other) < 0;
    case "<=":
      return order(subject, other) <= 0;
    case ">":
      return order(subject, other) > 0;
    case ">=":
      return order(subject, other) >= 0;
    case "BETWEEN":
      return order(subject, other) >= 0 && order(subject, upper) <= 0;
    case "begins_with":
      return other !== undefined && hasPart(subject, other, "startsWith");
    case "contains":
      return other !== undefined && contains(subject, other);
  }
}

/** Values without an order give NaN, with which every comparison is false. */
function order(a: AttributeValue, b: AttributeValue | undefined): number {
  return (b && compareValues(a, b)) ?? Number.NaN;
}

function evaluate(operand: Operand, item: Item): AttributeValue | undefined {
  if (operand.kind === "value") return operand.value;
  if (operand.kind === "path") return valueAt(item, operand.path);
  // `size` is the only function that can be an operand in a condition.
  const measured = evaluate(operand.operands[0] as Operand, item);
  const size = measured && sizeOf(measured);
  return size === undefined ? undefined : { N: String(size) };
}

function sizeOf(value: AttributeValue): number | undefined {
  if (value.B !== undefined) return Buffer.byteLength(value.B, "base64");
  if (value.M !== undefined) return namesOf(value.M).length;
  return (value.S ?? value.L ?? membersOf(value))?.length;
}

function hasPart(whole: AttributeValue, part: AttributeValue, how: "startsWith" | "includes"): boolean {
  if (whole.S !== undefined && part.S !== undefined) return whole.S[how](part.S);
  if (whole.B === undefined || part.B === undefined || part.B.length > whole.B.length) return false;
  const bytesOf = (base64: string): string => Buffer.from(base64, "base64").toString("latin1");
  return bytesOf(whole.B)[how](bytesOf(part.B));
}

function contains(whole: AttributeValue, part: AttributeValue): boolean {
  if (whole.L !== undefined) return whole.L.some((each) => areEqual(each, part));
  if (whole.SS !== undefined) return part.S !== undefined && whole.SS.includes(part.S);
  if (whole.NS !== undefined) return part.N !== undefined && whole.NS.includes(part.N);
  if (whole.BS !== undefined) return part.B !== undefined && whole.BS.includes(part.B);
  return hasPart(whole, part, "includes");
}
