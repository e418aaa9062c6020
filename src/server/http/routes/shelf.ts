/**
 * The routes that count, read and discard the records on this node's shelf (core/repair/buckets/shelf.ts).
 */
import { BUCKET_NAME_EXPECTED, isBucketName } from "../../../api/address.js";
import { badRequest, Problem } from "../../../api/problem.js";
import { DISCARDED_RECORDS, SHELF, SHELF_PAGE } from "../../../api/reports/shelf-reports.js";
import type { StorageError, StoreEntry } from "../../../core/ports.js";
import { shelfSpan } from "../../../core/replica/buckets/shelf-records.js";
import { unlessDamaged } from "../../../core/replica/damage.js";
import { positionAfter } from "../../../core/replica/storage-keys.js";
import { asBuffer, compareBytes, utf8 } from "../../../util/bytes.js";
import { type Parameter, type Route, type RouteCall, route } from "./route.js";

const AFTER: Parameter<Uint8Array | undefined> = {
  description: "The last `position` of the page before.",
  schema: { type: "string" },
  parse: ([text]) => (text === undefined ? undefined : Buffer.from(text, "base64url")),
};

const KEY: Parameter<Uint8Array | undefined> = {
  description: "Only the records of this key.",
  schema: { type: "string" },
  parse: ([text]) => (text === undefined ? undefined : utf8(text)),
};

export const SHELF_ROUTES: readonly Route[] = [
  route({
    method: "GET",
    path: "/v1/shelf",
    role: "metrics",
    name: "getShelf",
    summary: "How many records of each bucket this node has quarantined on its shelf.",
    response: { schema: SHELF },
    handle: ({ edge: { node } }) => ({
      node: node.self,
      buckets: [...node.shelf.counts()].map(([bucket, records]) => ({ bucket, records })),
    }),
  }),
  route({
    method: "GET",
    path: "/v1/shelf/{bucket}",
    role: "admin",
    name: "readShelf",
    summary: "A page of the records of a bucket on this node's shelf.",
    parameters: { after: AFTER },
    response: { schema: SHELF_PAGE },
    problems: ["bad-request", "forbidden", "unavailable"],
    handle(call) {
      const page = readPage(call);
      if (page instanceof Problem) return page;
      const records = page.map(({ key, value }) => ({
        position: asBuffer(key).toString("base64url"),
        record: asBuffer(value).toString("base64"),
      }));
      return { node: call.edge.node.self, records };
    },
  }),
  route({
    method: "DELETE",
    path: "/v1/shelf/{bucket}",
    role: "admin",
    name: "discardShelf",
    summary: "Deletes a page of the records of a bucket from this node's shelf.",
    parameters: { key: KEY },
    destroys: true,
    response: { schema: DISCARDED_RECORDS },
    problems: ["bad-request", "forbidden", "unavailable"],
    async handle(call) {
      const { node } = call.edge;
      const page = readPage(call);
      if (page instanceof Problem) return page;
      const error = await new Promise<StorageError | undefined>((resolve) => node.shelf.discard(page, resolve));
      if (error !== undefined) return new Problem("unavailable", `${node.self} cannot write its disk: ${error.detail}`);

      const rest = readPage(call);
      return rest instanceof Problem ? rest : { node: node.self, discarded: page.length, complete: rest.length === 0 };
    },
  }),
];

function readPage({
  edge,
  path,
  query,
}: RouteCall<Partial<Record<"key" | "after", Uint8Array | undefined>>>): StoreEntry[] | Problem {
  const bucket = path.slice(path.lastIndexOf("/") + 1);
  if (!isBucketName(bucket)) return badRequest(BUCKET_NAME_EXPECTED);
  const { from, to } = shelfSpan(bucket, query.key);
  const { after = from } = query;
  const isInBucket = compareBytes(from, after) <= 0 && compareBytes(after, to) < 0;
  if (!isInBucket) return badRequest(`after takes a position from the shelf of ${bucket}`);

  const page = unlessDamaged(() => edge.node.shelf.read({ from: positionAfter(after), to }), undefined);
  return (
    page ?? new Problem("unavailable", `the disk of ${edge.node.self} cannot read its shelf: restore a backup of it`)
  );
}
