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
import { checkType, parseOperand, parsePredicateCall } from "./parse-operand.js";
import { showPath } from "./paths.js";
import type { Reader } from "./reader.js";
import type { Condition, Operand, Path, Test } from "./tree.js";

const IN_OPERANDS_MAX = 100;
const ORDERINGS: readonly Test["operator"][] = ["<", "<=", ">", ">=", "BETWEEN"];
const RELATIONS: readonly Test["operator"][] = ["=", "<>", "IN", ...ORDERINGS];

/** What has been read of the whole condition, or of one in parentheses. */
class Group {
  /** How many times NOT stands before the next factor. */
  negations = 0;
  private readonly alternatives: Condition[] = [];
  private factors: Condition[] = [];

  /** Adds a factor, and reads the operator behind it. If there is none, it returns the condition of the group. */
  add(factor: Condition, reader: Reader): Condition | undefined {
    let negated = factor;
    for (; this.negations > 0; this.negations--) negated = { operator: "NOT", parts: [negated] };
    this.factors.push(negated);
    if (reader.accept("AND")) return void reader.countOperator();
    this.alternatives.push(chainOf("AND", this.factors));
    this.factors = [];
    if (reader.accept("OR")) return void reader.countOperator();
    return chainOf("OR", this.alternatives);
  }
}

/** The open groups are kept in a list, because hundreds of them would need a large part of the stack. */
export function parseCondition(reader: Reader): Condition {
  const outer: Group[] = [];
  let group = new Group();
  for (;;) {
    for (; reader.accept("NOT"); group.negations++) reader.countOperator();
    if (endsFactor(reader, 0)) {
      reader.beginGroup();
      outer.push(group);
      group = new Group();
      continue;
    }
    for (let ended = group.add(parseTest(reader), reader); ended !== undefined; ended = group.add(ended, reader)) {
      if (outer.length === 0) return ended;
      reader.expect(")");
      group = outer.pop() as Group;
    }
  }
}

function chainOf(operator: "AND" | "OR", parts: Condition[]): Condition {
  return parts.length === 1 ? (parts[0] as Condition) : { operator, parts };
}

/** Parentheses belong to an operand if a relation follows them, as in `size(a) > :b`. */
function endsFactor(reader: Reader, ahead: number): boolean {
  return reader.peek(ahead) === "(" && !RELATIONS.includes(reader.peekBehind(ahead).toUpperCase() as Test["operator"]);
}

function parseTest(reader: Reader): Test {
  const test = reader.peek() !== "(" && endsFactor(reader, 1) ? parsePredicate(reader) : parseRelation(reader);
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
  const { name, operands } = parsePredicateCall(reader);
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
