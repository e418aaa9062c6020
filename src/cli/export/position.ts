/**
 * The place from which an export goes on, and its text for `--after` and for the file of `--resume`.
 *
 * It is the end of a page of entries. Where a node lists only keys, it is a page of keys, and within a wide row also a
 * cell. So no row has to be written or repeated as a whole.
 */
import { textOf, utf8 } from "../../util/bytes.js";
import { tokenOf } from "../../util/hash.js";
import { positionIn } from "../../util/page-token.js";
import { usage } from "../exit.js";

/** The first cell of a wide row that is not exported yet. */
export interface NextCell {
  readonly key: string;
  readonly sort: string;
}

export interface ExportPosition {
  /** The `after` of the page of keys; undefined for the first page. */
  readonly page: string | undefined;
  /** Everything before this cell is exported, though the page may list it. */
  readonly cell: NextCell | undefined;
}

/** No `after` of a listing has this character, because they are base64url. */
const SEPARATOR = ".";

export function textOfPosition({ page, cell }: ExportPosition): string | undefined {
  if (cell === undefined) return page;
  const parts = [cell.key, cell.sort].map((text) => Buffer.from(text).toString("base64url"));
  return [page ?? "", ...parts].join(SEPARATOR);
}

export function positionOfText(text: string | undefined): ExportPosition {
  // A node would begin at the first key, and the rest of an export would repeat its beginning.
  if (text === "") throw usage("--after is empty: give the position that an export has printed, or leave it out");
  if (text === undefined || !text.includes(SEPARATOR)) return { page: text, cell: undefined };
  const [page, ...parts] = text.split(SEPARATOR);
  const [key, sort] = parts.map((part) => textOf(Buffer.from(part, "base64url")));
  if (parts.length !== 2 || !key || !sort) throw usage("--after is not a position that an export has printed");
  return { page: page || undefined, cell: { key, sort } };
}

/**
 * The position behind a page of entries, for a node that lists only keys. Such a page may end within a row, whose key
 * that node lists again.
 */
export function positionBehindEntries(bucket: string, page: string | undefined): ExportPosition {
  const end = page === undefined ? undefined : positionIn(bucket, Buffer.from(page, "base64url"));
  const key = end && textOf(end.key);
  const sort = end && textOf(end.sort);
  return { page, cell: key && sort ? { key, sort } : undefined };
}

/** The keys of a page that are not exported completely. Keys are listed in the order of their tokens. */
export function keysFrom(keys: readonly string[], cell: NextCell | undefined): readonly string[] {
  if (cell === undefined) return keys;
  const token = tokenOf(utf8(cell.key));
  return keys.filter((key) => tokenOf(utf8(key)) >= token);
}
