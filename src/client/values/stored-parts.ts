/**
 * Keeps a schema from destroying what the function of an `update` or a transaction has left as it was stored.
 *
 * The function's result is compared with the schema's output, as JSON. A kept field that the schema has stripped is put
 * back, and any other change of a kept part is refused. So is the stripping of a stored field that the function has
 * changed, because its new content is not validated, and its former content must not vanish unnoticed.
 *
 * Functions copy and move the objects that they get, so a part is not known by its identity. It is kept if it is still in
 * its place, or if an equal part of the same name has left another place.
 */
import { parseWithBigInts, stringifyWithBigInts } from "../../util/big-integers.js";
import { asBuffer } from "../../util/bytes.js";
import { spellingOf } from "../../util/json-spelling.js";
import { jsonOf } from "./json.js";
import { asJson, Edits, Forest, Pairing, type Part, partsIn, placeOf } from "./json-parts.js";
import { isBytes } from "./values.js";

/** Only a text with a large integer or an instant needs the slower spelling. */
const MAY_NEED_SPELLING = /\d{16}|Z"/;

/** The JSON by which values are compared. It is spelt as it is written, which tells a BigInt from a number. */
export function comparableOf(value: unknown, useBigInt: boolean): string | undefined {
  if (isBytes(value)) return JSON.stringify(asBuffer(value).toString("base64"));
  try {
    const json = stringifyWithBigInts(value);
    return MAY_NEED_SPELLING.test(json ?? "") ? stringifyWithBigInts(value, spellingOf(useBigInt)) : json;
  } catch {
    // This throws too, and names the place.
    return jsonOf(value, "value", useBigInt);
  }
}

/** Why the schema's output cannot be written. */
export interface Conflict {
  /** The schema has changed a kept part, stripped a changed field, or left no sign of which element had a field. */
  readonly kind: "changed" | "stripped" | "ambiguous";
  readonly place: string;
}

/**
 * The output has a new field with the content of a stripped one. That is a default or a rename, and only the schema can
 * tell which: it fills in a default also if the stripped field is missing.
 */
export interface Doubt {
  /** The function's result without the fields that may have been renamed. */
  readonly probe: unknown;
  /** Takes the schema's output for `probe`, or undefined if there is none. */
  conflictIn(output: unknown): Conflict | undefined;
}

/** The output with the stored fields. */
type Kept = { readonly value: unknown; readonly doubt?: Doubt | undefined } | Conflict;

/** A part of the function's result, what the schema has made of it, and whether only their order has paired them. */
type Pair = readonly [given: Part, output: Part | undefined, isGuess: boolean];

export class StoredParts {
  private readonly given: string | undefined;
  private readonly forest = new Forest();
  /** The parts that the function has left as they were stored. */
  private readonly kept = new Set<Part>();
  /** The other parts that have, or may have, taken the place of a stored one. */
  private readonly replacing = new Set<Part>();
  /** The stripped fields that may have been renamed, each with the new fields of the same content. */
  private readonly twins = new Map<Part, readonly Part[]>();

  /** `value` is the function's result before its validation, and `formers` has what it has read of the key, as JSON. */
  constructor(
    private readonly value: unknown,
    private readonly formers: readonly string[],
    private readonly useBigInt: boolean,
  ) {
    this.given = comparableOf(value, useBigInt);
  }

  keptIn(result: unknown): Kept {
    const json = comparableOf(result, this.useBigInt);
    if (this.given === undefined || this.given === json) return { value: result };
    // The copy into which fields are put back would hide what JSON cannot keep, such as a Map.
    if (json !== undefined && !isBytes(result)) jsonOf(result, "value", this.useBigInt);
    const top = this.treeOf(this.given, this.value);
    for (const former of new Set(this.formers)) this.noteFormer(top, this.treeOf(former));

    const outputTop = this.treeOf(json, result);
    const edits = new Edits(outputTop);
    const pairs: Pair[] = [[top, outputTop, false]];
    for (const [given, output, isGuess] of pairs) {
      if (given.id === output?.id || isSameInstant(given, output)) continue;
      if (given.kind === "leaf" || given.kind !== output?.kind) {
        const lost = partsIn(given).find((part) => this.kept.has(part));
        if (lost !== undefined) return { kind: "changed", place: placeOf(lost) };
        continue;
      }

      const conflict = given.kind === "object" ? this.putBack(given, output, isGuess, edits) : undefined;
      if (conflict !== undefined) return conflict;
      for (const pair of this.membersOf(given, output, isGuess)) pairs.push(pair);
    }
    return { value: edits.value, doubt: this.doubtOf(top, outputTop, edits.value) };
  }

  private treeOf(json: string | undefined, source?: unknown): Part {
    return this.forest.treeOf(json && parseWithBigInts(json, this.useBigInt), source);
  }

  /** Finds the parts of the function's result that it has kept or replaced of one stored value. */
  private noteFormer(top: Part, former: Part): void {
    const inPlace = new Set<Part>();
    const pairs: [Part, Part][] = [[top, former]];
    for (const [given, stored] of pairs) {
      if (given.id === stored.id) {
        for (const part of [...partsIn(given), ...partsIn(stored)]) inPlace.add(part);
        continue;
      }
      this.replacing.add(given);
      if (given.kind === stored.kind) for (const pair of this.predecessorsIn(given, stored)) pairs.push(pair);
    }

    const keyOf = ({ id, name }: Part) => `${id} ${name}`;
    const displacedIn = (tree: Part) => Map.groupBy(new Set(partsIn(tree)).difference(inPlace), keyOf);
    const [gone, come] = [displacedIn(former), displacedIn(top)];
    const lostNames = new Set<string | undefined>();
    for (const [key, parts] of gone) if (parts.length > (come.get(key)?.length ?? 0)) lostNames.add(parts[0]?.name);
    for (const part of partsIn(top)) {
      if (inPlace.has(part) || gone.has(keyOf(part))) this.kept.add(part);
      else if (lostNames.has(part.name)) this.replacing.add(part);
    }
  }

  /** The members of a part, each with the stored member that it continues. */
  private predecessorsIn(given: Part, stored: Part): Iterable<[Part, Part]> {
    if (given.kind !== "list") return sharedFieldsOf(given, stored);
    const pairing = new Pairing(given, stored);
    pairing.addEqual();
    this.forest.pairByUniqueLeaves(pairing);
    return pairing.pairs;
  }

  /** Puts back the kept fields that the schema has stripped from an object. */
  private putBack(given: Part, output: Part, isGuess: boolean, edits: Edits): Conflict | undefined {
    const added = output.members.values().filter(({ step }) => !given.members.has(step));
    const addedById = Map.groupBy(added, ({ id }) => id);
    for (const [name, field] of given.members) {
      if (output.members.has(name)) continue;
      if (!this.kept.has(field)) {
        if (this.replacing.has(field)) return { kind: "stripped", place: placeOf(field) };
        continue;
      }

      if (isGuess) return { kind: "ambiguous", place: placeOf(field) };
      edits.set(output, name, this.originalOf(field));
      const twins = addedById.get(field.id);
      if (twins !== undefined) this.twins.set(field, twins);
    }
    return undefined;
  }

  /** A schema may sort a list that the function has changed, or drop its duplicates. */
  private membersOf(given: Part, output: Part, isGuess: boolean): Pair[] {
    if (given.kind === "object") return sharedFieldsOf(given, output).map((pair) => [...pair, isGuess]);
    const pairing = new Pairing(given, output);
    const isKept = this.kept.has(given);
    if (isKept || this.forest.agreeInOrder([...pairing.left], [...pairing.right])) pairing.addInOrder();
    this.forest.pairAgreeing(pairing);
    pairing.addEqual();
    this.forest.pairByUniqueLeaves(pairing);

    const guessed = new Set(pairing.left.size > 1 ? pairing.left : []);
    if (pairing.left.size === pairing.right.size) pairing.addInOrder();
    const outputIds = new Set(isKept ? [] : output.members.values().map(({ id }) => id));
    return [...given.members.values()]
      .filter((element) => pairing.pairs.has(element) || !outputIds.has(element.id))
      .map((element) => [element, pairing.pairs.get(element), isGuess || guessed.has(element)]);
  }

  /** The part as the function has returned it, so that what JSON cannot keep of it is still refused. */
  private originalOf({ source, plain }: Part): unknown {
    return comparableOf(source, this.useBigInt) === comparableOf(plain, this.useBigInt) ? source : plain;
  }

  private doubtOf(top: Part, outputTop: Part, value: unknown): Doubt | undefined {
    if (this.twins.size === 0) return undefined;
    const edits = new Edits(top);
    for (const field of this.twins.keys()) edits.remove(field);
    const json = comparableOf(value, this.useBigInt);

    const conflictIn = (result: unknown): Conflict | undefined => {
      // The probe shares objects with the value, which a schema that works in place may have transformed twice.
      const isSpoilt = comparableOf(value, this.useBigInt) !== json;
      const again = new Map([[outputTop, this.treeOf(comparableOf(result, this.useBigInt))]]);
      for (const [part, other] of again) for (const pair of sharedFieldsOf(part, other)) again.set(...pair);
      const checked = new Set<readonly Part[]>();
      for (const [field, twins] of this.twins) {
        const isRenamed = !checked.has(twins) && twins.some((twin) => again.get(twin)?.id !== twin.id);
        if (isRenamed || isSpoilt) return { kind: "changed", place: placeOf(field) };
        checked.add(twins);
      }
      return undefined;
    };
    return { probe: edits.value, conflictIn };
  }
}

function sharedFieldsOf(one: Part, other: Part): [Part, Part][] {
  return [...one.members].flatMap(([step, member]): [Part, Part][] => {
    const partner = other.members.get(step);
    return partner === undefined ? [] : [[member, partner]];
  });
}

/** An instant may be stored as its `toJSON` spells it, and stays the same instant with the digits that we write. */
function isSameInstant(given: Part, output: Part | undefined): boolean {
  return typeof given.plain === "string" && given.plain === asJson(output?.source);
}
