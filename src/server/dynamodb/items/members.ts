/**
 * The members that the requests of several operations have.
 */
import { oneOf, required, text } from "../shapes.js";
import { tableName } from "../tables/names.js";

const nonEmpty = text({ min: 1 });

/** In these operations, DynamoDB refuses an empty name with another message than one that is too short. */
export const TableName = required((json, path, findings) => (json === "" ? nonEmpty : tableName)(json, path, findings));
export const ReturnConsumedCapacity = oneOf("INDEXES", "TOTAL", "NONE");
export const ReturnItemCollectionMetrics = oneOf("SIZE", "NONE");
export const ReturnValuesOnConditionCheckFailure = oneOf("ALL_OLD", "NONE");
