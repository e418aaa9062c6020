/**
 * The parts of DynamoDB that MurmurDB does not have. Each refusal says what to use instead.
 */
import { STAND_IN_LINE } from "../../core/config/cluster.js";
import { DynamoError, excerpt, invalid } from "./errors.js";

/** The first pattern that matches the name of an operation or of a parameter counts. */
const REASONS: readonly (readonly [RegExp, string])[] = [
  [/Stream/, "it has no Streams; `murmur bucket set TABLE --feed on` gives a table a feed of its changes"],
  [/Execute/, "it has no PartiQL; use GetItem, PutItem, UpdateItem, DeleteItem, Query and Scan"],
  [/Export/, "`murmur export TABLE` exports a table"],
  [/Import|Bulk/, "`murmur import --table TABLE` imports items"],
  [/Backup|PointInTime/, "`murmur backup` and `murmur restore` cover all tables"],
  [/GlobalTable|Replica|MultiRegion|Disassociation/, "it has no global tables; one cluster can span datacenters"],
  [/Vector/, "it has no vector search"],
  [/ResourcePolicy/, "the roles of tokens control access; see `murmur token create`"],
  [/ContributorInsights/, "`murmur top` shows the busiest keys"],
  [/SSE/, "it does not encrypt its files; encrypt the disks of the nodes"],
];

function sentenceOf(name: string): string {
  const reason = REASONS.find(([pattern]) => pattern.test(name))?.[1] ?? "it knows no such operation";
  return `MurmurDB does not support ${excerpt(name)}: ${reason}`;
}

export function unsupportedOperation(name: string): DynamoError {
  return new DynamoError("UnknownOperationException", sentenceOf(name));
}

export function unsupportedParameter(name: string): DynamoError {
  return invalid(sentenceOf(name));
}

/** The refusal of a parameter that a stand-in accepts. */
export function onlyForStandIn(name: string): DynamoError {
  const remedy = `For tests and development, \`${STAND_IN_LINE}\` in cluster.yaml or startCluster accepts it without any effect`;
  return invalid(`${sentenceOf(name)}. ${remedy}`);
}
