/**
 * Parses update expressions. Each of the four sections may appear once, with commas between its actions.
 *
 *     action = SET path "=" sum | REMOVE path | ADD path value | DELETE path value
 *     sum    = operand [ ( "+" | "-" ) operand ] | "(" sum ")"
 */
import { typeOf, type ValueType } from "../values/value.js";
import { checkType, parseOperand } from "./parse-operand.js";
import { addPath } from "./paths.js";
import type { Reader } from "./reader.js";
import type { Action, Operand, PathTree, Update } from "./tree.js";

/** How the messages name the types that are no sets. */
const TYPE_WORDS: Partial<Record<ValueType, string>> = {
  S: "STRING",
  N: "NUMBER",
  B: "BINARY",
  BOOL: "BOOLEAN",
  NULL: "NULL",
  L: "LIST",
  M: "MAP",
};
const SIGNS = ["+", "-"];

export function parseUpdate(reader: Reader): Update {
  const actions: PathTree<Action> = new Map();
  const sections = new Set<string>();
  do {
    const kind = reader.expect("SET", "REMOVE", "ADD", "DELETE");
    if (sections.has(kind)) reader.complain(`The "${kind}" section can only be used once in an update expression;`);
    sections.add(kind);
    do {
      const path = reader.path();
      reader.complain(addPath(actions, path, parseAction(reader, kind)));
    } while (reader.accept(","));
  } while (!reader.isAtEnd);
  return { actions, isLegacy: false };
}

function parseAction(reader: Reader, kind: Action["kind"]): Action {
  if (kind === "REMOVE") return { kind };
  if (kind === "SET") {
    reader.expect("=");
    return { kind, operand: parseSum(reader) };
  }
  const value = reader.value();
  const wrongType = kind === "ADD" && value.N !== undefined ? undefined : TYPE_WORDS[typeOf(value)];
  if (wrongType !== undefined) {
    reader.complain(
      `Incorrect operand type for operator or function; operator: ${kind}, operand type: ${wrongType}, typeSet: ALLOWED_FOR_${kind}_OPERAND`,
    );
  }
  return { kind, value };
}

function parseSum(reader: Reader): Operand {
  let groups = 0;
  for (; reader.peek() === "(" && !SIGNS.includes(reader.peekBehind(0)); groups++) reader.beginGroup();
  const sum = parseBareSum(reader);
  for (; groups > 0; groups--) reader.expect(")");
  return sum;
}

function parseBareSum(reader: Reader): Operand {
  const left = parseOperand(reader, "update");
  if (!SIGNS.includes(reader.peek())) return left;
  const name = reader.expect(...SIGNS);
  reader.countOperator();
  const operands = [left, parseOperand(reader, "update")];
  for (const operand of operands) checkType(reader, name, operand, ["N"]);
  return { kind: "call", name, operands };
}
