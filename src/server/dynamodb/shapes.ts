/**
 * Declarations of requests. A shape checks a part of the JSON, and gives it a type.
 *
 * DynamoDB reports faults in this order: a wrong JSON type, a bad table name, all violated constraints together, and
 * the first bad attribute value. It ignores unknown members, and takes `null` for an absent one.
 */

import { isObject } from "../../util/json-value.js";
import type { TimeSlices } from "../edge/queues/time-slices.js";
import { DynamoError, excerpt, invalid, malformed } from "./errors.js";
import { checkedItem, checkedValue } from "./values/check.js";
import { type AttributeValue, type Item, setOwn } from "./values/value.js";

type RunCheck = (check: (json: unknown) => unknown, json: unknown) => unknown;

interface Findings {
  /** Takes the place of the checks of `checkedBy`. */
  readonly runCheck: RunCheck | undefined;
  readonly violations: string[];
  badValue?: DynamoError;
}

/** The result of a shape counts only if it has added nothing to `findings`. */
export type Shape<T> = (json: unknown, path: string, findings: Findings) => T;
export type TypeOf<S> = S extends Shape<infer T> ? T : never;
type RequiredShape<T> = Shape<T> & { readonly isRequired: true };
type Members = Readonly<Record<string, Shape<unknown>>>;
type Structure<M extends Members> = {
  readonly [K in keyof M as M[K] extends RequiredShape<unknown> ? K : never]: TypeOf<M[K]>;
} & {
  readonly [K in keyof M as M[K] extends RequiredShape<unknown> ? never : K]?: TypeOf<M[K]>;
};

interface Bounds {
  readonly min?: number;
  readonly max?: number;
}

const VIOLATIONS_MAX = 10;
const SHOWN_MEMBERS_MAX = 5;

/** Returns the request with its values normalized, or throws DynamoDB's error. */
export function validate<T>(shape: Shape<T>, json: unknown, runCheck?: RunCheck): T {
  const findings: Findings = { runCheck, violations: [] };
  const request = shape(json, "", findings);
  if (findings.violations.length > 0) throw validationError(findings.violations);
  if (findings.badValue !== undefined) throw findings.badValue;
  return request;
}

/**
 * Validates a request that may have a million values, and lets the node serve others between its items. A first pass
 * tests the constraints and collects the checks of the items, and a second one puts their results in place.
 */
export async function validateInSlices<T>(shape: Shape<T>, json: unknown, slices: TimeSlices): Promise<T> {
  const checks: (() => unknown)[] = [];
  validate(shape, json, (check, part) => checks.push(() => check(part)));
  const results: unknown[] = [];
  for (const check of checks) results.push(await slices.run(check));
  let next = 0;
  return validate(shape, json, () => results[next++]);
}

function validationError(violations: readonly string[]): DynamoError {
  const ofTable = violations.filter((each) => each.includes(" at 'tableName' failed"));
  const told = ofTable.length > 0 ? ofTable : violations;
  return invalid(`${told.length} validation error${told.length === 1 ? "" : "s"} detected: ${told.join("; ")}`);
}

function shown(json: unknown, depth: number): string {
  if (typeof json !== "object" || json === null) return excerpt(String(json));
  if (depth === 2) return "...";
  const names = Array.isArray(json) ? Object.keys(json.slice(0, SHOWN_MEMBERS_MAX + 1)) : Object.keys(json);
  const parts = names.slice(0, SHOWN_MEMBERS_MAX).map((name) => {
    const member = shown((json as Record<string, unknown>)[name], depth + 1);
    return Array.isArray(json) ? member : `${excerpt(name)}=${member}`;
  });
  if (names.length > SHOWN_MEMBERS_MAX) parts.push("...");
  return Array.isArray(json) ? `[${parts.join(", ")}]` : `{${parts.join(", ")}}`;
}

function violate(findings: Findings, json: unknown, path: string, constraint: string): void {
  const value = json === null ? "null" : `'${shown(json, 0)}'`;
  findings.violations.push(`Value ${value} at '${path}' failed to satisfy constraint: Member must ${constraint}`);
  if (findings.violations.length === VIOLATIONS_MAX) throw validationError(findings.violations);
}

function isWithin({ min, max }: Bounds, measure: number, json: unknown, path: string, findings: Findings): boolean {
  const what = typeof json === "number" ? "value" : "length";
  if (min !== undefined && measure < min) violate(findings, json, path, `have ${what} greater than or equal to ${min}`);
  else if (max !== undefined && measure > max)
    violate(findings, json, path, `have ${what} less than or equal to ${max}`);
  else return true;
  return false;
}

function wrongType(path: string, expected: string): DynamoError {
  return malformed(`${path === "" ? "The request" : `The value at '${path}'`} must be ${expected}`);
}

export function required<T>(shape: Shape<T>): RequiredShape<T> {
  const copy: Shape<T> = (json, path, findings) => shape(json, path, findings);
  return Object.assign(copy, { isRequired: true as const });
}

export function text(rules: Bounds & { readonly pattern?: string } = {}): Shape<string> {
  const pattern = rules.pattern === undefined ? undefined : new RegExp(`^(?:${rules.pattern})$`);
  return (json, path, findings) => {
    if (typeof json !== "string") throw wrongType(path, "a string");
    if (json !== "" && pattern?.test(json) === false) {
      violate(findings, json, path, `satisfy regular expression pattern: ${rules.pattern}`);
    }
    isWithin(rules, json.length, json, path, findings);
    return json;
  };
}

/** The message lists the choices in the order in which they are given here. */
export function oneOf<const T extends string>(...choices: readonly T[]): Shape<T> {
  return (json, path, findings) => {
    if (typeof json !== "string") throw wrongType(path, "a string");
    if (!choices.includes(json as T)) violate(findings, json, path, `satisfy enum value set: [${choices.join(", ")}]`);
    return json as T;
  };
}

export function integer(bounds: Bounds = {}): Shape<number> {
  return (json, path, findings) => {
    if (typeof json !== "number" || !Number.isInteger(json)) throw wrongType(path, "an integer");
    isWithin(bounds, json, json, path, findings);
    return json;
  };
}

export const flag: Shape<boolean> = (json, path) => {
  if (typeof json !== "boolean") throw wrongType(path, "true or false");
  return json;
};

function present<T>(shape: Shape<T>, json: unknown, path: string, findings: Findings): T {
  if (json !== null) return shape(json, path, findings);
  violate(findings, null, path, "not be null");
  return json as T;
}

export function list<T>(member: Shape<T>, bounds: Bounds = {}): Shape<T[]> {
  return (json, path, findings) => {
    if (!Array.isArray(json)) throw wrongType(path, "a list");
    if (!isWithin(bounds, json.length, json, path, findings)) return [];
    return json.map((each, index) => present(member, each, `${path}.${index + 1}.member`, findings));
  };
}

/** The client chooses the keys, so read the result with `Object.entries` or `own`. */
export function map<T>(
  member: Shape<T>,
  rules: Bounds & { readonly key?: Shape<string> } = {},
): Shape<Record<string, T>> {
  return (json, path, findings) => {
    if (!isObject(json)) throw wrongType(path, "an object");
    const keys = Object.keys(json);
    const result: Record<string, T> = {};
    if (!isWithin(rules, keys.length, json, path, findings)) return result;
    for (const key of keys) {
      rules.key?.(key, path, findings);
      setOwn(result, key, present(member, json[key], `${path}.${excerpt(key)}.member`, findings));
    }
    return result;
  };
}

export function structure<M extends Members>(members: M): Shape<Structure<M>> {
  const declared = Object.entries(members).map(([name, shape]) => ({
    name,
    shape,
    step: name.charAt(0).toLowerCase() + name.slice(1),
    isRequired: "isRequired" in shape,
  }));
  return (json, path, findings) => {
    if (!isObject(json)) throw wrongType(path, "an object");
    const result: Record<string, unknown> = {};
    for (const { name, shape, step, isRequired } of declared) {
      const member = json[name] ?? null;
      if (member === null && !isRequired) continue;
      result[name] = present(shape, member, path === "" ? step : `${path}.${step}`, findings);
    }
    return result as Structure<M>;
  };
}

/** Makes a shape of a check that throws. Its `ValidationException` waits until the constraints have been checked. */
export function checkedBy<T>(check: (json: unknown) => T): Shape<T> {
  return (json, _path, findings) => {
    if (findings.runCheck !== undefined) return findings.runCheck(check, json) as T;
    try {
      if (findings.badValue === undefined) return check(json);
    } catch (error) {
      if (!(error instanceof DynamoError) || error.type !== "ValidationException") throw error;
      findings.badValue = error;
    }
    return json as T;
  };
}

export const attributeValue: Shape<AttributeValue> = checkedBy(checkedValue);
/** An item or a key. */
export const attributes: Shape<Item> = checkedBy(checkedItem);
