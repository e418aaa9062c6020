/**
 * The terms that some values have in one index.
 *
 * The terms of an array differ only in the parts of its elements, while their other parts may be long. So those are worked
 * out and kept once for each value, and the bytes of a whole term are made only when they are needed.
 */

import { bytesToMapKey, Writer } from "../../util/bytes.js";
import type { IndexField } from "../config/index-definition.js";
import { directedPartOf, type FieldValue, mapKeyOfPart, termLength } from "./terms.js";
import { type NoTuple, type Tuple, tuplesOf } from "./tuples.js";

/** A stored value, parsed once for all indexes of its bucket. */
export interface Value {
  readonly json: unknown;
  /** The size of the value. */
  readonly bytes: number;
  /** When the value expires, in milliseconds since 1970. It is infinite if the value never does. */
  readonly expiresAtMs: number;
}

export interface Term {
  readonly bytes: Uint8Array;
  /** When the last value with this term expires. */
  readonly expiresAtMs: number;
}

/** The parts that the terms of a value share, by field. A field within the array has none. */
export type SharedParts = readonly (Uint8Array | undefined)[];

/** Terms with the same shared parts. */
export interface TermGroup {
  readonly shared: SharedParts;
  /** When each term expires, by its other parts as a map key. An index that is on no array has only the empty key. */
  readonly elements: Map<string, number>;
}

export class TermSet {
  size = 0;
  /** The groups by their shared parts. */
  readonly groups = new Map<string, TermGroup>();

  /** For each value that has no term, the reason is added to `reasons`. */
  constructor(
    readonly fields: readonly IndexField[],
    values: readonly Value[],
    reasons?: NoTuple[],
  ) {
    for (const { json, expiresAtMs } of values) {
      const tuples = tuplesOf(fields, json);
      if (typeof tuples === "string") reasons?.push(tuples);
      else this.add(tuples, expiresAtMs);
    }
  }

  /** When a term expires, or undefined if the set lacks it. */
  expiryOf(group: string, element: string): number | undefined {
    return this.groups.get(group)?.elements.get(element);
  }

  has(term: Uint8Array): boolean {
    let [group, element] = ["", ""];
    let rest = term;
    for (const field of this.fields) {
      const length = termLength([field], rest) ?? rest.length;
      const part = bytesToMapKey(rest.subarray(0, length));
      if (field.inElement === undefined) group += part;
      else element += part;
      rest = rest.subarray(length);
    }
    return this.expiryOf(group, element) !== undefined;
  }

  /** The terms that `isWanted` accepts. Those of a group come in their order, in which the store has them. */
  *terms(isWanted?: (group: string, element: string, expiresAtMs: number) => boolean): Generator<Term> {
    for (const [group, { shared, elements }] of this.groups) {
      const wanted: string[] = [];
      for (const [element, expiresAtMs] of elements)
        if (isWanted?.(group, element, expiresAtMs) ?? true) wanted.push(element);
      for (const element of wanted.sort()) {
        const bytes = joinedTerm(this.fields, shared, Buffer.from(element, "latin1"));
        yield { bytes, expiresAtMs: elements.get(element) as number };
      }
    }
  }

  private add(tuples: readonly Tuple[], expiresAtMs: number): void {
    const { fields } = this;
    const first = tuples[0] as Tuple;
    const shared: (Uint8Array | undefined)[] = [];
    const inArray: number[] = [];
    let name = "";
    for (let at = 0; at < fields.length; at++) {
      const field = fields[at] as IndexField;
      const part = field.inElement === undefined ? directedPartOf(first[at] as FieldValue, field) : undefined;
      shared.push(part);
      if (part === undefined) inArray.push(at);
      else name += bytesToMapKey(part);
    }

    const { elements } = this.groups.getOrInsertComputed(name, () => ({ shared, elements: new Map() }));
    const sizeBefore = elements.size;
    for (const tuple of tuples) {
      let element = "";
      for (const at of inArray) element += mapKeyOfPart(tuple[at] as FieldValue, fields[at] as IndexField);
      elements.set(element, Math.max(expiresAtMs, elements.get(element) ?? expiresAtMs));
    }
    this.size += elements.size - sizeBefore;
  }
}

/** The term with these shared parts, and with the parts of one element between them. */
export function joinedTerm(fields: readonly IndexField[], shared: SharedParts, element: Uint8Array): Uint8Array {
  const term = new Writer(64);
  let rest = element;
  for (const [at, part] of shared.entries()) {
    if (part !== undefined) {
      term.raw(part);
      continue;
    }
    const length = termLength([fields[at] as IndexField], rest) as number;
    term.raw(rest.subarray(0, length));
    rest = rest.subarray(length);
  }
  return term.finish();
}
