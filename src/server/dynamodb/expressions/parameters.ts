/**
 * The members with which each kind of request gives its expressions, to be spread into its shape.
 */
import { map, oneOf, type Shape, text } from "../shapes.js";
import { ATTRIBUTE_UPDATES, ATTRIBUTES_TO_GET, CONDITIONS, EXPECTED } from "./legacy.js";

/** `Placeholders` checks these values, because a refusal must name the placeholder. */
const unchecked: Shape<unknown> = (json) => json;
const NAMES = { ExpressionAttributeNames: map(text()) };
const VALUES = { ExpressionAttributeValues: map(unchecked) };
const CONNECTIVE = { ConditionalOperator: oneOf("OR", "AND") };

// The parts of a transaction have no legacy parameters.
export const PROJECTION_MEMBERS = { ProjectionExpression: text(), ...NAMES };
export const CONDITION_MEMBERS = { ConditionExpression: text(), ...NAMES, ...VALUES };
export const UPDATE_MEMBERS = { UpdateExpression: text(), ...CONDITION_MEMBERS };

export const GET_MEMBERS = { ...PROJECTION_MEMBERS, AttributesToGet: ATTRIBUTES_TO_GET };
export const WRITE_MEMBERS = { ...CONDITION_MEMBERS, Expected: EXPECTED, ...CONNECTIVE };
export const UPDATE_ITEM_MEMBERS = { ...UPDATE_MEMBERS, ...WRITE_MEMBERS, AttributeUpdates: ATTRIBUTE_UPDATES };

const PAGE_MEMBERS = { ...GET_MEMBERS, FilterExpression: text(), ...VALUES, ...CONNECTIVE };
export const SCAN_MEMBERS = { ...PAGE_MEMBERS, ScanFilter: CONDITIONS };
export const QUERY_MEMBERS = {
  ...PAGE_MEMBERS,
  KeyConditionExpression: text(),
  KeyConditions: CONDITIONS,
  QueryFilter: CONDITIONS,
};

export type AllMembers = typeof UPDATE_ITEM_MEMBERS & typeof SCAN_MEMBERS & typeof QUERY_MEMBERS;
