/**
 * Ties a cursor to the `prefix` or `key` of its reader. The cursor has moved past the changes of all other keys, so a
 * reader that selects more keys with it would lack these changes.
 */

import type { KeyQuery } from "../../../api/parameters.js";
import { Problem } from "../../../api/problem.js";
import { cursorIn, isWiderThan, textOfCursor, withSelection } from "../../../core/feed/feed-cursor.js";
import type { KeyFilter } from "../../../core/rpc/feed-messages.js";
import { NO_BYTES } from "../../../util/bytes.js";

/** Refuses a cursor that was taken for fewer keys than the query selects. A text that is no cursor is refused later. */
export function selectionRefusal(bucket: string, text: string, query: KeyQuery): Problem | undefined {
  const cursor = cursorIn(bucket, text);
  if (cursor === undefined || !isWiderThan(cursor, filterOf(query))) return undefined;
  return new Problem(
    "cursor-expired",
    "this cursor was taken with another prefix or key, and has passed over changes of the keys that are selected now: give the former selection, or begin again with after=start",
  );
}

/** The cursor for the reader of this query. */
export function selectedCursor(bucket: string, text: string, query: KeyQuery): string {
  const cursor = cursorIn(bucket, text);
  return cursor === undefined ? text : textOfCursor(bucket, withSelection(cursor, filterOf(query)));
}

function filterOf({ key, prefix }: KeyQuery): KeyFilter {
  return { prefix: key ?? prefix ?? NO_BYTES, isWholeKey: key !== undefined };
}
