/**
 * JSON values as trees of parts that are compared by a number, and the pairing of the elements of two lists.
 *
 * Nothing here recurses, because that would overflow the stack on JSON that the parser takes.
 */
import { stepTo } from "./json.js";

export type Step = string | number;
export type Members = Record<Step, unknown>;

export interface Part {
  readonly parent: Part | undefined;
  readonly step: Step;
  /** The name of the field that holds the part, or holds its list. */
  readonly name: string;
  readonly plain: unknown;
  /** The application's value of which `plain` is the JSON, such as a Date. */
  readonly source: unknown;
  readonly kind: "leaf" | "list" | "object";
  readonly members: Map<Step, Part>;
  /** Parts of one `Forest` have the same id if they are equal, whatever the order of their fields. */
  id: number;
}

/** The ids of the leaves of an element, by the ids of their paths within it. */
type Leaves = ReadonlyMap<number, number>;

/** With this bound, a leaf is looked at for only a few of the lists around it. */
const INNER_LISTS_MAX = 2;

export class Forest {
  private readonly ids = new Map<string, number>();
  private readonly leaves = new Map<Part, Leaves>();

  treeOf(plain: unknown, source: unknown = plain): Part {
    const top = partOf(undefined, "", plain, source);
    const parts = [top];
    for (const part of parts) {
      if (part.kind === "leaf") continue;
      const sources = Object(asJson(part.source)) as Members;
      const entries = Array.isArray(part.plain) ? part.plain.entries() : Object.entries(part.plain as Members);
      for (const [step, member] of entries) {
        const inner = partOf(part, step, member, sources[step]);
        part.members.set(step, inner);
        parts.push(inner);
      }
    }

    for (const part of parts.reverse()) {
      const members = Array.from(part.members, ([step, { id }]) => `${JSON.stringify(step)}:${id}`);
      part.id = this.idOf(part.kind === "leaf" ? `${typeof part.plain} ${part.plain}` : part.kind + members.sort());
    }
    return top;
  }

  /** Whether two elements have the same content in all the leaves that they share. */
  agree(one: Part, other: Part): boolean {
    const others = this.leavesOf(other);
    const isEqual = ([path, id]: [number, number]) => (others.get(path) ?? id) === id;
    return one.kind === other.kind && this.leavesOf(one).entries().every(isEqual);
  }

  /** Pairs the elements that agree. Those that look alike are paired in their order, if both lists have as many. */
  pairAgreeing(pairing: Pairing): void {
    const all = [...pairing.left, ...pairing.right];
    const paths = Map.groupBy(
      all.flatMap((part) => [...this.leavesOf(part).keys()]),
      (path) => path,
    );
    const common = [...paths.keys()].filter((path) => paths.get(path)?.length === all.length);
    const keyOf = (part: Part) => common.map((path) => this.leavesOf(part).get(path)).join();

    const groups = Map.groupBy(pairing.right, keyOf);
    for (const [key, ones] of Map.groupBy(pairing.left, keyOf)) {
      const others = groups.get(key) ?? [];
      if (this.agreeInOrder(ones, others)) pairing.addInOrder(ones, others);
    }
  }

  agreeInOrder(ones: readonly Part[], others: readonly Part[]): boolean {
    return ones.length === others.length && ones.every((one, at) => this.agree(one, others[at] as Part));
  }

  /** Pairs two elements that alone have some leaf, such as an id, unless another such leaf contradicts that. */
  pairByUniqueLeaves(pairing: Pairing): void {
    const others = this.ownersOfLeaves(pairing.right);
    const partners = new Map<Part, Set<Part>>();
    for (const [leaf, one] of this.ownersOfLeaves(pairing.left)) {
      const other = others.get(leaf);
      if (one === undefined || other === undefined) continue;
      partners.getOrInsert(one, new Set()).add(other);
      partners.getOrInsert(other, new Set()).add(one);
    }

    for (const one of pairing.left) {
      const [other, rival] = partners.get(one) ?? [];
      if (other !== undefined && rival === undefined && partners.get(other)?.size === 1) pairing.add(one, other);
    }
  }

  /** The owner is undefined for a leaf that several elements have. */
  private ownersOfLeaves(elements: Iterable<Part>): Map<string, Part | undefined> {
    const owners = new Map<string, Part | undefined>();
    for (const element of elements) {
      for (const leaf of this.leavesOf(element)) owners.set(leaf.join(), owners.has(leaf.join()) ? undefined : element);
    }
    return owners;
  }

  private leavesOf(element: Part): Leaves {
    return this.leaves.getOrInsertComputed(element, () => {
      const leaves = new Map<number, number>();
      const parts: [part: Part, path: number, lists: number][] = [[element, -1, 0]];
      for (const [{ kind, id, members }, path, outer] of parts) {
        const lists = kind === "list" ? outer + 1 : outer;
        if (kind === "leaf") leaves.set(path, id);
        if (lists > INNER_LISTS_MAX) continue;
        for (const [step, member] of members) parts.push([member, this.idOf(`path ${path} ${step}`), lists]);
      }
      return leaves;
    });
  }

  private idOf(text: string): number {
    return this.ids.getOrInsert(text, this.ids.size);
  }
}

/** The pairs among the elements of two lists. `left` and `right` have the elements that lack a partner so far. */
export class Pairing {
  readonly pairs = new Map<Part, Part>();
  readonly left: Set<Part>;
  readonly right: Set<Part>;

  constructor(one: Part, other: Part) {
    this.left = new Set(one.members.values());
    this.right = new Set(other.members.values());
  }

  add(one: Part, other: Part): void {
    this.pairs.set(one, other);
    this.left.delete(one);
    this.right.delete(other);
  }

  addInOrder(ones: readonly Part[] = [...this.left], others: readonly Part[] = [...this.right]): void {
    for (const [at, one] of ones.slice(0, others.length).entries()) this.add(one, others[at] as Part);
  }

  addEqual(): void {
    const groups = Map.groupBy(this.right, ({ id }) => id);
    for (const [id, ones] of Map.groupBy(this.left, ({ id }) => id)) this.addInOrder(ones, groups.get(id) ?? []);
  }
}

function partOf(parent: Part | undefined, step: Step, plain: unknown, source: unknown): Part {
  const kind = Array.isArray(plain) ? "list" : isContainer(plain) ? "object" : "leaf";
  const name = typeof step === "string" ? step : (parent as Part).name;
  return { parent, step, name, plain, source, kind, members: new Map(), id: -1 };
}

/** The part and all parts within it. */
export function partsIn(top: Part): Part[] {
  const parts = [top];
  for (const part of parts) for (const member of part.members.values()) parts.push(member);
  return parts;
}

export function placeOf(part: Part): string {
  let place = "";
  for (let each = part; each.parent !== undefined; each = each.parent) place = stepTo(each.step) + place;
  return `value${place}`;
}

/** Sets fields in a copy of a tree's source, which itself may be frozen, or shared. */
export class Edits {
  private readonly copies = new Map<Part, Members>();

  constructor(private readonly top: Part) {}

  get value(): unknown {
    return this.copies.get(this.top) ?? this.top.source;
  }

  set(holder: Part, step: Step, value: unknown): void {
    define(this.copyOf(holder), step, value);
  }

  remove(field: Part): void {
    Reflect.deleteProperty(this.copyOf(field.parent as Part), field.step);
  }

  /** Copies a part, and all parts around it. */
  private copyOf(part: Part): Members {
    const { copies } = this;
    const copied: Part[] = [];
    for (let each: Part | undefined = part; each !== undefined && !copies.has(each); each = each.parent) {
      const source = asJson(each.source);
      copies.set(each, (Array.isArray(source) ? [...source] : { ...(source as Members) }) as Members);
      copied.push(each);
    }
    for (const each of copied) if (each.parent) define(copies.get(each.parent) as Members, each.step, copies.get(each));
    return copies.get(part) as Members;
  }
}

/** An assignment would not make a field of the name `__proto__`. */
function define(holder: Members, step: Step, value: unknown): void {
  Object.defineProperty(holder, step, { value, enumerable: true, writable: true, configurable: true });
}

function isContainer(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

export function asJson(value: unknown): unknown {
  return isContainer(value) && "toJSON" in value && typeof value.toJSON === "function" ? value.toJSON() : value;
}
