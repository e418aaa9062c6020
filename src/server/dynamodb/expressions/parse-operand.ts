/**
 * Parses operands and calls, and checks what can be known about them without an item.
 *
 *     operand = path | value | call | "(" operand ")"
 *     call    = name "(" operand { "," operand } ")"
 */
import { own, typeOf, VALUE_TYPES, type ValueType } from "../values/value.js";
import type { Reader } from "./reader.js";
import type { FunctionCall, Operand } from "./tree.js";

/** A call is a whole test, an operand of a test, or an operand of an update. */
type Place = "test" | "operand" | "update";

interface Signature {
  readonly place: Place;
  readonly takes: readonly ("path" | readonly ValueType[])[];
  readonly gives?: ValueType;
}

const SEQUENCES: readonly ValueType[] = ["S", "B"];
const FUNCTIONS: Readonly<Record<string, Signature>> = {
  attribute_exists: { place: "test", takes: ["path"] },
  attribute_not_exists: { place: "test", takes: ["path"] },
  attribute_type: { place: "test", takes: [VALUE_TYPES, ["S"]] },
  begins_with: { place: "test", takes: [SEQUENCES, SEQUENCES] },
  contains: { place: "test", takes: [VALUE_TYPES, VALUE_TYPES] },
  size: { place: "operand", takes: [["S", "B", "SS", "NS", "BS", "L", "M"]], gives: "N" },
  if_not_exists: { place: "update", takes: ["path", VALUE_TYPES] },
  list_append: { place: "update", takes: [["L"], ["L"]], gives: "L" },
};

/** A call whose closing parenthesis has yet to come. */
interface OpenCall {
  readonly name: string;
  readonly operands: Operand[];
}

export function parseOperand(reader: Reader, place: "operand" | "update"): Operand {
  return parseWithin([], reader, place);
}

export function parsePredicateCall(reader: Reader): FunctionCall {
  return parseWithin([beginCall(reader, "test")], reader, "operand") as FunctionCall;
}

/** Reads until all that is open has been closed. That is kept in a list, because there may be hundreds of levels. */
function parseWithin(open: (OpenCall | "group")[], reader: Reader, place: "operand" | "update"): Operand {
  for (;;) {
    const isValue = reader.peek().startsWith(":");
    if (reader.peek() === "(") {
      reader.beginGroup();
      open.push("group");
    } else if (!isValue && reader.peek(1) === "(") {
      open.push(beginCall(reader, place));
    } else {
      const operand: Operand = isValue
        ? { kind: "value", value: reader.value() }
        : { kind: "path", path: reader.path() };
      const whole = closeBehind(operand, open, reader);
      if (whole !== undefined) return whole;
    }
  }
}

/** Closes the calls and groups that end behind an operand. Returns the whole operand if none is left open. */
function closeBehind(last: Operand, open: (OpenCall | "group")[], reader: Reader): Operand | undefined {
  let operand = last;
  for (let inner = open.at(-1); inner !== undefined; inner = open.at(-1)) {
    if (inner !== "group") {
      inner.operands.push(operand);
      if (reader.accept(",")) return undefined;
    }
    reader.expect(")");
    open.pop();
    if (inner !== "group") operand = checkedCall(reader, inner);
  }
  return operand;
}

function beginCall(reader: Reader, place: Place): OpenCall {
  const name = reader.word();
  const signature = own(FUNCTIONS, name);
  reader.countOperator();
  if (signature?.place !== place) reader.complain(`${misuseOf(signature, place)}; function: ${name}`);
  reader.expect("(");
  return { name, operands: [] };
}

function checkedCall(reader: Reader, { name, operands }: OpenCall): FunctionCall {
  const signature = own(FUNCTIONS, name);
  if (operands.length !== signature?.takes.length) {
    reader.complain(
      `Incorrect number of operands for operator or function; operator or function: ${name}, number of operands: ${operands.length}`,
    );
  }
  for (const [index, operand] of operands.entries()) {
    const wanted = signature?.takes[index] ?? VALUE_TYPES;
    if (wanted !== "path") checkType(reader, name, operand, wanted);
    else if (operand.kind !== "path") {
      reader.complain(`Operator or function requires a document path; operator or function: ${name}`);
    }
  }
  return { kind: "call", name, operands };
}

function misuseOf(signature: Signature | undefined, place: Place): string {
  if (signature === undefined) return "Invalid function name";
  if (place === "update") return "The function is not allowed in an update expression";
  if (signature.place === "update") return "The function is not allowed in a condition expression";
  return "The function is not allowed to be used this way in an expression";
}

export function checkType(reader: Reader, operator: string, operand: Operand, allowed: readonly ValueType[]): void {
  if (operand.kind === "path") return;
  const type = operand.kind === "value" ? typeOf(operand.value) : own(FUNCTIONS, operand.name)?.gives;
  if (type === undefined || allowed.includes(type)) return;
  reader.complain(
    `Incorrect operand type for operator or function; operator or function: ${operator}, operand type: ${type}`,
  );
}
