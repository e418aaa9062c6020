/**
 * The refusal of conditions, fencing tokens and transactions in a bucket that is not agreed.
 */

import type { BucketConfig } from "../core/config/cluster.js";
import { Problem } from "./problem.js";

export type BucketKind = Pick<BucketConfig, "type" | "cells" | "isAgreed">;

const UNNAMED = "this bucket is not agreed";
export const HOW_TO_MOVE = "docs/agreement.md#move-data-into-an-agreed-bucket";
const HOW_TO_CONVERT = "docs/agreement.md#make-an-existing-bucket-agreed";
const CONVERT_UNNAMED = "murmur bucket set NAME";

/** Refuses `what`, such as a header or a field. The parsers of parameters know no name, so `withBucketName` adds it. */
export function notAgreed(what: string, { type, cells }: BucketKind, name?: string): Problem {
  const content = cells ?? type;
  const create = `\`murmur bucket create NAME${cells === undefined ? "" : " --type row"} --writes agreed\``;
  const move =
    content === "register"
      ? `A bucket of rows cannot become one, so make a new one with ${create}, and move the data`
      : `Only registers can be agreed, not the type ${content}, so keep such values in a new bucket, made with ${create}`;
  const remedy =
    type === "register"
      ? `\`${CONVERT_UNNAMED} --writes agreed\` converts it with its data, or ${create} makes a new one (${HOW_TO_CONVERT})`
      : `${move} (${HOW_TO_MOVE})`;
  const detail = `${what} is for keys of a bucket with \`writes: agreed\`, and ${UNNAMED}. ${remedy}`;
  return withBucketName(new Problem("type-mismatch", detail), name);
}

/** Names the bucket in such a refusal. Any other problem stays as it is. */
export function withBucketName(problem: Problem, name: string | undefined): Problem {
  if (name === undefined || problem.code !== "type-mismatch") return problem;
  const { code, detail, headers, counts, limits, subject } = problem;
  const named = detail
    .replace(UNNAMED, () => `the bucket "${name}" is not agreed`)
    .replace(CONVERT_UNNAMED, () => `murmur bucket set ${name}`);
  return new Problem(code, named, headers, counts, limits, subject);
}
