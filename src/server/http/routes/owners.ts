/**
 * Routes about the owners of a key: who they are, and what each of them holds.
 */

import { reportAddress } from "../../../api/address.js";
import { DURATION_SCHEMA } from "../../../api/json-schemas.js";
import { SORT, sortBytesMax, sortRefusal, timeoutMsOf } from "../../../api/parameters.js";
import { overloaded, Problem } from "../../../api/problem.js";
import { cellRefusal } from "../../../api/query.js";
import { OWNERS, REPLICAS, type ReplicasReport } from "../../../api/reports/reports.js";
import { asBuffer, utf8 } from "../../../util/bytes.js";
import { NO_ROOM } from "../../edge/read-budget.js";
import { type Route, route } from "./route.js";

/** The routes about the owners of a key. Each has a second form with the key in base64url: see address.ts. */
export const OWNER_ROUTES: readonly Route[] = ["", "64"].flatMap((form) => [
  route({
    method: "GET",
    path: `/v1/owners${form}/{bucket}/{key}`,
    role: "read",
    name: `getOwners${form}`,
    summary: "The replicas of a key in preference order.",
    response: { schema: OWNERS, description: "The key's token, its partition, and its replicas." },
    problems: ["bad-request"],
    handle({ edge, path }) {
      const address = reportAddress(path, edge.limits.keyBytesMax);
      if (address instanceof Problem) return address;
      const refusal = address.isBinary ? edge.addressRefusal(address) : undefined;
      return refusal ?? edge.reports.owners(address.bucket, address.key);
    },
  }),
  route({
    method: "GET",
    path: `/v1/replicas${form}/{bucket}/{key}`,
    role: "read",
    name: `getReplicas${form}`,
    summary: "What each replica of a key holds, with the timestamp and the writer. Nothing is repaired.",
    parameters: {
      sort: { description: SORT.description, schema: SORT.schema, parse: ([text]) => text },
      timeout: {
        description: "How long to wait for the replicas.",
        schema: DURATION_SCHEMA,
        parse: ([text], limits) => (text === undefined ? limits.requestDeadlineMs : timeoutMsOf(text, limits)),
      },
    },
    response: { schema: REPLICAS },
    problems: ["bad-request", "unavailable", "overloaded"],
    handle({ edge, path, query }) {
      const address = reportAddress(path, edge.limits.keyBytesMax);
      if (address instanceof Problem) return address;
      const { bucket, key } = address;
      const sort = query.sort === undefined ? undefined : utf8(query.sort);
      const refusal =
        edge.addressRefusal(address) ??
        (sort && sortRefusal(sort, sortBytesMax(edge.bucket(bucket), edge.limits))) ??
        cellRefusal("replicas", sort, edge.bucket(bucket));
      if (refusal !== undefined) return refusal;
      const { type, cells } = edge.bucket(bucket);
      const about = { bucket, key: asBuffer(key).toString(), sort: query.sort, type: cells ?? type };
      const readReplicas = (resolve: (report: ReplicasReport | Problem) => void) =>
        edge.reads.ofUnknownSize<ReplicasReport["replicas"]>(
          query.timeout,
          (timeoutMs, done) => edge.reports.replicas({ bucket, key, sort, timeoutMs }, done),
          (replicas) => resolve(replicas === undefined ? overloaded(NO_ROOM.detail) : { ...about, replicas }),
        );
      return edge.withRoom(() => new Promise(readReplicas));
    },
  }),
]);
