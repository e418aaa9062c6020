/**
 * A stream, encryption at rest and point-in-time recovery, as a table for production declares them. None has any effect.
 * A node whose cluster file makes it a stand-in keeps and describes them. Any other node refuses them, and describes
 * none that a stand-in has kept, because nobody may believe in a backup that does not exist.
 */
import { invalid, invalidParameter } from "../errors.js";
import type { Definition } from "./definition.js";
import type { Recovery, UpdateTable } from "./requests.js";

const RECOVERY_DAYS = 35;
const DAY_MS = 24 * 3600 * 1000;
const AWS_MANAGED_KEY = "alias/aws/dynamodb";

export type StreamAndEncryption = Pick<UpdateTable, "StreamSpecification" | "SSESpecification">;

export function withStreamAndEncryption(table: Definition, request: StreamAndEncryption, nowMs: number): Definition {
  const { StreamSpecification: stream, SSESpecification: encryption } = request;
  const inert = { ...table.inert };
  if (stream !== undefined)
    inert.stream = stream.StreamEnabled ? newStream(table, stream.StreamViewType, nowMs) : undefined;
  if (encryption !== undefined)
    inert.keyArn = encryption.Enabled ? keyArnOf(table, encryption.KMSMasterKeyId) : undefined;
  return { ...table, inert };
}

function newStream({ name, inert }: Definition, viewType: string | undefined, sinceMs: number) {
  if (viewType === undefined) throw invalidParameter("StreamViewType is required when StreamEnabled is true");
  if (inert?.stream !== undefined) throw invalid(`Table already has an enabled stream: TableName: ${name}`);
  return { viewType, sinceMs };
}

/** A request may name a key by its id, its alias, or the ARN of either. */
function keyArnOf({ arn }: Definition, given: string | undefined): string {
  const key = given || AWS_MANAGED_KEY;
  if (key.startsWith("arn:")) return key;
  const [, partition, , region, account] = arn.split(":");
  return `arn:${partition}:kms:${region}:${account}:${key.startsWith("alias/") ? key : `key/${key}`}`;
}

export function withRecovery(table: Definition, request: Recovery, nowMs: number): Definition {
  const { PointInTimeRecoveryEnabled: isOn, RecoveryPeriodInDays: days = RECOVERY_DAYS } = request;
  const recovery = isOn ? { days, sinceMs: table.inert?.recovery?.sinceMs ?? nowMs } : undefined;
  return { ...table, inert: { ...table.inert, recovery } };
}

/** The members of a table's description. */
export function inertDescription({ arn, inert: { stream, keyArn } = {} }: Definition): object {
  const label = stream && new Date(stream.sinceMs).toISOString().slice(0, -1);
  return {
    StreamSpecification: stream && { StreamEnabled: true, StreamViewType: stream.viewType },
    LatestStreamLabel: label,
    LatestStreamArn: label && `${arn}/stream/${label}`,
    SSEDescription: keyArn && { Status: "ENABLED", SSEType: "KMS", KMSMasterKeyArn: keyArn },
  };
}

export function continuousBackupsOf({ inert: { recovery } = {} }: Definition, nowMs: number): object {
  const status = recovery === undefined ? "DISABLED" : "ENABLED";
  const period = recovery && {
    RecoveryPeriodInDays: recovery.days,
    EarliestRestorableDateTime: Math.max(recovery.sinceMs, nowMs - recovery.days * DAY_MS) / 1000,
    LatestRestorableDateTime: Math.max(recovery.sinceMs, nowMs) / 1000,
  };
  return {
    ContinuousBackupsStatus: status,
    PointInTimeRecoveryDescription: { PointInTimeRecoveryStatus: status, ...period },
  };
}

/** The commands of the AWS CLI, with their requests, that declare the same for a new table of this name. */
export function inertRequestsOf({ name: TableName, inert = {} }: Definition): [command: string, request: object][] {
  const { stream, keyArn, recovery } = inert;
  const StreamSpecification = stream && { StreamEnabled: true, StreamViewType: stream.viewType };
  const SSESpecification = keyArn && { Enabled: true, SSEType: "KMS", KMSMasterKeyId: keyArn };
  const PointInTimeRecoverySpecification = { PointInTimeRecoveryEnabled: true, RecoveryPeriodInDays: recovery?.days };
  const requests: [string, object][] = [];
  if (stream || keyArn) requests.push(["update-table", { TableName, StreamSpecification, SSESpecification }]);
  if (recovery) requests.push(["update-continuous-backups", { TableName, PointInTimeRecoverySpecification }]);
  return requests;
}
