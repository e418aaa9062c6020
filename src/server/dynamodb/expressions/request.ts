/**
 * Reads all expressions of a request, or its legacy parameters. This needs no table, so it can come before the look-up.
 */
import { invalid, invalidParameter } from "../errors.js";
import type { TypeOf } from "../shapes.js";
import { legacyCondition, legacyKeyCondition, legacyProjection, legacyUpdate } from "./legacy.js";
import type { AllMembers } from "./parameters.js";
import { parseCondition } from "./parse-condition.js";
import { parseUpdate } from "./parse-update.js";
import { Placeholders } from "./placeholders.js";
import { type Projection, parseProjection } from "./projection.js";
import { Reader } from "./reader.js";
import type { Condition, Update } from "./tree.js";

export interface Expressions {
  readonly condition: Condition | undefined;
  readonly filter: Condition | undefined;
  readonly keyCondition: Condition | undefined;
  readonly update: Update | undefined;
  readonly projection: Projection | undefined;
}

type Request = { readonly [Name in keyof AllMembers]?: TypeOf<AllMembers[Name]> };

// Messages list the parameters in these orders.
const WITH_VALUES = ["UpdateExpression", "ConditionExpression", "FilterExpression", "KeyConditionExpression"] as const;
const EXPRESSIONS = ["ProjectionExpression", ...WITH_VALUES] as const;
const LEGACY = [
  "AttributesToGet",
  "AttributeUpdates",
  "Expected",
  "ScanFilter",
  "QueryFilter",
  "ConditionalOperator",
  "KeyConditions",
] as const;

/** `members` are those of `parameters.ts` with which the request was validated. */
export function expressionsOf(request: Request, members: Partial<AllMembers>): Expressions {
  checkParameters(request, members);
  if (!EXPRESSIONS.some((name) => request[name] !== undefined)) return translated(request);
  const placeholders = new Placeholders(request.ExpressionAttributeNames, request.ExpressionAttributeValues);
  const parsed = <T>(name: (typeof EXPRESSIONS)[number], parse: (reader: Reader) => T): T | undefined => {
    const source = request[name];
    if (source === undefined) return undefined;
    const reader = new Reader(name, source, placeholders);
    const tree = parse(reader);
    reader.finish();
    return tree;
  };
  const { KeyConditions } = request;
  const expressions = {
    update: parsed("UpdateExpression", parseUpdate),
    condition: parsed("ConditionExpression", parseCondition),
    keyCondition: KeyConditions ? legacyKeyCondition(KeyConditions) : parsed("KeyConditionExpression", parseCondition),
    filter: parsed("FilterExpression", parseCondition),
    projection: parsed("ProjectionExpression", parseProjection),
  };
  placeholders.checkAllUsed();
  return expressions;
}

function checkParameters(request: Request, members: Partial<AllMembers>): void {
  const isGiven = (name: keyof Request): boolean => request[name] !== undefined;
  const expressions = EXPRESSIONS.filter(isGiven);
  // Mappers that are older than `KeyConditionExpression` send `KeyConditions` beside other expressions.
  const clashes = (name: keyof Request): boolean =>
    isGiven(name) && (name !== "KeyConditions" || isGiven("KeyConditionExpression"));
  if (expressions.length > 0 && LEGACY.some(clashes)) {
    throw invalid(
      "Can not use both expression and non-expression parameters in the same request: " +
        `Non-expression parameters: {${LEGACY.filter(isGiven).join(", ")}} Expression parameters: {${expressions.join(", ")}}`,
    );
  }
  if (request.ExpressionAttributeNames && expressions.length === 0) {
    throw invalid("ExpressionAttributeNames can only be specified when using expressions");
  }
  if (request.ExpressionAttributeValues && !WITH_VALUES.some(isGiven)) {
    const absent = WITH_VALUES.filter((name) => name in members);
    throw invalid(
      "ExpressionAttributeValues can only be specified when using expressions: " +
        `${absent.join(" and ")} ${absent.length === 1 ? "is" : "are"} null`,
    );
  }
  if (members.KeyConditions && !isGiven("KeyConditions") && !isGiven("KeyConditionExpression")) {
    throw invalid("Either the KeyConditions or KeyConditionExpression parameter must be specified in the request.");
  }
}

function translated(request: Request): Expressions {
  const { AttributeUpdates, AttributesToGet, ConditionalOperator, Expected, KeyConditions } = request;
  const filter = request.QueryFilter ?? request.ScanFilter;
  if (ConditionalOperator !== undefined && Object.keys(Expected ?? filter ?? {}).length === 0) {
    throw invalidParameter("ConditionalOperator cannot be used without Filter or Expected");
  }
  return {
    update: AttributeUpdates && legacyUpdate(AttributeUpdates),
    condition: Expected && legacyCondition(Expected, ConditionalOperator),
    keyCondition: KeyConditions && legacyKeyCondition(KeyConditions),
    filter: filter && legacyCondition(filter, ConditionalOperator),
    projection: AttributesToGet && legacyProjection(AttributesToGet),
  };
}
