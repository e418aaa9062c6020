/**
 * Scan: all items of a table in the order of their tokens, or all of an index in the order of its keys.
 *
 * A segment of a table is a range of tokens. An index has no such ranges, so its first segment has all items.
 */
import { TOKEN_MAX } from "../../../core/replica/storage-keys.js";
import { invalid } from "../errors.js";
import { SCAN_MEMBERS } from "../expressions/parameters.js";
import { expressionsOf } from "../expressions/request.js";
import type { Input, OperationCall, Output } from "../operation.js";
import { integer, structure, type TypeOf, validate } from "../shapes.js";
import type { Cells } from "./cells.js";
import { readPage } from "./page.js";
import { PAGE_MEMBERS, selectionOf } from "./selection.js";
import { indexSource, listingSource, NO_ITEMS, type TokenRange, tokenOfCell } from "./sources.js";

const SEGMENTS_MAX = 1_000_000;
const SCAN = structure({
  ...PAGE_MEMBERS,
  TotalSegments: integer({ min: 1, max: SEGMENTS_MAX }),
  Segment: integer({ min: 0, max: SEGMENTS_MAX - 1 }),
  ...SCAN_MEMBERS,
});

export async function scan(cells: Cells, input: Input, call: OperationCall): Promise<Output> {
  const request = validate(SCAN, input);
  const tokens = tokensOfSegment(request);
  const selection = await selectionOf(request, expressionsOf(request, SCAN_MEMBERS), call);
  const { index, start } = selection;
  const token = start && (index ? 0n : tokenOfCell(start));
  if (token !== undefined && (token < tokens.from || token >= tokens.to)) {
    throw invalid(
      `The provided starting key is invalid: Invalid ExclusiveStartKey. Please use ExclusiveStartKey with correct Segment. TotalSegments: ${request.TotalSegments} Segment: ${request.Segment}`,
    );
  }
  if (index === undefined) return readPage(cells.edge, selection, listingSource(cells, selection, tokens));
  return readPage(cells.edge, selection, request.Segment ? NO_ITEMS : indexSource(cells, selection, index, {}, false));
}

function tokensOfSegment(request: TypeOf<typeof SCAN>): TokenRange {
  if (request.Segment !== undefined && request.TotalSegments === undefined) {
    throw invalid(
      "The TotalSegments parameter is required but was not present in the request when Segment parameter is present",
    );
  }
  if (request.Segment === undefined && request.TotalSegments !== undefined) {
    throw invalid(
      "The Segment parameter is required but was not present in the request when parameter TotalSegments is present",
    );
  }
  const { Segment = 0, TotalSegments = 1 } = request;
  if (Segment >= TotalSegments) {
    throw invalid(
      `The Segment parameter is zero-based and must be less than parameter TotalSegments: Segment: ${Segment} is not less than TotalSegments: ${TotalSegments}`,
    );
  }
  const startOf = (segment: number) => ((TOKEN_MAX + 1n) * BigInt(segment)) / BigInt(TotalSegments);
  return { from: startOf(Segment), to: startOf(Segment + 1) };
}
