/** The members that the requests of several operations have. */
import { oneOf, required, type Shape, text } from "../shapes.js";

const NAME_PATTERN = "[a-zA-Z0-9_.-]+";
const plainName = text({ min: 1, max: 255, pattern: NAME_PATTERN });
const arn = text({ max: 1024 });

export const tableNameOrArn: Shape<string> = (json, path, findings) =>
  (typeof json === "string" && json.startsWith("arn:") ? arn : plainName)(json, path, findings);

export const TableName = required(tableNameOrArn);
export const IndexName = text({ min: 3, max: 255, pattern: NAME_PATTERN });
export const ReturnConsumedCapacity = oneOf("INDEXES", "TOTAL", "NONE");
export const ReturnItemCollectionMetrics = oneOf("SIZE", "NONE");
export const ReturnValuesOnConditionCheckFailure = oneOf("ALL_OLD", "NONE");
