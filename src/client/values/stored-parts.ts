/**
 * Keeps a schema from destroying what the function of an `update` or a transaction has left as it was stored.
 *
 * The function's result is compared with the schema's output, as JSON. Where they differ in a stored part, a stripped
 * field is put back, and any other change is refused. Functions copy and move the objects that they get, so a part is
 * not known by its identity. It is as it was stored if a stored value has an equal part under the same name, anywhere. A
 * field is also put back with a new content, if a stored value has it at that place, or in any element of that list.
 */
import { parseWithBigInts, stringifyWithBigInts } from "../../util/big-integers.js";
import { asBuffer } from "../../util/bytes.js";
import { instantTextOf } from "../../util/json-spelling.js";
import { jsonOf, stepTo } from "./json.js";
import { isBytes } from "./values.js";

type Members = Record<string | number, unknown>;
type Step = string | number;

/** The JSON by which values and their parts are compared. */
export function comparableOf(value: unknown): string | undefined {
  return stringifyWithBigInts(isBytes(value) ? asBuffer(value).toString("base64") : value);
}

/** A place in the stored values, with the places within it. All elements of a list have the step 0. */
type Place = Map<Step, Place>;

/** The stored parts with one name. */
class Parts {
  readonly values: unknown[] = [];
  private texts: Set<string | undefined> | undefined;

  has(text: string | undefined): boolean {
    this.texts ??= new Set(this.values.map(comparableOf));
    return this.texts.has(text);
  }
}

/** A part of the function's result, and what the schema has made of it. */
interface Pair {
  /** The part as plain JSON, from before the schema could change it in place. */
  readonly given: unknown;
  readonly output: unknown;
  readonly parent: Pair | undefined;
  readonly step: Step;
  /** The name of the field that holds the part, or holds its list. */
  readonly name: string;
  readonly stored: Place | undefined;
  /** The copy of `output` into which fields are put back. The output itself may be frozen, or shared. */
  copy?: Members;
}

/** The output with the stored fields, or the place of a stored part that the schema has changed. */
type Kept = { readonly value: unknown } | { readonly changed: string };

export class StoredParts {
  private readonly given: string | undefined;
  private readonly top: Place = new Map();
  private readonly byName = new Map<string, Parts>();

  /** `value` is the function's result before its validation, and `formers` has what it has read of the key, as JSON. */
  constructor(
    private readonly value: unknown,
    private readonly formers: readonly string[],
  ) {
    try {
      this.given = comparableOf(value);
    } catch {
      // This throws too, and names the place.
      this.given = jsonOf(value);
    }
  }

  keptIn(output: unknown): Kept {
    if (this.given === undefined || this.given === triedText(output)) return { value: output };
    this.noteFormers();
    const given = parseWithBigInts(this.given, false);
    const top: Pair = { given, output: asJson(output), parent: undefined, step: "", name: "", stored: this.top };
    if (isSameLeaf(given, output)) return { value: output };

    // Recursion would overflow the stack on JSON that the parser takes.
    const pairs = [top];
    for (const pair of pairs) {
      const isSameKind = isContainer(pair.output) && Array.isArray(pair.output) === Array.isArray(pair.given);
      if (!(isContainer(pair.given) && isSameKind) && this.isKept(pair)) return { changed: placeOf(pair) };
      if (!isContainer(pair.given)) continue;
      const members = isSameKind ? (pair.output as Members) : undefined;
      const inner = Array.isArray(pair.given) ? this.changedElements(pair, members) : this.changedFields(pair, members);
      for (const each of inner) pairs.push(each);
    }
    return { value: top.copy ?? output };
  }

  private noteFormers(): void {
    const parts = this.formers.map((json): [unknown, Place, string] => [parseWithBigInts(json, false), this.top, ""]);
    for (const [value, place, name] of parts) {
      this.byName.getOrInsertComputed(name, () => new Parts()).values.push(value);
      if (!isContainer(value)) continue;
      for (const [step, member] of Array.isArray(value) ? value.entries() : Object.entries(value)) {
        const isField = typeof step === "string";
        parts.push([member, place.getOrInsertComputed(isField ? step : 0, () => new Map()), isField ? step : name]);
      }
    }
  }

  /** Whether the function has left this part as it was stored. */
  private isKept({ given, name }: Pair): boolean {
    return this.byName.get(name)?.has(comparableOf(given)) === true;
  }

  /** Puts back the stored fields that were stripped, and yields the others that may differ. */
  private *changedFields(pair: Pair, members: Members | undefined): Generator<Pair> {
    for (const [name, given] of Object.entries(pair.given as Members)) {
      const output = members !== undefined && Object.hasOwn(members, name) ? members[name] : undefined;
      if (isSameLeaf(given, output)) continue;
      const field = { given, output: asJson(output), parent: pair, step: name, name, stored: pair.stored?.get(name) };
      if (members === undefined || output !== undefined) yield field;
      else if (field.stored !== undefined || this.isKept(field)) define(copyOf(pair), name, this.originalOf(field));
    }
  }

  /** A schema may sort a list that the function has changed, or drop its duplicates. */
  private *changedElements(pair: Pair, members: Members | undefined): Generator<Pair> {
    const { name } = pair;
    const texts = Array.from((members ?? []) as unknown[], triedText);
    const elsewhere = new Set(this.isKept(pair) ? [] : texts);
    for (const [step, given] of (pair.given as unknown[]).entries()) {
      const [text, output] = [comparableOf(given), members?.[step]];
      if (text === texts[step] || elsewhere.has(text) || isSameLeaf(given, output)) continue;
      yield { given, output: asJson(output), parent: pair, step, name, stored: pair.stored?.get(0) };
    }
  }

  /** The part as the function has returned it, so that what JSON cannot keep of it is still refused. */
  private originalOf(pair: Pair): unknown {
    const original = pathTo(pair).reduce((holder, { step }) => Object(asJson(holder))[step], this.value);
    return triedText(original) === comparableOf(pair.given) ? original : pair.given;
  }
}

/** An output that is no JSON is refused when it is written. */
function triedText(output: unknown): string | undefined {
  try {
    return comparableOf(output);
  } catch {
    return undefined;
  }
}

function isSameLeaf(given: unknown, output: unknown): boolean {
  if (isContainer(given) || output === undefined) return false;
  return given === output || given === instantTextOf(output) || comparableOf(given) === triedText(output);
}

function isContainer(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

function asJson(value: unknown): unknown {
  return isContainer(value) && "toJSON" in value && typeof value.toJSON === "function" ? value.toJSON() : value;
}

/** The pairs from below the top down to this one. */
function pathTo(pair: Pair): Pair[] {
  const path: Pair[] = [];
  for (let each = pair; each.parent !== undefined; each = each.parent) path.push(each);
  return path.reverse();
}

function placeOf(pair: Pair): string {
  return pathTo(pair).reduce((place, { step }) => place + stepTo(step), "value");
}

/** Copies a part of the output, and all parts around it. */
function copyOf(pair: Pair): Members {
  const copied: Pair[] = [];
  for (let each: Pair | undefined = pair; each !== undefined && each.copy === undefined; each = each.parent) {
    each.copy = (Array.isArray(each.output) ? [...each.output] : { ...(each.output as Members) }) as Members;
    copied.push(each);
  }
  for (const { parent, step, copy } of copied) if (parent?.copy !== undefined) define(parent.copy, step, copy);
  return pair.copy as Members;
}

/** An assignment would not make a field of the name `__proto__`. */
function define(holder: Members, step: Step, value: unknown): void {
  Object.defineProperty(holder, step, { value, enumerable: true, writable: true, configurable: true });
}
