/**
 * The binary form of a page of a range or a query. A client asks for it with `Accept`, and must be ready for JSON: a node
 * sends that for siblings, for agreed buckets, and for counters, sets and maps.
 *
 *     page  has next u8 | next u16 + text, if it has | items
 *     item  key u16 + text | sort key u16 + text | context token u8 + bytes | expiry u53 | content type u8 + text | value u32 + bytes
 *
 * server/http/binary-pages.ts writes it, and client/values/binary-pages.ts reads it.
 * A cell of a range has an empty key. An expiry of 0 stands for none, and an empty content type for that of the item before.
 */

export const BINARY_PAGE_TYPE = "application/vnd.murmur.page";
