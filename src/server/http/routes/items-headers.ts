/**
 * The headers that a batch and a transaction have in common. They hold for all items of the request.
 */

import type { IncomingHttpHeaders } from "node:http";
import { Problem } from "../../../api/problem.js";
import type { Attempt } from "../../../core/coordinator/repeated-write.js";
import { type TtlFrom, ttlFromOf } from "../expiry.js";
import { attemptOf, idKeyOf } from "../headers.js";

export function itemsHeadersOf(
  headers: IncomingHttpHeaders,
): { idKey: string | undefined; attempt: Attempt | undefined; ttlFrom: TtlFrom | undefined } | Problem {
  const idKey = idKeyOf(headers);
  if (idKey instanceof Problem) return idKey;
  const attempt = attemptOf(headers, { repeatedMs: undefined });
  if (attempt instanceof Problem) return attempt;
  const ttlFrom = ttlFromOf(headers);
  return ttlFrom instanceof Problem ? ttlFrom : { idKey, attempt, ttlFrom };
}
