/**
 * Parses conditions, filters and key conditions.
 *
 *     condition = all { OR all }
 *     all       = factor { AND factor }
 *     factor    = NOT factor | "(" condition ")" | call | operand relation
 *     relation  = comparator operand | BETWEEN operand AND operand | IN "(" operand { "," operand } ")"
 */
import { excerpt } from "../errors.js";
import { compareValues } from "../values/compare.js";
import { type AttributeValue, typeOf, VALUE_TYPES, type ValueType } from "../values/value.js";
import { checkType, parseCall, parseOperand } from "./parse-operand.js";
import { showPath } from "./paths.js";
import type { Reader } from "./reader.js";
import type { Condition, Operand, Path, Test } from "./tree.js";

const IN_OPERANDS_MAX = 100;
const ORDERINGS: readonly Test["operator"][] = ["<", "<=", ">", ">=", "BETWEEN"];
const RELATIONS: readonly Test["operator"][] = ["=", "<>", "IN", ...ORDERINGS];

export function parseCondition(reader: Reader): Condition {
  return parseChain(reader, "OR", () => parseChain(reader, "AND", () => parseFactor(reader)));
}

function parseChain(reader: Reader, operator: "AND" | "OR", parsePart: () => Condition): Condition {
  const parts = [parsePart()];
  while (reader.accept(operator)) {
    reader.countOperator();
    parts.push(parsePart());
  }
  return parts.length === 1 ? (parts[0] as Condition) : { operator, parts };
}

function parseFactor(reader: Reader): Condition {
  if (reader.accept("NOT")) {
    reader.countOperator();
    return { operator: "NOT", parts: [parseFactor(reader)] };
  }
  // Parentheses belong to an operand if a relation follows them, as in `size(a) > :b`.
  const endsFactor = (ahead: number): boolean =>
    reader.peek(ahead) === "(" && !RELATIONS.includes(reader.peekBehind(ahead).toUpperCase() as Test["operator"]);
  if (endsFactor(0)) return reader.group(() => parseCondition(reader));
  const test = reader.peek() !== "(" && endsFactor(1) ? parsePredicate(reader) : parseRelation(reader);
  const [first, ...others] = test.operands;
  if (first?.kind === "path" && others.some((other) => isPath(other, first.path))) {
    reader.complain(
      "The first operand must be distinct from the remaining operands for this operator or function; " +
        `operator: ${test.operator}, first operand: ${showPath(first.path)}`,
    );
  }
  return test;
}

function isPath(operand: Operand, path: Path): boolean {
  return (
    operand.kind === "path" &&
    operand.path.length === path.length &&
    path.every((step, at) => step === operand.path[at])
  );
}

function parsePredicate(reader: Reader): Test {
  const { name, operands } = parseCall(reader, "test");
  const type = name === "attribute_type" && operands[1]?.kind === "value" ? operands[1].value.S : undefined;
  if (type !== undefined && !VALUE_TYPES.includes(type as ValueType)) {
    reader.complain(
      `Invalid attribute type name found; type: ${excerpt(type)}, valid types: { ${VALUE_TYPES.join(",")} }`,
    );
  }
  return { operator: name as Test["operator"], operands };
}

function parseRelation(reader: Reader): Test {
  const next = (): Operand => parseOperand(reader, "operand");
  const subject = next();
  const operator = reader.expect(...RELATIONS);
  reader.countOperator();
  const others = operator === "IN" ? reader.list(next) : [next()];
  if (others.length > IN_OPERANDS_MAX) {
    reader.complain(`The IN operator is provided with too many operands; number of operands: ${others.length}`);
  }
  if (operator === "BETWEEN") {
    reader.expect("AND");
    others.push(next());
  }
  const operands = [subject, ...others];
  if (ORDERINGS.includes(operator)) {
    for (const operand of operands) checkType(reader, operator, operand, ["S", "N", "B"]);
    const [lower, upper] = others;
    if (lower?.kind === "value" && upper?.kind === "value") checkBounds(reader, lower.value, upper.value);
  }
  return { operator, operands };
}

function checkBounds(reader: Reader, lower: AttributeValue, upper: AttributeValue): void {
  const order = compareValues(lower, upper);
  if (order !== undefined && order <= 0) return;
  const show = (value: AttributeValue): string =>
    `AttributeValue: {${typeOf(value)}:${excerpt(value.S ?? value.N ?? value.B ?? "")}}`;
  const need =
    order === undefined
      ? "same data type for lower and upper bounds"
      : "upper bound to be greater than or equal to lower bound";
  reader.complain(
    `The BETWEEN operator requires ${need}; lower bound operand: ${show(lower)}, upper bound operand: ${show(upper)}`,
  );
}
