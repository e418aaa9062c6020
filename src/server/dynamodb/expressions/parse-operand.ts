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

export function parseOperand(reader: Reader, place: "operand" | "update"): Operand {
  if (reader.peek() === "(") return reader.group(() => parseOperand(reader, place));
  if (reader.peek().startsWith(":")) return { kind: "value", value: reader.value() };
  if (reader.peek(1) === "(") return parseCall(reader, place);
  return { kind: "path", path: reader.path() };
}

export function parseCall(reader: Reader, place: Place): FunctionCall {
  const name = reader.word();
  const signature = own(FUNCTIONS, name);
  reader.countOperator();
  if (signature?.place !== place) reader.complain(`${misuseOf(signature, place)}; function: ${name}`);
  const operands = reader.list(() => parseOperand(reader, place === "update" ? "update" : "operand"));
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
