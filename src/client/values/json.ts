/**
 * Writes values as JSON, and refuses those that JSON would change.
 *
 * `JSON.stringify` changes some values without an error: NaN becomes null, a Map becomes {}, bytes become an object of
 * numbers. The client throws an error instead, which names the place:
 *
 *     put('17', { items: [{ price: NaN }] })   // value.items[0].price is NaN, which JSON cannot keep
 *
 * Looking through a value costs a fraction of `JSON.stringify`: 0.3 µs for an object of ten fields.
 */

import { stringifyWithBigInts } from "../../util/big-integers.js";
import { spellingOf } from "../../util/json-spelling.js";
import { isPlain } from "../../util/json-value.js";
import { badRequest } from "../errors.js";

/** The state of one look through a value. */
interface Walk {
  /** The objects around a part, to find circular references. There are none unless `JSON.stringify` has failed. */
  readonly above: object[] | undefined;
  /** Whether the value may have a part that json-spelling.ts writes. Few have, and that takes several times as long. */
  needsSpelling: boolean;
}

/**
 * The value as JSON. Throws a BadRequestError that names the first part that JSON would change. `what` begins its
 * place; if it is empty, the place begins with a field.
 */
export function jsonOf(value: unknown, what = "value", useBigInt = true): string {
  let json: string | undefined;
  let loss: string | undefined;
  try {
    const walk: Walk = { above: undefined, needsSpelling: false };
    json = stringifyWithBigInts(value);
    loss = lossIn(value, walk);
    if (walk.needsSpelling) json = stringifyWithBigInts(value, spellingOf(useBigInt));
  } catch (error) {
    throw badRequest(complaintOf(value, what, error as Error));
  }
  if (loss !== undefined) throw badRequest(placed(what, loss));
  if (json === undefined)
    throw badRequest(`${what} is ${nameOf(value)}, which cannot be stored; put null, or delete the key`);
  return json;
}

/** The RangeError of a full stack has no code, and only its message tells it from that of a text that is too long. */
const STACK_OVERFLOW = /^Maximum call stack size exceeded/;

/** Why `JSON.stringify` has thrown: a circular reference, too many levels, or an error in the user's code. */
function complaintOf(value: unknown, what: string, error: Error): string {
  try {
    const loss = lossIn(value, { above: [], needsSpelling: false });
    if (loss !== undefined) return placed(what, loss);
  } catch {
    // A getter that throws, or too many levels to look through.
  }
  if (STACK_OVERFLOW.test(error.message))
    return `${what} is nested too deeply to be written as JSON; flatten it, or split it over several keys`;
  return `${what} cannot be written as JSON: ${error.message}`;
}

function placed(what: string, loss: string): string {
  return what === "" ? loss.replace(/^\./, "") : what + loss;
}

/**
 * The place of the first part that JSON would change, and why: `.items[0].price is NaN, …`. Undefined if there is none.
 *
 * The result of a `toJSON` is not checked, because its class has chosen it.
 */
function lossIn(value: unknown, walk: Walk): string | undefined {
  switch (typeof value) {
    case "number":
      if (Math.abs(value) <= Number.MAX_SAFE_INTEGER) return undefined;
      walk.needsSpelling = true;
      return Number.isFinite(value) ? undefined : ` is ${value}, which JSON cannot keep; ${INSTEAD}`;
    case "object":
      return value === null ? undefined : lossInObject(value, walk);
    case "symbol":
      return ` is a symbol, which JSON cannot keep; ${INSTEAD}`;
    default:
      return undefined;
  }
}

const INSTEAD = "put null or a string instead";

function lossInObject(value: object, walk: Walk): string | undefined {
  if (ArrayBuffer.isView(value)) return refusal(value, "put a Uint8Array alone as the value, or its base64 text");
  if (hasToJson(value)) return lossInOwnJson(value, walk);
  if (walk.above?.includes(value)) return " lies in itself, which JSON cannot express";
  walk.above?.push(value);
  const loss = Array.isArray(value)
    ? lossInArray(value, walk)
    : (lossInClass(value, walk) ?? lossInFields(value, walk));
  walk.above?.pop();
  return loss;
}

function lossInArray(array: readonly unknown[], walk: Walk): string | undefined {
  for (let index = 0; index < array.length; index++) {
    const value = array[index];
    // In an object, fields of these types are left out. In an array they would become null.
    const isNothing = value === undefined || typeof value === "function";
    const loss = isNothing
      ? ` is ${nameOf(value)}, which JSON cannot keep; put null or leave it out`
      : lossIn(value, walk);
    if (loss !== undefined) return `[${index}]${loss}`;
  }
  return undefined;
}

function lossInFields(object: object, walk: Walk): string | undefined {
  for (const name of Object.keys(object)) {
    const loss = lossIn((object as Readonly<Record<string, unknown>>)[name], walk);
    if (loss !== undefined) return stepTo(name) + loss;
  }
  return undefined;
}

/** The place and class of an outermost part that is stored, but read back as something else: `.at is of the class Date`. */
export function instanceIn(value: unknown): string | undefined {
  const places = new Map<object, string>(isContainer(value) ? [[value, ""]] : []);
  for (const [part, place] of places) {
    if (!Array.isArray(part) && !isPlain(part)) return `${place} is of the class ${part.constructor?.name}`;
    for (const [name, inner] of Array.isArray(part) ? part.entries() : Object.entries(part)) {
      if (isContainer(inner) && !places.has(inner)) places.set(inner, place + stepTo(name));
    }
  }
  return undefined;
}

function isContainer(value: unknown): value is object {
  return typeof value === "object" && value !== null && !ArrayBuffer.isView(value);
}

/** A field or an index as a part of a place: `.price`, `["list price"]` or `[0]`. */
export function stepTo(name: unknown): string {
  return typeof name === "string" && /^[\p{L}_$][\p{L}\p{N}_$]*$/u.test(name) ? `.${name}` : `[${shown(name)}]`;
}

const SHOWN_CHARACTERS_MAX = 200;
const SECRET_FIELD = /token|passw|secret|authorization|cookie|api_?key/i;

/** A wrong argument for the message of an error. It may be anything, such as a bucket in place of its name. */
export function shown(value: unknown): string {
  // JSON would show NaN as null.
  if (typeof value === "number") return String(value);
  if (typeof value === "bigint") return `${value}n`;
  if (typeof value === "function" || typeof value === "symbol") return nameOf(value);
  try {
    const json = String(JSON.stringify(value, (name, field) => (SECRET_FIELD.test(name) ? "***" : field)));
    if (typeof value === "string" || json.length <= SHOWN_CHARACTERS_MAX) return json;
  } catch {
    // JSON has no circular references and no BigInts.
  }
  return `this ${kindOf(Object(value))}`;
}

/** As `shown`, for an argument in whose place people pass whole records, which do not belong into a log. */
export function described(value: unknown): string {
  if (typeof value === "string" && value.length > SHOWN_CHARACTERS_MAX) return `a text of ${value.length} characters`;
  return typeof value === "object" && value !== null ? `this ${kindOf(value)}` : shown(value);
}

/** Of the objects with a `toJSON`, a Date that is not valid would become null. Any other may be an instant, or hold one. */
function lossInOwnJson(value: object, walk: Walk): string | undefined {
  const isDate = kindOf(value) === "Date";
  walk.needsSpelling ||= !isDate;
  const isInvalid = isDate && Number.isNaN(Number(value));
  return isInvalid ? ` is an invalid Date, which JSON cannot keep; ${INSTEAD}` : undefined;
}

/** Refuses objects whose content is not in their fields, such as a Map. Other instances are stored by their fields. */
function lossInClass(value: object, walk: Walk): string | undefined {
  if (Symbol.asyncIterator in value) return STREAM;
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype === Object.prototype || prototype === null) return undefined;
  const kind = kindOf(value);
  if (kind === "Number") return lossIn(Number(value), walk);
  if (kind === "Object") return isPlain(value) ? undefined : lossInInstance(value);
  const isEmptied = !EXPRESSED.has(kind) && !hasKeptField(value);
  return isEmptied || kind === "Error" ? refusal(value, REMEDIES[kind] ?? "put its content") : undefined;
}

function lossInInstance(instance: object): string | undefined {
  const { pipe, on } = instance as Readonly<Record<string, unknown>>;
  if (typeof pipe === "function" && typeof on === "function") return STREAM;
  if (hasKeptField(instance)) return undefined;
  return ` is an instance of the class ${instance.constructor?.name} without public fields, which JSON would store as {}: it keeps neither #private fields nor getters; give the class a method toJSON, or put a plain object`;
}

function hasKeptField(object: object): boolean {
  return Object.values(object).some((field) => field !== undefined && typeof field !== "function");
}

const STREAM =
  " is a stream, of whose content JSON keeps nothing; read it first, as with buffer(stream) of node:stream/consumers";

const EXPRESSED: ReadonlySet<string> = new Set(["String", "Boolean"]);

const REMEDIES: Readonly<Record<string, string>> = {
  Map: "put Object.fromEntries(map)",
  Set: "put an array, such as [...set]",
  Promise: "await it first",
  Error: "put its message",
  ArrayBuffer: "put a Uint8Array alone as the value",
};

function refusal(value: object, remedy: string): string {
  const kind = kindOf(value);
  return ` is ${/^[AEIO]/.test(kind) ? "an" : "a"} ${kind}, which JSON cannot keep; ${remedy}`;
}

/**
 * `Map`, `Date`, `Object`: also for objects of another realm, such as that of a test runner, where `instanceof` fails.
 */
export function kindOf(value: object): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

function nameOf(value: unknown): string {
  return value === undefined ? "undefined" : `a ${typeof value}`;
}

function hasToJson(value: object): boolean {
  return typeof (value as { readonly toJSON?: unknown }).toJSON === "function";
}
