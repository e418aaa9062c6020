/**
 * Query: the items with one partition key, of a table or of an index, in the order of their sort keys.
 */
import { type IndexQuery, matches } from "../../../core/indexes/terms.js";
import { asBuffer, utf8 } from "../../../util/bytes.js";
import { excerpt, invalid, invalidParameter } from "../errors.js";
import { attributesIn } from "../expressions/condition.js";
import { keyRangeOf, type SortCondition } from "../expressions/key-condition.js";
import { QUERY_MEMBERS } from "../expressions/parameters.js";
import { expressionsOf } from "../expressions/request.js";
import type { Condition } from "../expressions/tree.js";
import type { Input, OperationCall, Output } from "../operation.js";
import { flag, integer, structure, validate } from "../shapes.js";
import type { KeyAttribute } from "../tables/table.js";
import type { Cells } from "./cells.js";
import { namesProjectedBy, orderedKey, storedPartitionKey } from "./keys.js";
import { readPage } from "./page.js";
import { PAGE_MEMBERS, type Selection, selectionOf } from "./selection.js";
import { indexSource, rangeSource, type SortBounds } from "./sources.js";

const QUERY = structure({ ...PAGE_MEMBERS, Limit: integer(), ScanIndexForward: flag, ...QUERY_MEMBERS });
/** DynamoDB words this refusal otherwise than for a Scan. */
const LIMIT_TOO_LOW =
  "1 validation error detected: Value at 'Limit' failed to satisfy constraint: Member must have value greater than or equal to 1";

export async function query(cells: Cells, input: Input, call: OperationCall): Promise<Output> {
  const request = validate(QUERY, input);
  if (request.Limit !== undefined && request.Limit < 1) throw invalid(LIMIT_TOO_LOW);
  const expressions = expressionsOf(request, QUERY_MEMBERS);
  const selection = await selectionOf(request, expressions, call);
  const { table, index } = selection;
  const partitionKey = index?.partitionKey ?? [table.partitionKey];
  const sortKey = index?.sortKey ?? (table.sortKey ? [table.sortKey] : []);
  const range = keyRangeOf(expressions.keyCondition as Condition, partitionKey, sortKey);
  checkFilter(selection, [...partitionKey, ...sortKey]);
  checkFilterIsProjected(selection);

  const partition = range.partition.map((value, at) =>
    index
      ? orderedKey(partitionKey[at] as KeyAttribute, value, "partitionKey")
      : storedPartitionKey(table.partitionKey, value),
  );
  // All conditions on sort attributes but the last are equalities.
  const leading = range.sort.map((condition, at) => boundsOf(sortKey[at] as KeyAttribute, condition));
  const bounds = leading.pop() ?? {};
  const wanted = { equal: [...partition, ...leading.map(({ from }) => from as string)], ...bounds };
  checkStart(selection, partition, wanted);

  const isReverse = request.ScanIndexForward === false;
  const source = index
    ? indexSource(cells, selection, index, wanted, isReverse)
    : rangeSource(cells, selection, utf8(partition[0] as string), bounds, isReverse);
  return readPage(cells.edge, selection, source);
}

function boundsOf(attribute: KeyAttribute, condition: SortCondition): SortBounds {
  const text = orderedKey(attribute, condition.value, "sortKey");
  const behind = (last: string) => `${last}\0`;
  switch (condition.operator) {
    case "=":
      return { from: text, to: behind(text) };
    case "<":
      return { to: text };
    case "<=":
      return { to: behind(text) };
    case ">":
      return { from: behind(text) };
    case ">=":
      return { from: text };
    case "BETWEEN":
      return { from: text, to: behind(orderedKey(attribute, condition.upper, "sortKey")) };
    case "begins_with":
      return { prefix: text };
  }
}

function checkFilter({ request, filter }: Selection, key: readonly KeyAttribute[]): void {
  const name = filter && attributesIn(filter).find((each) => key.some((attribute) => attribute.name === each));
  if (name === undefined) return;
  const member = "QueryFilter" in request ? "QueryFilter" : "Filter Expression";
  throw invalid(`${member} can only contain non-primary key attributes: Primary key attribute: ${name}`);
}

/** A global index would return an empty page, which hides the mistake. A local one filters whole items. */
function checkFilterIsProjected({ table, index, filter }: Selection): void {
  if (filter === undefined || !index?.isGlobal || index.projection.type === "ALL") return;
  const shown = namesProjectedBy(table, index);
  const hidden = [...new Set(attributesIn(filter))].filter((name) => !shown.includes(name));
  if (hidden.length === 0) return;
  throw invalidParameter(
    `Secondary index ${index.name} does not project one or more filter attributes: [${excerpt(hidden.join(", "))}]`,
  );
}

function checkStart({ start, index }: Selection, partition: readonly string[], wanted: IndexQuery): void {
  if (start === undefined) return;
  const tuple = index ? start.tuple : [start.key, start.sort].map((bytes) => asBuffer(bytes).toString());
  if (!matches({ equal: partition }, tuple))
    throw invalid("The provided starting key is outside query boundaries based on provided conditions");
  if (!matches(wanted, tuple)) throw invalid("The provided starting key does not match the range key predicate");
}
