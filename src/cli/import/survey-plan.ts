/**
 * What the survey of a file has to do, decided from the options and the kind of the file, before any cell is read.
 */
import { ESCAPED_NULL } from "./dialects.js";

/** The options that say how cells become values. */
export const TABLE_OPTIONS = ["from", "types", "null", "skip", "nest"] as const;
export type TableOption = (typeof TABLE_OPTIONS)[number];

export interface SurveyFacts {
  /** `dumped-json` is a dump with a JSON object in each row, and `export` is the CSV of `murmur export`. */
  readonly content: "cells" | "json" | "dumped-json" | "export";
  readonly given: readonly TableOption[];
  /** The texts of `--null`. */
  readonly nulls: readonly string[];
  /** Whether `--value` names the only column to store. */
  readonly hasValue: boolean;
  readonly bucketType: string;
  readonly canBeReadTwice: boolean;
}

export type SurveyRefusal =
  | { readonly kind: "option-needs-cells"; readonly option: TableOption }
  | { readonly kind: "json-is-no-dump" | "types-for-set" | "skip-beside-value" };

export type SurveyPlan =
  | SurveyRefusal
  | { readonly kind: "keep-values" }
  | { readonly kind: "read-cells"; readonly rows: "all" | "first"; readonly seeksEscapes: boolean };

export function planSurvey(facts: SurveyFacts): SurveyPlan {
  const { content, given } = facts;
  if (content === "json" && given.includes("from")) return { kind: "json-is-no-dump" };
  if (content !== "cells") {
    const option = given.find((name) => !(content === "dumped-json" && name === "from"));
    return option === undefined ? { kind: "keep-values" } : { kind: "option-needs-cells", option };
  }

  if (given.includes("types") && facts.bucketType === "set") return { kind: "types-for-set" };
  if (given.includes("skip") && facts.hasValue) return { kind: "skip-beside-value" };

  // A file with \N may be a dump, whose other escapes only --from would read.
  const seeksEscapes = !given.includes("from") && facts.nulls.includes(ESCAPED_NULL);
  const anyRowMayDecide = given.includes("types") || seeksEscapes;
  return { kind: "read-cells", rows: anyRowMayDecide && facts.canBeReadTwice ? "all" : "first", seeksEscapes };
}
