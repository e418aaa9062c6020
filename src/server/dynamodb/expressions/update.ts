/**
 * Applies updates. All operands and list indexes refer to the item as it was before, which stays unchanged.
 */
import { type DynamoError, invalid, invalidParameter } from "../errors.js";
import { checkDepth } from "../values/check.js";
import { calculate } from "../values/number.js";
import { ITEM_BYTES_MAX, valueBytes } from "../values/size.js";
import { type AttributeValue, type Item, membersOf, typeOf } from "../values/value.js";
import { addToBatch, documentOf, valueAt } from "./paths.js";
import type { Action, Operand, PathStep, PathTree, Update } from "./tree.js";

export function checkKeyUntouched(update: Update, keyNames: readonly string[]): void {
  const name = keyNames.find((each) => update.actions.has(each));
  if (name !== undefined) throw invalidParameter(`Cannot update attribute ${name}. This attribute is part of the key`);
}

/** An update creates a missing item, unless it has actions and all of them only remove. */
export function createsItem({ actions }: Update): boolean {
  return actions.size === 0 || writesValue(actions);
}

function writesValue(node: PathTree<Action> | Action): boolean {
  return node instanceof Map ? node.values().some(writesValue) : node.kind === "SET" || node.kind === "ADD";
}

/** For an item that does not exist, `before` is its key. The caller checks the size of the result. */
export function applyUpdate(update: Update, before: Item): Item {
  let writtenBytes = 0;
  const visit = (
    node: PathTree<Action> | Action,
    old: AttributeValue | undefined,
    level: number,
  ): AttributeValue | undefined => {
    if (node instanceof Map) {
      const children = new Map<PathStep, AttributeValue | undefined>(old?.L?.entries() ?? Object.entries(old?.M ?? {}));
      for (const [step, below] of node) {
        if ((typeof step === "string" ? old?.M : old?.L) === undefined) {
          throw invalid("The document path provided in the update expression is invalid for update");
        }
        children.set(step, visit(below, children.get(step), level + 1));
      }
      return documentOf(old?.L !== undefined, children);
    }
    const value = resultOf(node, old, before, update.isLegacy);
    if (value === undefined) return undefined;
    // A short expression can copy a large attribute hundreds of times, so the work stops at the limit.
    writtenBytes += valueBytes(value);
    if (writtenBytes > ITEM_BYTES_MAX) throw tooLarge();
    checkDepth(value, level);
    return value;
  };
  return visit(update.actions, { M: before }, 0)?.M as Item;
}

/** What `UPDATED_OLD` returns. */
export function updatedOld(update: Update, before: Item): Item {
  return addToBatch(update.actions, before, (old) => old);
}

/** What `UPDATED_NEW` returns. The new item cannot tell it, because the elements of its lists may have moved. */
export function updatedNew(update: Update, before: Item): Item {
  return addToBatch<Action>(update.actions, before, (old, action) => resultOf(action, old, before, update.isLegacy));
}

function resultOf(
  action: Action,
  old: AttributeValue | undefined,
  before: Item,
  isLegacy: boolean,
): AttributeValue | undefined {
  if (action.kind === "REMOVE") return undefined;
  if (action.kind === "SET") return evaluate(action.operand, before);
  const { kind, value } = action;
  if (old === undefined) return kind === "ADD" ? value : undefined;
  const type = typeOf(value);
  if (typeOf(old) !== type) throw isLegacy ? invalidParameter("Type mismatch for attribute to update") : wrongType();
  if (type === "N") return sumOf(old, "+", value);
  if (type === "L") return joined(old, value);
  const members = new Set(membersOf(old));
  for (const member of membersOf(value) ?? []) {
    if (kind === "ADD") members.add(member);
    else members.delete(member);
  }
  return members.size === 0 ? undefined : { [type]: [...members] };
}

function evaluate(operand: Operand, item: Item): AttributeValue {
  if (operand.kind === "value") return operand.value;
  if (operand.kind === "path") {
    const value = valueAt(item, operand.path);
    if (value !== undefined) return value;
    throw invalid("The provided expression refers to an attribute that does not exist in the item");
  }
  const { name } = operand;
  const [left, right] = operand.operands as [Operand, Operand];
  if (name === "if_not_exists" && left.kind === "path") return valueAt(item, left.path) ?? evaluate(right, item);
  if (name === "+" || name === "-") return sumOf(evaluate(left, item), name, evaluate(right, item));
  return joined(evaluate(left, item), evaluate(right, item));
}

function sumOf(left: AttributeValue, sign: "+" | "-", right: AttributeValue): AttributeValue {
  if (left.N === undefined || right.N === undefined) throw wrongType();
  return { N: calculate(left.N, sign, right.N) };
}

function joined(left: AttributeValue, right: AttributeValue): AttributeValue {
  if (left.L === undefined || right.L === undefined) throw wrongType();
  // Each element takes at least a byte.
  if (left.L.length + right.L.length > ITEM_BYTES_MAX) throw tooLarge();
  return { L: left.L.concat(right.L) };
}

function wrongType(): DynamoError {
  return invalid("An operand in the update expression has an incorrect data type");
}

function tooLarge(): DynamoError {
  return invalid("Item size to update has exceeded the maximum allowed size");
}
