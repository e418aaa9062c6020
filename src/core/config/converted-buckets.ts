/**
 * Which plain buckets can become agreed, and the settings that they have afterwards.
 */
import type { BucketConfig } from "./cluster.js";

/** Why the writes of a plain bucket cannot become agreed, as what follows its name in a sentence; undefined if they can. */
export function whyNotConvertible({ type, cells, clientStamps, dynamodb }: BucketConfig): string | undefined {
  if (dynamodb !== undefined) return "belongs to DynamoDB's API";
  if (cells === "register")
    return "has rows, and an agreed bucket cannot keep their cleared ranges, so that cleared cells could come back";
  if (type !== "register") return `has the type ${cells ?? type}, and only registers can be agreed`;
  return clientStamps ? "has clientStamps, and an agreed bucket takes no timestamps from clients" : undefined;
}

/** The settings of a bucket after its conversion. Like each agreed bucket, it has QUORUM whatever the cluster's levels are. */
export function asConverted(settings: BucketConfig): BucketConfig {
  const { inherits } = settings;
  return {
    ...settings,
    isAgreed: true,
    wasPlain: true,
    clientStamps: false,
    consistency: { read: "QUORUM", write: "QUORUM" },
    ...(inherits && { inherits: inherits.filter((setting) => setting !== "read" && setting !== "write") }),
  };
}
