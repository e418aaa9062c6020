/**
 * A client sends the same parameters with request after request, so the routes of single keys parse them once.
 */

import { decodedQueryText } from "../../api/address.js";
import { type KeyQuery, type Operation, SEEN, SORT } from "../../api/parameters.js";
import { Problem } from "../../api/problem.js";
import { parseQuery } from "../../api/query.js";
import type { BucketConfig } from "../../core/config/cluster.js";
import type { Limits } from "../../core/config/limits.js";
import { asBuffer, lastingCopy } from "../../util/bytes.js";

type Parsed = Readonly<KeyQuery> | Problem;

const SEEN_START = `${SEEN.name}=`;
const SORT_START = `${SORT.name}=`;

/** The puts of each client have a text of their own, because it has the client's actor. */
const REMEMBERED_MAX = 512;

/** Returns a parser that remembers its recent results. Changed settings are new objects, so they take effect at once. */
export function rememberingParser(
  operation: Operation,
): (text: string, bucket: BucketConfig, limits: Limits) => Parsed {
  const remembered = new Map<BucketConfig, Map<string, Parsed>>();
  let count = 0;
  let lastLimits: Limits | undefined;
  const parseWhole = (text: string, bucket: BucketConfig, limits: Limits) => {
    const known = limits === lastLimits ? remembered.get(bucket)?.get(text) : undefined;
    if (known !== undefined) return known;

    if (limits !== lastLimits || count === REMEMBERED_MAX) {
      remembered.clear();
      count = 0;
      lastLimits = limits;
    }
    const parsed = parseQuery(operation, text, bucket, limits);
    if (!(parsed instanceof Problem) && parsed.sort !== undefined) parsed.sort = asBuffer(lastingCopy(parsed.sort));
    remembered.getOrInsertComputed(bucket, () => new Map()).set(text, parsed);
    count++;
    return parsed;
  };
  // The requests for cells differ in their sort keys. So the text is parsed with a stand-in, which is then replaced.
  const parse = (text: string, bucket: BucketConfig, limits: Limits): Parsed => {
    const at = bucket.cells === undefined ? -1 : text.indexOf(SORT_START);
    const end = at === 0 || (at > 0 && text[at - 1] === "&") ? text.indexOf("&", at) : -1;
    if (end < 0) return parseWhole(text, bucket, limits);
    const start = at + SORT_START.length;
    const sort = decodedQueryText(text.slice(start, end));
    const others = parseWhole(`${text.slice(0, start)}-${text.slice(end)}`, bucket, limits);
    if (sort === undefined || others instanceof Problem) return parseWhole(text, bucket, limits);
    const query = { ...others };
    return SORT.take(query, sort, bucket, limits) === undefined ? query : parseWhole(text, bucket, limits);
  };
  return (text, bucket, limits) => {
    // The requests of a session differ in this one value, which the client puts first.
    const end = text.startsWith(SEEN_START) ? text.indexOf("&") : -1;
    if (end < 0 || text.includes("%")) return parse(text, bucket, limits);
    const value = text.slice(SEEN_START.length, end);
    const others = parse(SEEN_START + text.slice(end), bucket, limits);
    if (others instanceof Problem) return others;
    const query = { ...others };
    return SEEN.take(query, value, bucket, limits)?.about({ parameter: SEEN.name }) ?? query;
  };
}
