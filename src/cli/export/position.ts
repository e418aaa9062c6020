/**
 * The place from which an export goes on, as `--after` and the file of `--resume` give it: a page token of the bucket.
 */

import { pageToken } from "../../api/wire/page-token.js";
import { orderedToken } from "../../core/replica/storage-keys.js";
import { tokenOf } from "../../util/hash.js";
import { usage } from "../exit.js";

/**
 * Releases up to 0.11.0 have also printed `PAGE.KEY.SORT` in base64url, which names the first cell of a wide row that is
 * not exported yet. A page token with that sort key begins at the same cell.
 */
export function pageTokenOfPosition(bucket: string, text: string | undefined): string | undefined {
  // A node would begin at the first key, and the rest of an export would repeat its beginning.
  if (text === "") throw usage("--after is empty: give the position that an export has printed, or leave it out");
  if (text === undefined || !text.includes(".")) return text;

  const [, key, sort, ...more] = text.split(".").map((part) => Buffer.from(part, "base64url"));
  if (!key?.length || !sort?.length || more.length > 0 || key.length > 0xffff)
    throw usage("--after is not a position that an export has printed");
  return pageToken(bucket, { token: orderedToken(tokenOf(key)), key, sort });
}
