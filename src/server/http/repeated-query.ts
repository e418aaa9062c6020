/**
 * A client sends the same parameters with request after request, so the routes of single keys parse them once.
 */

import type { KeyQuery } from "../../api/parameters.js";
import type { Problem } from "../../api/problem.js";
import { type Operation, parseQuery } from "../../api/query.js";
import type { BucketConfig } from "../../core/config/cluster.js";
import type { Limits } from "../../core/config/limits.js";

type Parsed = Readonly<KeyQuery> | Problem;

/** Returns a parser that remembers its last result. Changed settings are new objects, so they take effect at once. */
export function rememberingParser(
  operation: Operation,
): (text: string, bucket: BucketConfig, limits: Limits) => Parsed {
  let last: { text: string; bucket: BucketConfig; limits: Limits; parsed: Parsed } | undefined;
  return (text, bucket, limits) => {
    if (last?.text !== text || last.bucket !== bucket || last.limits !== limits) {
      last = { text, bucket, limits, parsed: parseQuery(operation, text, bucket, limits) };
    }
    return last.parsed;
  };
}
