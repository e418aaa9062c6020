/**
 * What a node reports of its shelf: the responses of /v1/shelf.
 */
import { z } from "zod";
import { count, report, type TypeOf, text } from "./fields.js";
import { NODE } from "./reports.js";

const SHELVED_BUCKET = report("ShelvedBucket", {
  bucket: text("The name of the bucket."),
  records: count("Its records on this node's shelf. The count follows a change within seconds."),
});

export type ShelfReport = TypeOf<typeof SHELF>;
export const SHELF = report("Shelf", { node: NODE, buckets: z.array(SHELVED_BUCKET) });

const SHELVED_RECORD = report("ShelvedRecord", {
  position: text("The storage key, as base64url. The last one of a page is the `after` of the next."),
  record: text("The stored bytes, as base64. `murmur shelf export` decodes and merges them."),
});

export type ShelfPage = TypeOf<typeof SHELF_PAGE>;
export const SHELF_PAGE = report("ShelfPage", {
  node: NODE,
  records: z.array(SHELVED_RECORD).describe("The last page is empty."),
});

export type DiscardedRecords = TypeOf<typeof DISCARDED_RECORDS>;
export const DISCARDED_RECORDS = report("DiscardedRecords", {
  node: NODE,
  discarded: count("The records that this request has deleted."),
  complete: z.boolean().describe("If false, more records are left: repeat the request."),
});
