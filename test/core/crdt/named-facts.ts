/**
 * The model of changes with ids: one id with one operation is one change, however often and at whichever replicas it is
 * applied. Each application is a copy, with a stamp of its own.
 */

import { BODY_BYTES, type ChangeId, type Op, type StampedChange } from "../../../src/core/crdt/operation.js";
import type { Stamp } from "../../../src/core/crdt/stamp.js";
import { textOf, utf8 } from "../../../src/util/bytes.js";
import { hash128 } from "../../../src/util/hash.js";

export function textOfOp(op: Op): string {
  if (op.kind === "put") return `put ${textOf(op.value)}`;
  if (op.kind === "edit-map") return JSON.stringify(op);
  if (op.kind === "edit-set") return `add ${op.add} remove ${op.remove}`;
  return op.kind === "add" ? `add ${op.by}` : op.kind;
}

const bytesOf = (text: string) => hash128(1, utf8(text));

export function idOf(name: string, op: Op): ChangeId {
  return { id: bytesOf(name), body: bytesOf(textOfOp(op)).subarray(0, BODY_BYTES) };
}

export const nameOf = ({ timeUs, actor }: Stamp) =>
  `${String(timeUs).padStart(6, "0")} ${String(actor).padStart(2, "0")}`;

export function changeName({ id, stamp }: StampedChange): string {
  return id === undefined
    ? nameOf(stamp)
    : `${Buffer.from(id.id).toString("hex")} ${Buffer.from(id.body).toString("hex")}`;
}

/** Each copy of an add has its elements, which are removed one by one. */
export interface SetFacts {
  readonly copies: ReadonlyMap<string, { readonly change: string; readonly add: readonly string[] }>;
  /** The elements of all copies that were seen, also of those that are only known from a context. */
  readonly seen: ReadonlySet<string>;
  readonly taken: ReadonlySet<string>;
}

/** Pairs of a change and an element that it added, for all elements that are left. */
export function pairsIn({ copies, taken }: SetFacts): string[] {
  const gone = new Set(
    [...taken].map((each) => {
      const [copy, element] = each.split("/") as [string, string];
      return `${copies.get(copy)?.change ?? copy}/${element}`;
    }),
  );
  return [...copies.values()].flatMap(({ change, add }) =>
    add.map((element) => `${change}/${element}`).filter((pair) => !gone.has(pair)),
  );
}

export function joinSets(a: SetFacts, b: SetFacts): SetFacts {
  return {
    copies: new Map([...a.copies, ...b.copies]),
    seen: new Set([...a.seen, ...b.seen]),
    taken: new Set([...a.taken, ...b.taken]),
  };
}
