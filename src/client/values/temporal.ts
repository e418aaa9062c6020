/**
 * Converts Temporal's values in options. Each function passes any other value on, for its caller to check. None uses the
 * global `Temporal`, which other runtimes lack, so the values of a polyfill work too.
 */
import { instantTextOf } from "../../util/json-spelling.js";
import { badRequest } from "../errors.js";
import type { Duration, Instant, ZonedDateTime } from "../types/temporal.js";
import { kindOf } from "./json.js";

const UNIT_MS = {
  weeks: 604_800_000,
  days: 86_400_000,
  hours: 3_600_000,
  minutes: 60_000,
  seconds: 1000,
  milliseconds: 1,
  microseconds: 1e-3,
  nanoseconds: 1e-6,
};

/** A duration in milliseconds. `name` is that of its option. */
export function inMs<Given>(given: Given, name: string): Exclude<Given, Duration> | number {
  if (typeof given !== "object" || given === null || kindOf(given) !== "Temporal.Duration")
    return given as Exclude<Given, Duration>;
  const fields = given as Readonly<Record<string, number>>;
  if (fields.years !== 0 || fields.months !== 0)
    throw badRequest(`${name} is ${String(given)}, but months and years have no fixed length; give it in days`);
  return Object.entries(UNIT_MS).reduce((sumMs, [unit, unitMs]) => sumMs + (fields[unit] as number) * unitMs, 0);
}

/** A time as the whole number of a unit since 1970. */
export function sinceEpoch<Given>(given: Given, unit: "ms" | "us"): Exclude<Given, Instant | ZonedDateTime> | number {
  const kind = typeof given === "object" && given !== null ? kindOf(given) : undefined;
  if (kind !== "Temporal.Instant" && kind !== "Temporal.ZonedDateTime")
    return given as Exclude<Given, Instant | ZonedDateTime>;
  const { epochNanoseconds } = given as { readonly epochNanoseconds: bigint };
  return Number(epochNanoseconds / (unit === "ms" ? 1_000_000n : 1000n));
}

/** A sort key or a bound. An instant gets the text that it has in values. */
export function asText<Given>(given: Given): Exclude<Given, Instant> | string {
  return instantTextOf(given) ?? (given as Exclude<Given, Instant>);
}

/** How a time of another type becomes a sort key or a bound, as the end of a message. */
export function timeRemedy(given: unknown): string {
  const kind = kindOf(Object(given));
  if (kind === "Date") return "; give it as it is stored, such as by toISOString()";
  if (kind === "Temporal.ZonedDateTime") return "; its text does not sort by time, so store and give its toInstant()";
  return kind.startsWith("Temporal.") ? "; give it as it is stored, such as by toString()" : "";
}
