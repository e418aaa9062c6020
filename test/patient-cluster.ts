/** The clusters of `murmurdb/testing` for our own tests, at a pace of patience.ts. */
import { type ClusterOptions, startCluster as start, type TestCluster } from "../src/testing/start-cluster.js";
import { COMMAND_MS_MAX, PATIENCE_MS, PATIENT, type Pace } from "./patience.js";

/** Ten pings a second are most of an idle test node's work, and only a test that waits for a failure gains by them. */
const FEWER_PINGS: Pace = { pingIntervalMs: 300 };

export function paced(options: ClusterOptions, pace: Pace = PATIENT): ClusterOptions {
  const limits = { ...pace, ...options.limits };
  const pings = limits.peerSilenceMsMax === PATIENCE_MS ? FEWER_PINGS : {};
  return { deadlineMs: COMMAND_MS_MAX, ...options, limits: { ...pings, ...limits } };
}

export function startCluster(options: ClusterOptions = {}, pace: Pace = PATIENT): Promise<TestCluster> {
  return start(paced(options, pace));
}
