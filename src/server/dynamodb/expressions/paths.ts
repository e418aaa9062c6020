/**
 * Document paths, such as `address.lines[0]`.
 */
import { excerpt } from "../errors.js";
import { type AttributeValue, type Item, own } from "../values/value.js";
import type { Path, PathStep, PathTree } from "./tree.js";

export function childOf(value: AttributeValue | undefined, step: PathStep): AttributeValue | undefined {
  return typeof step === "string" ? own(value?.M, step) : value?.L?.[step];
}

export function valueAt(item: Item, path: Path): AttributeValue | undefined {
  return path.reduce(childOf, { M: item });
}

export function showPath(path: readonly PathStep[]): string {
  return `[${path.map((step) => (typeof step === "string" ? excerpt(step) : `[${step}]`)).join(", ")}]`;
}

/** Returns a complaint if the path cannot stand beside one that the tree has already. */
export function addPath<Leaf>(tree: PathTree<Leaf>, path: Path, leaf: Leaf): string | undefined {
  const clash = (verb: string, shared: number, below: PathTree<Leaf> | Leaf): string =>
    `Two document paths ${verb} with each other; must remove or rewrite one of these paths; ` +
    `path one: ${showPath([...path.slice(0, shared), ...firstPathOf(below)])}, path two: ${showPath(path)}`;
  let node = tree;
  for (const [depth, step] of path.entries()) {
    const [sibling = step] = node.keys();
    if (typeof sibling !== typeof step) return clash("conflict", depth, node);
    const child = node.get(step);
    const isLast = depth === path.length - 1;
    if (child === undefined) node.set(step, isLast ? leaf : new Map());
    else if (isLast || !(child instanceof Map)) return clash("overlap", depth + 1, child);
    if (!isLast) node = node.get(step) as PathTree<Leaf>;
  }
  return undefined;
}

function firstPathOf(node: unknown): PathStep[] {
  const [first] = node instanceof Map ? node : [];
  return first === undefined ? [] : [first[0], ...firstPathOf(first[1])];
}

/** Builds a map, or a list in the order of the indexes and without gaps. Children that are undefined are left out. */
export function documentOf(
  isList: boolean,
  children: Iterable<[PathStep, AttributeValue | undefined]>,
): AttributeValue {
  const present = [...children].filter((child): child is [PathStep, AttributeValue] => child[1] !== undefined);
  if (!isList) return { M: Object.fromEntries(present) };
  return { L: present.sort(([a], [b]) => Number(a) - Number(b)).map(([, value]) => value) };
}

/** Makes an item of what `pick` returns for the value at each path. Maps and lists that get nothing are left out. */
export function addToBatch<Leaf>(
  tree: PathTree<Leaf>,
  item: Item,
  pick: (value: AttributeValue | undefined, leaf: Leaf) => AttributeValue | undefined,
): Item {
  const visit = (node: PathTree<Leaf> | Leaf, value: AttributeValue | undefined): AttributeValue | undefined => {
    if (!(node instanceof Map)) return pick(value, node);
    const children: [PathStep, AttributeValue][] = [];
    for (const [step, below] of node) {
      const child = visit(below, childOf(value, step));
      if (child !== undefined) children.push([step, child]);
    }
    return children.length === 0 ? undefined : documentOf(value?.L !== undefined, children);
  };
  return visit(tree, { M: item })?.M ?? {};
}
